import { api, type Result } from "../../api/client";
import { useQuery } from "../../app/query";
import { hrefWith } from "../../app/router";
import { Chart } from "../../ui/Chart";
import { Empty } from "../../ui/Empty";
import { count, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Stat, Stats } from "../../ui/Page";
import { Table, type Column } from "../../ui/Table";
import { lastSeconds, RangeTabs, useRange } from "../overview/range";
import { rules } from "./rules";

type History = Result<"get", "/api/v1/analytics/retention">;

const listedQueues = 10;

const meanings = {
  retentionMsgs: "too old, pending or not",
  completedRetentionMsgs: "passed by every group",
  evictionMsgs: "expired, pending or not",
};

const columns: Column<NonNullable<History["rows"]>[number]>[] = [
  {
    title: "Queue",
    cell: ({ key }) =>
      key === null ? (
        <span class="muted">Deleted queues and partitions</span>
      ) : (
        <a href={hrefWith({ queue: key, name: "", after: "" })}>{key}</a>
      ),
  },
  ...rules.map(({ label, figure }): (typeof columns)[number] => ({
    title: label,
    width: 9,
    number: true,
    cell: (row) => count(row[figure]),
  })),
  { title: "Total", width: 8, number: true, cell: ({ totalMsgs }) => count(totalMsgs) },
];

/** The response omits the points without deletions, so here a missing point is a known 0. */
function points({ timeRange, bucketMinutes, series }: History) {
  const step = bucketMinutes * 60_000;
  const first = Math.floor(Date.parse(timeRange.from) / step) * step;
  const times = Array.from({ length: Math.floor((Date.parse(timeRange.to) - first) / step) + 1 }, (_, i) => first + i * step);
  const byTime = new Map(series.map((point) => [Date.parse(point.bucket), point]));
  return {
    times: times.map((time) => new Date(time).toISOString()),
    series: rules.map(({ label, figure }) => ({ label, values: times.map((time) => byTime.get(time)?.[figure] ?? 0) })),
  };
}

export function Deleted({ queue }: { queue?: string }) {
  const { seconds, words } = useRange();
  const history = useQuery(
    () => api.get("/api/v1/analytics/retention", { query: { ...lastSeconds(seconds), queue, groupBy: "queue" } }),
    [seconds, queue],
    // Someone who has just changed the rules of a queue is waiting to see them act.
    queue && seconds === 3600 ? 5 : 60,
  );
  return (
    <>
      <div class="title-row">
        <h2>What was deleted</h2>
        <RangeTabs />
      </div>
      <Loaded query={history}>
        {(data) => (
          <>
            <Stats>
              <Stat label="Deleted" note={`messages, ${words}`}>
                {count(data.totals.totalMsgs)}
              </Stat>
              {rules.map(({ label, figure }) => (
                <Stat key={figure} label={`Rule: ${label.toLowerCase()}`} note={meanings[figure]}>
                  {count(data.totals[figure])}
                </Stat>
              ))}
            </Stats>
            {data.totals.totalMsgs === 0 ? (
              <Card>
                <Empty>No rule deleted a message in the {words}. To set one, follow “Change” under “Rules”.</Empty>
              </Card>
            ) : (
              <Card title="Deletions by rule" note={`Messages per ${duration(data.bucketMinutes * 60)}. Purges are not counted.`}>
                <Chart label="Deletions by rule" {...points(data)} format={count} />
                {!queue && <ByQueue rows={data.rows ?? []} />}
              </Card>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}

function ByQueue({ rows }: { rows: NonNullable<History["rows"]> }) {
  return (
    <>
      <Table
        label="Deletions by queue"
        columns={columns}
        rows={rows.slice(0, listedQueues)}
        rowKey={({ key }) => JSON.stringify(key)}
        empty={null}
      />
      {rows.length > listedQueues && (
        <p class="muted small">
          These are the {listedQueues} of {count(rows.length)} queues with the most deletions. Select any other under Rules.
        </p>
      )}
    </>
  );
}
