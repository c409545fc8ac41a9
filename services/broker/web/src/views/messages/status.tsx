// The status of a message in the user's words. The API's "completed" only means that every group is past it.

import type { Schema } from "../../api/client";
import { counted, groupName } from "../../ui/format";
import { Badge, type Tone } from "../../ui/Page";

type Status = Schema<"MessageStatus">;
type Skipped = Schema<"MessageSkipped">;
type Reason = Skipped["groups"][number]["reason"];

interface Look {
  text: string;
  tone: Tone;
}

export const statusNames = ["pending", "processing", "completed", "dead_letter"] as const;

export const statuses: Record<Status, Look> = {
  pending: { text: "Pending", tone: "neutral" },
  processing: { text: "In progress", tone: "info" },
  completed: { text: "Completed or skipped", tone: "neutral" },
  dead_letter: { text: "Dead letter", tone: "warn" },
};

const completed: Look = { text: "Completed", tone: "good" };
const skipped: Look = { text: "Skipped", tone: "warn" };
const failed: Look = { text: "Failed", tone: "warn" };
/** The broker cannot tell whether the group processed the message. */
const passed: Look = { text: "Passed", tone: "neutral" };

/** Each explanation follows the name of a group. */
const reasons: Record<Reason, { look: Look; explanation: string }> = {
  seek: { look: skipped, explanation: "was moved past it by a seek" },
  skip: { look: skipped, explanation: "skipped it on request" },
  start: { look: skipped, explanation: "started reading after it" },
  dead_letter: { look: failed, explanation: "dead-lettered it" },
  dropped: { look: failed, explanation: "dropped it after its last retry" },
  conflation: { look: passed, explanation: "may have received only a newer message" },
  unknown: { look: passed, explanation: "is past it, and it is no longer known how" },
};

function badge({ text, tone }: Look) {
  return <Badge tone={tone}>{text}</Badge>;
}

export function StatusBadge({ status }: { status: Exclude<Status, "completed"> }) {
  return badge(statuses[status]);
}

/** Says which groups are past a message without having completed it, and why. */
export function explainSkips({ groups, total }: Skipped): string {
  const sentences = groups.map(({ group, reason }) => `${groupName(group)} ${reasons[reason].explanation}.`);
  if (total > groups.length) sentences.push(`This list omits ${counted(total - groups.length, "more group")}.`);
  return sentences.join(" ");
}

function overall({ groups, completedBy }: Skipped): Look {
  const worst = [failed, skipped].find((look) => groups.some(({ reason }) => reasons[reason].look === look));
  if (!worst) return passed;
  return completedBy > 0 ? { ...worst, text: `Partly ${worst.text.toLowerCase()}` } : worst;
}

/** The status of a message over all groups. */
export function MessageStatus({ message }: { message: { status: Status; skipped?: Skipped } }) {
  const { status, skipped: skips } = message;
  const look = status !== "completed" ? statuses[status] : skips ? overall(skips) : completed;
  return <span title={skips && explainSkips(skips)}>{badge(look)}</span>;
}

/** What one group did with a message that it is past. */
export function GroupOutcome({ cursor, skips }: { cursor: Schema<"Cursor">; skips?: Skipped }) {
  const reason = skips?.groups.find((one) => one.group === cursor.consumerGroup)?.reason;
  if (reason) return badge(reasons[reason].look);
  // A group that has never read the partition can be past a message only by starting after it.
  if (!cursor.hasCursor) return badge(skipped);
  return badge(skips && skips.total > skips.groups.length ? passed : completed);
}

/** What a group has done with an ordered message. SQS consumers delete in any order, so their cursor does not tell. */
export function statusFor(cursor: Schema<"Cursor">, { offset, sqsStatus }: { offset: number; sqsStatus?: Schema<"SQSStatus"> }) {
  if (sqsStatus && cursor.consumerGroup === "__sqs__") return sqsStatus;
  if (offset < cursor.nextOffset) return "completed";
  return offset <= (cursor.leaseEndOffset ?? -1) ? "processing" : "pending";
}
