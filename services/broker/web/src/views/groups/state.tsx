// The states of a group and of its position in one partition, in the user's words.

import type { Schema } from "../../api/client";
import { Badge, type Tone } from "../../ui/Page";

export type Cursor = Schema<"Cursor">;
export type GroupSummary = Schema<"GroupSummary">;
type State = Schema<"GroupState"> | Schema<"CursorState"> | "expiring" | "running";

export const states: Record<State, { text: string; tone: Tone }> = {
  halted: { text: "Halted", tone: "bad" },
  expiring: { text: "Lease expiring", tone: "bad" },
  running: { text: "Running long", tone: "warn" },
  paused: { text: "Paused", tone: "warn" },
  lagging: { text: "Lagging", tone: "warn" },
  waiting: { text: "Waits to retry", tone: "warn" },
  leased: { text: "In progress", tone: "info" },
  pending: { text: "Pending", tone: "neutral" },
  caught_up: { text: "Caught up", tone: "good" },
};

/** Both lists have the worst state first. */
export const groupStates = ["halted", "paused", "lagging", "pending", "caught_up"] as const;
export const cursorStates = ["halted", "waiting", "paused", "leased", "pending", "caught_up"] as const;

/** The API reports a lease that keeps expiring beside the state, which alternates between leased and pending. */
export function stateOf({ state, leaseExpiries, longRunning }: Cursor): Cursor["state"] | "expiring" | "running" {
  if (leaseExpiries) return "expiring";
  return longRunning && state !== "paused" ? "running" : state;
}

export const runningAdvice =
  "If the handler hangs, restart its worker or press “Skip” in the partition, and give the handler a timeout.";

export const expiringAdvice =
  "With a library, raise the consumer's lease. Otherwise extend the lease while the handler works, pop fewer messages, or raise “Lease time” in the queue's “Options”. There, “Limit of expired leases” gives such a message up.";

export function StateBadge({ state }: { state: State }) {
  return <Badge tone={states[state].tone}>{states[state].text}</Badge>;
}

/** The offset of the message whose failure holds the group up, if there is one. Of unordered messages, it is only one. */
export function failedOffset(cursor: Cursor): number | null {
  const failing = cursor.state === "waiting" || cursor.lastError !== null || cursor.retriesUsed > 0;
  return cursor.haltedOffset ?? (failing ? cursor.skipOffset : null);
}
