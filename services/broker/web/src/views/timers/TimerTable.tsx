import type { ComponentChildren } from "preact";
import type { Schema } from "../../api/client";
import { parseExact } from "../../api/json";
import { useQuery } from "../../app/query";
import { Command } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { count } from "../../ui/format";
import { HeaderBlock } from "../../ui/Headers";
import { Json } from "../../ui/Json";
import { PartitionLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Facts } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { Cancel, FireNow, readTimer } from "./actions";

type Timer = Schema<"TimerRow">;

export function TimerTable({ timers, empty }: { timers: Timer[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Timers"
      rows={timers}
      rowKey={(row) => row.timerKey}
      columns={[
        {
          title: "Key",
          cell: (row) => (
            <Fold id={row.timerKey} summary={row.timerKey}>
              <Details timer={row} />
            </Fold>
          ),
        },
        {
          title: "Partition",
          width: 9,
          cell: (row) => <PartitionLink queue={row.queue} partition={row.partition} ordered={row.ordered} />,
        },
        {
          title: "Due",
          width: 11,
          cell: (row) => (row.claimed ? <Badge tone="info">Firing</Badge> : <Time at={row.deliverAt} />),
        },
        {
          title: "Attempts",
          width: 6,
          number: true,
          cell: ({ attempts }) => (attempts > 0 ? <Badge tone="bad">{count(attempts)}</Badge> : "0"),
        },
        { title: "Last error", width: 10, cell: (row) => row.lastError ?? "–" },
        {
          title: "Actions",
          width: 13.5,
          cell: (row) => (
            <div class="row">
              {!row.encrypted && <FireNow timer={row} />}
              <Cancel timer={row} />
            </div>
          ),
        },
      ]}
      empty={empty}
    />
  );
}

function Details({ timer }: { timer: Timer }) {
  const read = useQuery(async () => ({ found: await readTimer(timer) }), [timer.queue, timer.timerKey]);
  return (
    <>
      <Facts
        of={{
          Key: timer.timerKey,
          Due: <Time at={timer.deliverAt} relative />,
          Scheduled: <Time at={timer.createdAt} />,
          "Transaction id": timer.txn,
          ...(timer.producerSub !== null && { Producer: timer.producerSub }),
          ...(timer.lastError !== null && { "Last error": timer.lastError }),
        }}
      />
      <Loaded query={read}>
        {({ found }) =>
          found ? (
            <>
              <Payload timer={found} />
              <HeaderBlock headers={found.headers} />
            </>
          ) : (
            <p class="muted">The timer has fired or was cancelled.</p>
          )
        }
      </Loaded>
    </>
  );
}

function Payload({ timer: { payload, encrypted, payloadZstd } }: { timer: Schema<"TimerFound"> }) {
  if (encrypted) return <p class="muted">The payload is encrypted, so this page can neither show it nor fire the timer early.</p>;
  const value = payloadZstd ? undefined : decodeJson(payload);
  if (value !== undefined) return <Json value={value} />;
  return (
    <>
      <p class="muted">The payload is {payloadZstd ? "compressed with zstd" : "not JSON"}. In base64:</p>
      <Command text={payload} />
    </>
  );
}

/** Returns undefined if the bytes are not JSON. */
function decodeJson(base64: string): unknown {
  try {
    const bytes = Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
    return parseExact(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch {
    return undefined;
  }
}
