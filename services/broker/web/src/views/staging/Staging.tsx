import type { Schema } from "../../api/client";
import type { Query } from "../../app/query";
import { Empty } from "../../ui/Empty";
import { count, counted, duration } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Notice } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { advice, isOverdue, useStaging } from "./backlog";

type Backlog = Schema<"Staging">;

const sendCommand = `SELECT queen.send('example', '{"id":7}', partition => 'order-7');`;

/** The backlog of the user's tenant, with a row for each of the first queues. */
export function StagingCard({ staging, rows }: { staging: Query<Backlog>; rows: number }) {
  return (
    <Card
      title="Staging backlog"
      note="Your tenant's messages from delayed pushes, queen.send and schedules that a sweeper has yet to move into their queues, now."
    >
      <Loaded query={staging}>
        {(backlog) => (
          <>
            {backlog.queues.length > 0 && (
              <p>
                <Totals of={backlog} capped={backlog.capped} />
              </p>
            )}
            <Table
              label="Staging backlog"
              rows={backlog.queues.slice(0, rows)}
              rowKey={(row) => row.queue}
              columns={[
                { title: "Queue", cell: (row) => <QueueLink queue={row.queue} /> },
                { title: "Due", width: 7, number: true, cell: (row) => count(row.ready) },
                { title: "Longest wait", width: 9, number: true, cell: (row) => <Wait of={row} /> },
                { title: "For later", width: 7, number: true, cell: (row) => count(row.delayed) },
              ]}
              empty={<Empty command={sendCommand}>No message is staged. This SQL statement sends one:</Empty>}
            />
            {backlog.queues.length > rows && (
              <p class="muted small">
                These are the {rows} of {count(backlog.queues.length)} queues that have waited longest.
              </p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** The backlog of one queue, if it has one. The queue need not exist yet. */
export function QueueStaging({ queue }: { queue: string }) {
  const { data, error } = useStaging();
  if (error) return <Notice tone="warn">Loading the staging backlog failed. {error.message}</Notice>;
  const own = data?.queues.find((row) => row.queue === queue);
  if (!data || !own) return null;
  return (
    <Notice tone={isOverdue(own) ? "warn" : "info"}>
      <strong>Staging backlog.</strong> <Totals of={own} capped={data.capped} /> They come from a delayed push, queen.send or a
      schedule, and count as pending once a sweeper has moved them. {isOverdue(own) && advice}
    </Notice>
  );
}

type Counts = Pick<Backlog, "ready" | "delayed" | "oldestAgeMs">;

function Totals({ of: { ready, delayed, oldestAgeMs }, capped }: { of: Counts; capped: boolean }) {
  const are = (n: number) => `${counted(n, "message")} ${n === 1 ? "is" : "are"}`;
  return (
    <>
      {ready > 0 && `${are(ready)} due, and the oldest has waited for ${duration(oldestAgeMs / 1000)}. `}
      {delayed > 0 && `${are(delayed)} to be delivered later. `}
      {capped && "The backlog is too large to count in full, so the true figures may be higher."}
    </>
  );
}

function Wait({ of }: { of: Counts }) {
  const text = duration(of.ready > 0 ? of.oldestAgeMs / 1000 : null);
  return isOverdue(of) ? <Badge tone="warn">{text}</Badge> : <>{text}</>;
}
