import type { Schema } from "../../api/client";
import { counted } from "../../ui/format";
import { GroupLink } from "../../ui/Links";

/** The two figures are counted at different moments, so a small difference needs no explanation. */
const tolerance = 1.2;

/** Explains why a group can have more pending messages than its queue, or than all queues. */
export function LargerBacklog({ pending, groups = [] }: { pending: number; groups?: Schema<"GroupSummary">[] }) {
  const [largest] = groups.filter(({ state }) => state !== "pending").toSorted((a, b) => b.pending - a.pending);
  if (!largest || largest.pending <= pending * tolerance) return null;
  return (
    <p class="muted small">
      “Pending” leaves a group out in partitions that it has never read from. With those,{" "}
      <GroupLink group={largest.name} queue={largest.queue} /> has {counted(largest.pending, "message")} to read.
    </p>
  );
}
