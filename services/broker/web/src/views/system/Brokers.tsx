import { api, type Schema } from "../../api/client";
import { useQuery, type Query } from "../../app/query";
import { useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { bytes, count, decimal, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Columns, Tabs } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { BrokerChart } from "./BrokerChart";
import type { Activity } from "./Diagnosis";
import { percent } from "./percent";

type Replica = Schema<"SystemReplica">;
type Metrics = Schema<"SystemMetrics">;
type Process = Pick<Replica, "hostname" | "port" | "workerId" | "service">;

const ranges: [string, string][] = [
  ["1h", "1 hour"],
  ["6h", "6 hours"],
  ["24h", "24 hours"],
  ["7d", "7 days"],
];

const idOf = ({ hostname, port, workerId, service }: Process) => `${service} ${hostname} ${port} ${workerId}`;
const mebibyte = 1024 ** 2;

/** The API reports hundredths of a percent. */
function processor({ cpu: { user_us: user, system_us: system } }: Metrics): number | null {
  return user.avg === null || system.avg === null ? null : (user.avg + system.avg) / 100;
}

function pointsOf(replicas: Replica[], pick: (metrics: Metrics) => number | null) {
  return replicas
    .filter(({ service }) => service === "broker")
    .flatMap(({ hostname, timeSeries }) =>
      timeSeries.map((point) => ({ broker: hostname, time: point.timestamp, value: pick(point.metrics) })),
    );
}

export function Brokers({ recent }: { recent: Query<Activity> }) {
  const { params } = useRoute();
  const range = ranges.find(([value]) => value === params.range)?.[0] ?? "1h";
  // The default window is an hour, and has finer points than "1h ago".
  const query = { from: range === "1h" ? undefined : `${range} ago` };
  const history = useQuery(() => api.get("/api/v1/analytics/system-metrics", { query }), [range], 60);
  const waiting = useQuery(() => api.get("/api/v1/analytics/queue-parked-replicas", { query }), [range], 60);
  const chart = (title: string, note: string, pick: (metrics: Metrics) => number | null, format = decimal) => (
    <Card title={title} note={note}>
      <Loaded query={history}>
        {({ replicas, bucketMinutes }) => (
          <BrokerChart label={title} points={pointsOf(replicas, pick)} bucketMinutes={bucketMinutes} format={format} />
        )}
      </Loaded>
    </Card>
  );
  return (
    <>
      <Card
        title="Processes"
        note="Those that reported in the last 5 minutes, with their latest values. 100 % is one processor core."
      >
        <Loaded query={recent}>{({ workers }) => <Processes workers={workers} replicas={history.data?.replicas ?? []} />}</Loaded>
      </Card>
      <Card
        title="Pushes, claims and acks"
        note="Calls per second in each broker's latest report. Brokers forward small calls to the queue's preferred broker, so that of a busy queue has a larger share."
      >
        <Loaded query={recent}>{({ workers }) => <Shares workers={workers} replicas={history.data?.replicas ?? []} />}</Loaded>
      </Card>
      <Tabs label="Time range" param="range" options={ranges} />
      <Columns>
        {chart("Processor", "A broker near its limit needs more cores, or more brokers beside it.", processor, percent)}
        {chart(
          "Database connections in use",
          "Many, while the processor is idle, point to the database.",
          ({ database }) => database.pool_active.avg,
        )}
        {chart(
          "Memory",
          "The resident memory of each broker, in MiB.",
          ({ memory: { rss_bytes: rss } }) => rss.avg && rss.avg / mebibyte,
        )}
        <Card title="Waiting pops" note="Consumers of your queues that are idle and wait for messages.">
          <Loaded query={waiting}>
            {({ series, bucketMinutes }) =>
              series.length === 0 ? (
                <Empty>No waiting pop was recorded in this time.</Empty>
              ) : (
                <BrokerChart
                  label="Waiting pops"
                  points={series.map((point) => ({ broker: point.hostname, time: point.bucket, value: point.parkedCount }))}
                  bucketMinutes={bucketMinutes}
                />
              )
            }
          </Loaded>
        </Card>
      </Columns>
    </>
  );
}

interface Reports {
  workers: Schema<"Worker">[];
  replicas: Replica[];
}

function withLatestMetrics({ workers, replicas }: Reports) {
  const latest = new Map(replicas.map((replica) => [idOf(replica), replica.timeSeries.at(-1)?.metrics]));
  return workers
    .map((worker) => ({ ...worker, metrics: latest.get(idOf(worker)) }))
    .toSorted((a, b) => idOf(a).localeCompare(idOf(b)));
}

/** Brokers report once a minute. One that is this far behind has stopped, and its last rates would distort the shares. */
const staleMs = 90_000;

function Shares(reports: Reports) {
  const brokers = withLatestMetrics(reports).filter(({ service }) => service === "broker");
  const newest = Math.max(...brokers.map(({ lastSeen }) => Date.parse(lastSeen)));
  const rows = brokers
    .filter(({ lastSeen }) => newest - Date.parse(lastSeen) < staleMs)
    .map((broker) => {
      const rates = broker.metrics?.forwarding;
      return { ...broker, rates, executed: rates && (rates.local_per_second.last ?? 0) + (rates.received_per_second.last ?? 0) };
    });
  const total = rows.reduce((sum, { executed }) => sum + (executed ?? 0), 0);
  const share = (executed?: number) => (executed === undefined || total === 0 ? null : (100 * executed) / total);
  return (
    <Table
      label="Pushes, claims and acks"
      rows={rows}
      rowKey={idOf}
      columns={[
        { title: "Broker", cell: (row) => row.hostname },
        { title: "Share", width: 7, number: true, cell: ({ executed }) => percent(share(executed)) },
        { title: "Executed", width: 8, number: true, cell: ({ executed }) => decimal(executed) },
        { title: "Of these, for peers", width: 10, number: true, cell: ({ rates }) => decimal(rates?.received_per_second.last) },
        { title: "Forwarded", width: 8, number: true, cell: ({ rates }) => decimal(rates?.forwarded_per_second.last) },
      ]}
      empty={<Empty>No broker has reported in the last 5 minutes.</Empty>}
    />
  );
}

function Processes(reports: Reports) {
  return (
    <Table
      label="Processes"
      rows={withLatestMetrics(reports)}
      rowKey={idOf}
      columns={[
        { title: "Name", cell: (row) => row.hostname },
        { title: "Service", width: 7, cell: (row) => row.service },
        { title: "Processor", width: 6.5, number: true, cell: ({ metrics }) => percent(metrics && processor(metrics)) },
        { title: "Memory", width: 6.5, number: true, cell: ({ metrics }) => bytes(metrics?.memory.rss_bytes.last) },
        {
          title: "Connections in use",
          width: 9.5,
          number: true,
          cell: ({ dbConnections: used, freeSlots: idle }) =>
            used === null || idle === null ? "–" : `${used} of ${used + idle} open`,
        },
        { title: "Waiting pops", width: 7, number: true, cell: (row) => (row.service === "broker" ? count(row.parked) : "–") },
        { title: "Running for", width: 8, number: true, cell: ({ metrics }) => duration(metrics?.uptime_seconds.last) },
        { title: "Reported", width: 9, number: true, cell: (row) => <Time at={row.lastSeen} relative /> },
      ]}
      empty={<Empty>No process has reported in the last 5 minutes. Each reports once a minute.</Empty>}
    />
  );
}
