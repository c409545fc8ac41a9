import type { Schema } from "../../api/client";
import { Badge, type Tone } from "../../ui/Page";

type Status = Schema<"MessageStatus">;

export const statusNames = ["pending", "processing", "completed", "dead_letter"] as const;

export const statuses: Record<Status, { text: string; tone: Tone }> = {
  pending: { text: "Pending", tone: "neutral" },
  processing: { text: "In progress", tone: "info" },
  completed: { text: "Completed", tone: "good" },
  dead_letter: { text: "Dead letter", tone: "warn" },
};

export function StatusBadge({ status }: { status: Status }) {
  return <Badge tone={statuses[status].tone}>{statuses[status].text}</Badge>;
}
