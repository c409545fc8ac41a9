import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href } from "../../app/router";
import { curl, Empty } from "../../ui/Empty";
import { count, decimal, duration } from "../../ui/format";
import { GroupLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Notice, Stat, Stats } from "../../ui/Page";
import { Table, type Column } from "../../ui/Table";
import { lastSeconds } from "../overview/range";
import { Traffic } from "../overview/Traffic";
import { optionsLink } from "./detail";
import { size } from "./QueueTable";

const rateSeconds = 300;

async function recentRates(queue: string) {
  const { rows } = await api.get("/api/v1/analytics/workload", {
    query: { ...lastSeconds(rateSeconds), groupBy: "queue", queue },
  });
  const window = rows[0]?.window;
  return window && { pushed: window.pushMessages / rateSeconds, acked: window.ackSuccess / rateSeconds };
}

function perSecond(rate: number | undefined): string {
  return decimal(rate) + (rate === undefined ? "" : "/s");
}

export function Activity({ detail }: { detail: Schema<"QueueDetail"> }) {
  const { name: queue, totals, options } = detail;
  const rates = useQuery(() => recentRates(queue), [queue], 30);
  const recent = rates.error ? undefined : rates.data;
  const window = rates.error ? "loading failed" : "last 5 minutes";
  const full = options.maxSize > 0 && options.maxSizeActive !== false && totals.pending >= options.maxSize;
  return (
    <>
      {full && (
        <Notice tone="bad">
          The queue has reached its <a href={optionsLink(queue, "size")}>limit</a> of {count(options.maxSize)} pending messages,
          so pushes are rejected.
        </Notice>
      )}
      <Stats>
        <Stat label="Pending" note={`now, ${count(totals.processing)} of them leased`}>
          {count(totals.pending)}
        </Stat>
        <Stat label="In" note={`pushed, ${window}`}>
          {perSecond(recent?.pushed)}
        </Stat>
        <Stat label="Out" note={`acked, ${window}`}>
          {perSecond(recent?.acked)}
        </Stat>
        <Stat label="Dead letters" note="now" tone={totals.deadLetter > 0 ? "warn" : undefined}>
          {count(totals.deadLetter)}
        </Stat>
        <Stat label="Stored" note={detail.retainedBytes > 0 ? `now, about ${size(detail.retainedBytes, totals.total)}` : "now"}>
          {count(totals.total)}
        </Stat>
      </Stats>
      <Readers queue={queue} />
      <Traffic queue={queue} />
    </>
  );
}

const columns: Column<Schema<"GroupSummary">>[] = [
  { title: "Group", cell: ({ name, queue }) => <GroupLink group={name} queue={queue} /> },
  { title: "State", width: 9, cell: ({ state }) => <Badge tone="neutral">{state}</Badge> },
  { title: "Behind by", width: 8, number: true, cell: ({ pending, lagSeconds }) => duration(pending > 0 ? lagSeconds : null) },
  { title: "Partitions with work", width: 10.5, number: true, cell: ({ partitionsPending }) => count(partitionsPending) },
  { title: "Pending", width: 8, number: true, cell: ({ pending, conflation }) => (conflation ? "newest only" : count(pending)) },
];

function Readers({ queue }: { queue: string }) {
  const page = useQuery(() => api.get("/api/v1/resources/consumer-groups", { query: { queue, limit: 10 } }), [queue], 10);
  const pop = curl(`/api/v1/pop/queue/${encodeURIComponent(queue)}?consumerGroup=my-service`);
  return (
    <Card
      title="Groups"
      note="Now, the worst first. Each group receives every message."
      actions={page.data?.next && <a href={href("groups", { queue })}>All {count(page.data.total)} groups</a>}
    >
      <Loaded query={page}>
        {({ groups }) => (
          <Table
            label="Groups"
            columns={columns}
            rows={groups}
            rowKey={({ name }) => name}
            empty={<Empty command={pop}>No group reads this queue. The first pop of a group creates it.</Empty>}
          />
        )}
      </Loaded>
    </Card>
  );
}
