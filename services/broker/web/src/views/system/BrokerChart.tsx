import { Chart, type Series } from "../../ui/Chart";

interface Props {
  label: string;
  /** Points of the same broker and time are added up. */
  points: { broker: string; time: string; value: number | null }[];
  bucketMinutes: number;
  format?: (value: number | null) => string;
}

/** A chart has five colors. */
const maxLines = 5;

/** Draws a line for each broker or, if there are too many, their maximum and average. */
export function BrokerChart({ label, points, bucketMinutes, format }: Props) {
  const brokers = new Map<string, Map<number, number>>();
  let first = Infinity;
  let last = -Infinity;
  for (const { broker, time, value } of points) {
    if (value === null) continue;
    const at = Date.parse(time);
    const values = brokers.get(broker) ?? new Map<number, number>();
    brokers.set(broker, values.set(at, (values.get(at) ?? 0) + value));
    first = Math.min(first, at);
    last = Math.max(last, at);
  }
  // Every bucket gets a value, so that a time without reports is a gap.
  const times: number[] = [];
  for (let at = first; at <= last; at += bucketMinutes * 60_000) times.push(at);
  const lines = [...brokers].map(([name, values]) => ({ label: name, values: times.map((at) => values.get(at) ?? null) }));
  const combined = (name: string, reduce: (values: number[]) => number): Series => ({
    label: name,
    values: times.map((_, i) => {
      const known = lines.flatMap(({ values }) => values[i] ?? []);
      return known.length > 0 ? reduce(known) : null;
    }),
  });
  const series =
    lines.length <= maxLines
      ? lines
      : [
          combined("Highest broker", (values) => Math.max(...values)),
          combined("Average", (values) => values.reduce((sum, value) => sum + value) / values.length),
        ];
  return <Chart label={label} times={times.map((at) => new Date(at).toISOString())} series={series} format={format} />;
}
