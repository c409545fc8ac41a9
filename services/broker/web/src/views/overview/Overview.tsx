import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href } from "../../app/router";
import { count, counted, decimal, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page, Stat, Stats } from "../../ui/Page";
import { NoQueues, QueueTable } from "../queues/QueueTable";
import { useStaging } from "../staging/backlog";
import { StagingCard } from "../staging/Staging";
import "./overview.css";
import { Traffic } from "./Traffic";
import { Verdict } from "./Verdict";

export function Overview() {
  const totals = useQuery(() => api.get("/api/v1/resources/overview"), [], 5);
  const staging = useStaging();
  return (
    <Page
      title="Overview"
      note={totals.data && `${counted(totals.data.queues, "queue")}, ${counted(totals.data.partitions, "partition")}`}
    >
      <Verdict />
      {totals.error && <Loaded query={totals}>{() => null}</Loaded>}
      {totals.data?.queues === 0 && (
        <Card title="Push your first message">
          <NoQueues />
        </Card>
      )}
      {totals.data && totals.data.queues > 0 && (
        <>
          <Totals totals={totals.data} failed={totals.error !== undefined} />
          <Traffic />
          <MostPending />
        </>
      )}
      {staging.data && staging.data.queues.length > 0 && <StagingCard staging={staging} rows={5} />}
    </Page>
  );
}

function Totals({ totals, failed }: { totals: Schema<"Overview">; failed: boolean }) {
  const { messages, lag, throughput, statsAge } = totals;
  const known = (value: number) => (statsAge < 0 ? null : value);
  const age =
    statsAge < 0 ? "not counted yet" : failed ? "at the last check" : statsAge <= 15 ? "now" : `${duration(statsAge)} ago`;
  const window = failed ? "at the last check" : "last 5 minutes";
  return (
    <Stats>
      <Stat label="Pending" note={age}>
        {count(known(messages.pending))}
      </Stat>
      <Stat label="Oldest pending" note={age}>
        {duration(messages.pending > 0 ? lag.time.max : null)}
      </Stat>
      <Stat label="In" note={`pushed, ${window}`}>
        {decimal(throughput.ingestedPerSecond)}/s
      </Stat>
      <Stat label="Out, all groups" note={`acked, ${window}`}>
        {decimal(throughput.processedPerSecond)}/s
      </Stat>
      <Stat label="Dead letters" note={age}>
        {count(known(messages.deadLetter))}
      </Stat>
    </Stats>
  );
}

function MostPending() {
  const list = useQuery(() => api.get("/api/v1/resources/queues", { query: { sort: "pending", limit: 5 } }), [], 10);
  return (
    <Card
      title="Queues with the most pending"
      note="Counted for the slowest group that has read from each partition."
      actions={<a href={href("queues")}>All queues</a>}
    >
      <Loaded query={list}>
        {({ queues }) => (
          <QueueTable
            queues={queues.filter(({ messages }) => messages.pending > 0)}
            empty={<p class="muted">No queue has pending messages.</p>}
          />
        )}
      </Loaded>
    </Card>
  );
}
