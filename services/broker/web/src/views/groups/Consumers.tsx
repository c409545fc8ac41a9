// Whether any consumer of a group is polling.

import { Badge, Stat, type Tone } from "../../ui/Page";
import { Time } from "../../ui/Time";
import type { GroupSummary } from "./state";

function describe({ consumers, pending }: GroupSummary): { text: string; tone: Tone; meaning: string } {
  switch (consumers) {
    case "polling":
      return { text: "Polling", tone: "good", meaning: "A consumer has asked for messages in the last 15 seconds." };
    case "busy":
      return {
        text: "Holds a lease",
        tone: "info",
        meaning: "No consumer is polling. One is still working, or stopped with a lease.",
      };
    case "none":
      return { text: "Not polling", tone: pending > 0 ? "warn" : "neutral", meaning: "No consumer is polling or holds a lease." };
  }
}

export function ConsumersBadge({ group }: { group: GroupSummary }) {
  const { text, tone, meaning } = describe(group);
  return (
    <span title={meaning}>
      <Badge tone={tone}>{text}</Badge>
    </span>
  );
}

export function ConsumersStat({ group }: { group: GroupSummary }) {
  const { text, tone } = describe(group);
  const lastPoll = group.lastPollAt ? (
    <>
      last poll <Time at={group.lastPollAt} relative />
    </>
  ) : (
    "no poll is recorded"
  );
  return (
    <Stat label="Consumers" tone={tone} note={lastPoll}>
      {text}
    </Stat>
  );
}
