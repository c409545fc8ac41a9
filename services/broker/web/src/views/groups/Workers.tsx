// The workers of one group in a queue.

import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count, counted } from "../../ui/format";
import { PartitionLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { runningAdvice } from "./state";

const route = "/api/v1/consumer-groups/{group}/queues/{queue}/workers";
const firstShown = 10;
const mostShown = 1000;

export function Workers({ group, queue }: { group: string; queue: string }) {
  const { params } = useRoute();
  const page = useQuery(() => api.get(route, { path: { group, queue }, query: { limit: mostShown } }), [group, queue], 10);
  return (
    <Card title="Workers" note="Those that poll or hold a partition now, the longest at work first.">
      <Loaded query={page}>
        {({ workers, next }) => {
          const long = workers.reduce((sum, { longRunning }) => sum + longRunning, 0);
          const sorted = workers.toSorted((a, b) => (a.runningSince ?? "9").localeCompare(b.runningSince ?? "9"));
          const rows = params.workers ? sorted : sorted.slice(0, firstShown);
          return (
            <>
              {long > 0 && (
                <Notice tone="warn">
                  A handler runs for long in {counted(long, "partition")}. {runningAdvice}
                </Notice>
              )}
              <Table
                label="Workers"
                rows={rows}
                rowKey={({ name }) => name ?? ""}
                empty={<Empty>No worker with a name is polling, and no partition is leased.</Empty>}
                columns={[
                  { title: "Worker", cell: ({ name }) => name ?? <span class="muted">Without a name</span> },
                  {
                    title: "Last poll",
                    width: 9,
                    number: true,
                    cell: ({ lastPollAt }) => (lastPollAt ? <Time at={lastPollAt} relative /> : "–"),
                  },
                  { title: "Partitions", width: 7, number: true, cell: ({ partitions }) => count(partitions) },
                  {
                    title: "Longest at work on",
                    cell: ({ longestPartition }) =>
                      longestPartition === null ? "–" : <PartitionLink queue={queue} partition={longestPartition} />,
                  },
                  {
                    title: "Since",
                    width: 9,
                    number: true,
                    cell: ({ runningSince }) => (runningSince ? <Time at={runningSince} relative /> : "–"),
                  },
                ]}
              />
              {rows.length < workers.length && (
                <a href={href("group", { ...params, workers: "all" })}>List all {counted(workers.length, "worker")}</a>
              )}
              {next && <p class="muted">These are among the first {count(mostShown)} workers by name.</p>}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}
