import { api, type Schema } from "../../api/client";
import { matchesPerRun, useSearch, type Search } from "../../app/search";

type Partition = Schema<"PartitionSummary">;

async function load(text: string, queue?: string, after?: string) {
  const list = (query: { name?: string; contains?: string; after?: string }) =>
    api.get("/api/v1/resources/partitions", { query: { ...query, queue, limit: matchesPerRun } });
  // The index finds a whole key or its beginning at once, however many partitions there are.
  const indexed = after ? [] : (await list({ name: text })).partitions;
  const page = await list({ contains: text, after });
  return { ...page, rows: [...indexed, ...page.partitions] };
}

/** Finds the partitions whose key contains a text in any letter case. Those whose whole key matches come first. */
export function useKeySearch(text: string, queue?: string): Search<Partition> {
  const search = useSearch(
    (after) => load(text, queue, after),
    ({ id }) => id,
    [text, queue],
  );
  const rank = ({ name }: Partition) => (name.toLowerCase() === text.toLowerCase() ? 0 : 1);
  return { ...search, rows: search.rows.toSorted((a, b) => rank(a) - rank(b)) };
}
