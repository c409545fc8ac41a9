import { api, type Schema } from "../../api/client";
import { useQuery, type Query } from "../../app/query";
import { href } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { bytes, count, decimal } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice, Stat, Stats } from "../../ui/Page";
import { GroupTable } from "../groups/GroupTable";
import { lastSeconds } from "../overview/range";
import { Traffic } from "../overview/Traffic";
import { QueueStaging } from "../staging/Staging";
import { optionsLink } from "./detail";
import { Sqs } from "./Sqs";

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
  const page = useQuery(() => api.get("/api/v1/resources/consumer-groups", { query: { queue, limit: 10 } }), [queue], 10);
  const rates = useQuery(() => recentRates(queue), [queue], 30);
  const recent = rates.error ? undefined : rates.data;
  const window = rates.error ? "loading failed" : "last 5 minutes";
  const full = options.maxSize > 0 && totals.pending >= options.maxSize;
  return (
    <>
      {full && (
        <Notice tone="bad">
          The queue has reached its <a href={optionsLink(queue, "size")}>limit</a> of {count(options.maxSize)} pending messages,
          so pushes are rejected.
        </Notice>
      )}
      <Stats>
        <Stat label="Pending" note="now">
          {count(totals.pending)}
        </Stat>
        <Stat label="In" note={`pushed, ${window}`}>
          {perSecond(recent?.pushed)}
        </Stat>
        <Stat label="Out, all groups" note={`acked, ${window}`}>
          {perSecond(recent?.acked)}
        </Stat>
        <Stat label="Dead letters" note="now" tone={totals.deadLetter > 0 ? "warn" : undefined}>
          {count(totals.deadLetter)}
        </Stat>
        <Stat label="Stored" note={detail.retainedBytes > 0 ? `now, about ${bytes(detail.retainedBytes)}` : "now"}>
          {count(totals.total)}
        </Stat>
      </Stats>
      {detail.sqs && <Sqs sqs={detail.sqs} />}
      <QueueStaging queue={queue} />
      <Readers queue={queue} page={page} />
      <Traffic queue={queue} />
    </>
  );
}

function Readers({ queue, page }: { queue: string; page: Query<Schema<"GroupPage">> }) {
  return (
    <Card
      title="Groups"
      note="Now, the worst first. Each group receives every message."
      actions={page.data?.next && <a href={href("groups", { queue })}>All {count(page.data.total)} groups</a>}
    >
      <Loaded query={page}>
        {({ groups }) => (
          <GroupTable groups={groups} empty={<Empty>No group reads this queue. The first pop of a group creates it.</Empty>} />
        )}
      </Loaded>
    </Card>
  );
}
