import { useContext } from "preact/hooks";
import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { IdentityContext } from "../../app/session";
import { Chart } from "../../ui/Chart";
import { duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Columns } from "../../ui/Page";
import { Backlog } from "../backlog/Backlog";
import { lastSeconds, RangeTabs, useRange } from "./range";

/** The sums over all queues ignore filters, so a filter that matches nothing saves a row for each namespace. */
const noNamespace = " ";

async function load(seconds: number, queue?: string) {
  const { buckets, bucketMinutes, rows, tenant } = await api.get("/api/v1/analytics/workload", {
    query: { ...lastSeconds(seconds), groupBy: "queue", queue, namespace: queue === undefined ? noNamespace : undefined },
  });
  const series = (queue === undefined ? tenant : rows[0])?.series;
  // The window covers only a part of its first and last points, which would look like a drop.
  const whole = <T,>(values: T[] = []) => values.slice(1, -1);
  const divided = (values: (number | null)[] | undefined, by: number) =>
    whole(values).map((value) => (value === null ? null : value / by));
  const pushed = divided(series?.push, bucketMinutes * 60);
  return {
    times: pushed.some((value) => value !== null) ? whole(buckets) : [],
    rates: [
      { label: "Pushed", values: pushed },
      { label: "Delivered", values: divided(series?.pop, bucketMinutes * 60) },
    ],
    ages: [
      { label: "Average", values: divided(series?.avgLagMs, 1000) },
      { label: "Longest", values: divided(series?.maxLagMs, 1000) },
    ],
  };
}

/** The charts of one queue, or of all. */
export function Traffic({ queue }: { queue?: string }) {
  const { seconds } = useRange();
  const limited = useContext(IdentityContext)?.queues !== undefined;
  const traffic = useQuery(() => load(seconds, queue), [seconds, queue], 60);
  return (
    <>
      <div class="title-row">
        <h2>Traffic</h2>
        <RangeTabs />
      </div>
      {(queue || !limited) && <Backlog queue={queue} />}
      <Loaded query={traffic}>
        {({ times, rates, ages }) => (
          <Columns>
            <Card title="Messages per second" note="A message is delivered once to each group, and again for each retry.">
              <Chart label="Messages per second" times={times} series={rates} />
            </Card>
            <Card title="Wait until delivery" note="From push to pop. It has gaps while nobody pops, whatever the backlog.">
              <Chart label="Wait until delivery" times={times} series={ages} format={duration} />
            </Card>
          </Columns>
        )}
      </Loaded>
    </>
  );
}
