import type { ComponentChildren } from "preact";
import { parseExact } from "../../api/json";
import { useQuery } from "../../app/query";
import { Fold } from "../../ui/Fold";
import { HeaderBlock } from "../../ui/Headers";
import { Json } from "../../ui/Json";
import { PartitionLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Facts } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { Delete, Edit, PauseOrResume } from "./actions";
import { interval, readSchedule, timingInWords, type Row } from "./schedule";

export function ScheduleTable({ schedules, empty }: { schedules: Row[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Schedules"
      rows={schedules}
      rowKey={(row) => row.key}
      columns={[
        {
          title: "Key",
          cell: (row) => (
            <Fold id={row.key} summary={row.key}>
              <Details schedule={row} />
            </Fold>
          ),
        },
        { title: "Timing", width: 9.5, cell: (row) => (row.everyMs === null ? <code>{row.cron}</code> : interval(row.everyMs)) },
        { title: "Time zone", width: 9.5, cell: (row) => row.timezone ?? "–" },
        { title: "Next firing", width: 11, cell: (row) => <Next schedule={row} /> },
        { title: "Last firing", width: 8.5, cell: (row) => <Time at={row.lastAt} relative /> },
        {
          title: "Actions",
          width: 13.5,
          cell: (row) => (
            <div class="row">
              <Edit schedule={row} />
              <PauseOrResume schedule={row} />
              <Delete schedule={row} />
            </div>
          ),
        },
      ]}
      empty={empty}
    />
  );
}

function Next({ schedule: { paused, lastError, nextAt } }: { schedule: Row }) {
  if (paused) return <Badge tone="neutral">Paused</Badge>;
  return lastError === null ? <Time at={nextAt} /> : <Badge tone="bad">Failed</Badge>;
}

function Details({ schedule }: { schedule: Row }) {
  const { queue, key, partition, nextAt, lastAt, lastError, producerSub } = schedule;
  const read = useQuery(() => readSchedule(schedule), [queue, key]);
  return (
    <>
      <Facts
        of={{
          Key: key,
          Partition: <PartitionLink queue={queue} partition={partition} ordered={schedule.ordered} />,
          Fires: timingInWords(schedule),
          "Next firing": <Time at={nextAt} relative />,
          "Last firing": <Time at={lastAt} />,
          Changed: <Time at={schedule.updatedAt} />,
          ...(producerSub !== null && { Producer: producerSub }),
          ...(lastError !== null && { "Last error": lastError }),
        }}
      />
      <Loaded query={read}>
        {({ payload, headers }) => (
          <>
            <Json value={parseExact(payload.text)} />
            <HeaderBlock headers={headers} />
          </>
        )}
      </Loaded>
    </>
  );
}
