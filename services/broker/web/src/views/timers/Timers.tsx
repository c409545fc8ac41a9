import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { curl, Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page, Tabs } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { UnknownQueue } from "../queues/UnknownQueue";
import { stuckAdvice } from "../schedules/schedule";
import { readTimer } from "./actions";
import { TimerTable } from "./TimerTable";

const pageSize = 50;

export function Timers() {
  const { queue } = useRoute().params;
  return queue ? <OfQueue queue={queue} /> : <Queues />;
}

function NoTimers({ queue }: { queue?: string }) {
  const timer = { op: "schedule", queue: "example", timerKey: "cart-7", delayMs: 600_000, payloadJson: { cart: 7 } };
  return (
    <>
      {queue && <UnknownQueue queue={queue} />}
      <Empty command={curl("/api/v1/timers", { operations: [timer] })}>
        No timer is waiting. A timer leaves this list when it fires. This schedules one for the queue “example”, ten minutes from
        now:
      </Empty>
    </>
  );
}

function Queues() {
  const { after } = useRoute().params;
  const page = useQuery(() => api.get("/api/v1/resources/timers", { query: { after, limit: pageSize } }), [after]);
  return (
    <Page title="Timers" note="Messages that will be pushed later. A timer is stuck if it has failed or is over a minute late.">
      <Filters filters={[{ name: "queue", label: "Queue", placeholder: "Exact name" }]} />
      <Card>
        <Loaded query={page}>
          {({ queues, next }) => (
            <>
              <Table
                label="Queues with timers"
                rows={queues}
                rowKey={(row) => row.queue}
                columns={[
                  { title: "Queue", cell: ({ queue }) => <a href={href("timers", { queue })}>{queue}</a> },
                  { title: "Timers", width: 7, number: true, cell: (row) => count(row.count) },
                  {
                    title: "Stuck",
                    width: 7,
                    number: true,
                    cell: ({ queue, stuck }) =>
                      stuck === 0 ? (
                        "0"
                      ) : (
                        <a href={href("timers", { queue, show: "stuck" })}>
                          <Badge tone="bad">{count(stuck)} stuck</Badge>
                        </a>
                      ),
                  },
                  { title: "Next due", width: 11, number: true, cell: (row) => <Time at={row.nextDeliverAt} relative /> },
                ]}
                empty={<NoTimers />}
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

async function list(queue: string, key?: string, after?: string): Promise<Pick<Schema<"TimerPage">, "rows" | "nextAfter">> {
  if (key) {
    const timer = await readTimer({ queue, timerKey: key });
    return { rows: timer ? [timer] : [], nextAfter: null };
  }
  const page = await api.get("/api/v1/timers/{queue}", { path: { queue }, query: { after, limit: pageSize } });
  if (!("rows" in page)) throw new Error("The broker sent a count instead of a list.");
  return page;
}

function OfQueue({ queue }: { queue: string }) {
  const { show } = useRoute().params;
  const stuck = useQuery(() => api.get("/api/v1/resources/timers/stuck", { query: { queue, limit: pageSize } }), [queue]);
  return (
    <Page title={`Timers of ${queue}`} above={<a href={href("timers")}>Timers</a>}>
      <Tabs
        label="Timers to show"
        param="show"
        options={[
          ["", "All"],
          ["stuck", `Stuck (${count(stuck.data?.total)})`],
        ]}
      />
      {show === "stuck" ? (
        <Card
          title="Stuck timers"
          note={`These have failed or are over a minute late. Those without an error were not tried. ${stuckAdvice}`}
        >
          <Loaded query={stuck}>
            {({ rows, total }) => (
              <>
                <TimerTable timers={rows} empty={<Empty>No timer of this queue is stuck.</Empty>} />
                {rows.length < total && (
                  <p class="muted small">
                    These are the {rows.length} of {count(total)} that were due first.
                  </p>
                )}
              </>
            )}
          </Loaded>
        </Card>
      ) : (
        <All queue={queue} />
      )}
    </Page>
  );
}

function All({ queue }: { queue: string }) {
  const { key, after } = useRoute().params;
  const page = useQuery(() => list(queue, key, after), [queue, key, after]);
  const missing = <Empty>No timer has this key. It has fired, was cancelled or never existed.</Empty>;
  return (
    <>
      <Filters filters={[{ name: "key", label: "Timer key", placeholder: "Exact key" }]} />
      <Card title="Waiting timers" note="They are in the order of their keys. Select a key to see its payload.">
        <Loaded query={page}>
          {({ rows, nextAfter }) => (
            <>
              <TimerTable timers={rows} empty={key ? missing : <NoTimers queue={queue} />} />
              <Pager next={nextAfter} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}
