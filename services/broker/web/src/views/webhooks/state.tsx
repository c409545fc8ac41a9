// The state of a webhook in the user's words.

import { count, counted } from "../../ui/format";
import { Badge, Notice, type Tone } from "../../ui/Page";
import type { Webhook } from "./lookup";

const states: Record<Webhook["state"], { text: string; tone: Tone; meaning: string }> = {
  paused: { text: "Paused", tone: "warn", meaning: "Nothing is delivered until the pause ends." },
  unassigned: {
    text: "Unassigned",
    tone: "bad",
    meaning:
      "No broker runs this webhook, so nothing is delivered. If this lasts, check that a broker with QUEEN_WEBHOOK_ALLOW is ready.",
  },
  failing: { text: "Failing", tone: "bad", meaning: "The last attempt failed." },
  active: { text: "Active", tone: "good", meaning: "A broker runs this webhook." },
};

export function StateBadges({ webhook: { state, haltedPartitions } }: { webhook: Webhook }) {
  return (
    <>
      <Badge tone={states[state].tone}>{states[state].text}</Badge>{" "}
      {haltedPartitions > 0 && <Badge tone="bad">{count(haltedPartitions)} halted</Badge>}
    </>
  );
}

/** Reports whether the endpoint's latest response was a 410. */
function isGone({ lastError, lastSuccessAt }: Webhook): boolean {
  return lastError?.status === 410 && (!lastSuccessAt || new Date(lastError.at) >= new Date(lastSuccessAt));
}

export function StateSummary({ webhook }: { webhook: Webhook }) {
  const { state, throttled, haltedPartitions: halted } = webhook;
  const { text, tone, meaning } = states[state];
  const sentences = [
    state === "paused" && isGone(webhook) && "The last response was 410 Gone, which pauses a webhook.",
    meaning,
    state === "failing" && throttled && "The endpoint seems down or overloaded, so it gets one request a second.",
    halted > 0 && `Nothing is delivered from ${counted(halted, "halted partition")} until you retry or skip the failed message.`,
  ];
  return (
    <section class={`notice ${halted > 0 ? "bad" : tone}`} aria-label="Summary">
      <strong>{text}.</strong> {sentences.filter(Boolean).join(" ")}
    </section>
  );
}

export function SwitchedOff() {
  return (
    <Notice tone="info">
      <strong>Webhooks are off on this broker,</strong> so it does not create, test or run them. To switch them on, set{" "}
      <code>QUEEN_WEBHOOK_ALLOW</code> to the address ranges of your endpoints, or to <code>public</code>, and restart it.
    </Notice>
  );
}
