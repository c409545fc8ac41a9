// Why a message failed.

import type { Schema } from "../../api/client";
import { href } from "../../app/router";
import { counted, groupName } from "../../ui/format";
import { Time } from "../../ui/Time";
import type { Failure } from "../groups/failures";
import "./messages.css";

export function ErrorText({ text }: { text: string | null }) {
  // A long text scrolls, so the keyboard must be able to reach it.
  return text ? <code tabIndex={0}>{text}</code> : <p class="muted small">No error text was stored.</p>;
}

/** A failure after which the message waits for a retry or an operator. */
export function GroupFailure({ failure }: { failure: Failure }) {
  return (
    <div class="failure">
      <span class="small">
        Failed in {groupName(failure.consumerGroup)}
        {failure.attempts > 0 && ` · ${counted(failure.attempts, "attempt")}`}
        {failure.failedAt && " · "}
        {failure.failedAt && <Time at={failure.failedAt} />}
      </span>
      <ErrorText text={failure.lastError} />
    </div>
  );
}

export function DeadLetterFailure({ deadLetter }: { deadLetter: Schema<"DeadLetter"> }) {
  const { queue, partition, consumerGroup, failedAt, errorMessage } = deadLetter;
  return (
    <div class="failure dead-letter">
      <span class="small">
        <a href={href("dead-letters", { queue, partition, consumerGroup })}>Dead letter</a> of {groupName(consumerGroup)} ·{" "}
        <Time at={failedAt} />
      </span>
      <ErrorText text={errorMessage} />
    </div>
  );
}
