import { api } from "../../api/client";
import type { GroupSummary } from "./state";

/** Returns the group in one queue or in all its queues. The page can be old, so a dialog reads it again. */
export async function currentGroup(group: string, queue?: string): Promise<[GroupSummary, ...GroupSummary[]]> {
  const found: GroupSummary[] = [];
  let after: string | undefined;
  do {
    const page = await api.get("/api/v1/resources/consumer-groups", {
      query: { consumerGroup: group, queue, after, sort: "name", limit: 1000 },
    });
    found.push(...page.groups);
    after = page.next;
  } while (after);
  const [first, ...others] = found;
  if (!first) throw new Error("The group does not exist any more.");
  return [first, ...others];
}
