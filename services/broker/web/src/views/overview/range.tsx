import { useRoute } from "../../app/router";
import { Tabs } from "../../ui/Page";

const ranges = [
  { value: "1h", text: "1 hour", words: "last hour", seconds: 3600 },
  { value: "6h", text: "6 hours", words: "last 6 hours", seconds: 6 * 3600 },
  { value: "24h", text: "24 hours", words: "last 24 hours", seconds: 86400 },
  { value: "7d", text: "7 days", words: "last 7 days", seconds: 7 * 86400 },
] as const;

/** The range of time that the address selects. */
export function useRange() {
  const { range } = useRoute().params;
  return ranges.find(({ value }) => value === range) ?? ranges[0];
}

export function RangeTabs() {
  return <Tabs label="Range" param="range" options={ranges.map(({ value, text }) => [value, text])} />;
}

/** The parameters of a window that ends now. The broker's default is an hour, which does not depend on the browser's clock. */
export function lastSeconds(seconds: number): { from?: string; to?: string } {
  const now = Date.now();
  return seconds === 3600 ? {} : { from: new Date(now - seconds * 1000).toISOString(), to: new Date(now).toISOString() };
}
