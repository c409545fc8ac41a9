// Says in plain words where things stand in a partition.

import type { Schema } from "../../api/client";
import { href } from "../../app/router";
import { counted, duration, groupName } from "../../ui/format";
import { Time } from "../../ui/Time";
import { ExpiringAdvice } from "../groups/Expiring";
import { runningAdvice, stateOf, states, type Cursor } from "../groups/state";

export type Detail = Schema<"PartitionDetail">;

export function worstFirst(groups: Cursor[]): Cursor[] {
  // A lease comes and goes between two refreshes, and must not make rows change places.
  const order = ["halted", "expiring", "waiting", "running", "paused"];
  const rank = (cursor: Cursor) => (order.includes(stateOf(cursor)) ? order.indexOf(stateOf(cursor)) : order.length);
  return groups.toSorted((a, b) => rank(a) - rank(b));
}

export function Summary({ detail }: { detail: Detail }) {
  const { queue, name: partition, groups, deadLetters } = detail;
  const open = groups.filter(({ state }) => state !== "caught_up");
  const [worst, ...others] = worstFirst(open.toSorted((a, b) => b.lagSeconds - a.lagSeconds));
  const calm = groups.length === 0 || detail.messages === 0 ? "neutral" : "good";
  return (
    // It is no live region, because a screen reader would repeat it whenever an age changes.
    <section class={`notice ${worst ? states[stateOf(worst)].tone : deadLetters > 0 ? "warn" : calm}`} aria-label="Summary">
      <p class="partition-summary">
        {worst ? <Behind cursor={worst} queue={queue} /> : <Done detail={detail} />}
        {others.length > 0 &&
          ` ${counted(others.length, "other group")} ${others.length === 1 ? "is" : "are"} also paused or behind.`}
        {deadLetters > 0 && (
          <>
            {" "}
            Failures have left <a href={href("dead-letters", { queue, partition })}>{counted(deadLetters, "dead letter")}</a>.
          </>
        )}
      </p>
    </section>
  );
}

function Done({ detail }: { detail: Detail }) {
  if (detail.messages === 0) return <strong>No message is stored for this key.</strong>;
  return (
    <>
      <strong>
        {detail.groups.length > 0
          ? `Nothing ${detail.ordered === false ? "unordered " : ""}is pending for this key.`
          : `No group has read the ${counted(detail.messages, "message")} for this key.`}
      </strong>{" "}
      The last message arrived <Time at={detail.lastWriteAt} relative />.
    </>
  );
}

function Behind({ cursor, queue }: { cursor: Cursor; queue: string }) {
  const group =
    cursor.consumerGroup === groupName(cursor.consumerGroup) ? `The group ${cursor.consumerGroup}` : "The default group";
  const backlog =
    cursor.pending > 0 &&
    `${counted(cursor.pending, "message")} ${cursor.pending === 1 ? "is" : "are"} pending, the oldest for ${duration(cursor.lagSeconds)}.`;
  switch (stateOf(cursor)) {
    case "expiring":
      return (
        <>
          <strong>
            {group} gets message #{cursor.skipOffset} again and again, because its lease keeps expiring.
          </strong>{" "}
          {backlog} <ExpiringAdvice queue={queue} />, or press “Skip” to dead-letter it now.
        </>
      );
    case "running":
      return (
        <>
          <strong>
            {group} began message #{cursor.skipOffset} <Time at={cursor.runningSince ?? null} relative />, and has not finished
            it.
          </strong>{" "}
          {backlog} {runningAdvice}
        </>
      );
    case "halted":
      return (
        <>
          <strong>
            {group} {cursor.ordered === false ? "has halted" : "is halted at"} message #{cursor.haltedOffset}.
          </strong>{" "}
          {cursor.ordered === false
            ? "That message waits until someone retries or skips it, and the others continue."
            : "It receives nothing for this key until someone retries or skips that message."}{" "}
          {backlog}
        </>
      );
    case "waiting":
      return (
        <>
          <strong>
            {group} could not process message #{cursor.skipOffset}, and tries again <Time at={cursor.until} relative />.
          </strong>{" "}
          {backlog}
        </>
      );
    case "paused":
      return (
        <>
          <strong>
            {group} is paused {cursor.groupPaused ? "in the whole queue" : "for this key"}, until{" "}
            {cursor.until ? <Time at={cursor.until} /> : "someone resumes it"}.
          </strong>{" "}
          {backlog}
        </>
      );
    default:
      return (
        <>
          <strong>
            {group}{" "}
            {cursor.state === "leased" ? "is working on this key." : "is behind, and is not working on this key at the moment."}
          </strong>{" "}
          {backlog}
        </>
      );
  }
}
