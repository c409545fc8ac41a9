// Why a message failed.

import type { Schema } from "../../api/client";
import { href } from "../../app/router";
import { counted, groupName } from "../../ui/format";
import { Time } from "../../ui/Time";
import type { Cursor } from "../groups/state";
import "./messages.css";

export function ErrorText({ text }: { text: string | null }) {
  // A long text scrolls, so the keyboard must be able to reach it.
  return text ? <code tabIndex={0}>{text}</code> : <p class="muted small">No error text was stored.</p>;
}

/** The failure that holds a group at this message. */
export function CursorFailure({ cursor }: { cursor: Cursor }) {
  return (
    <div class="failure">
      <span class="small">
        Failed in {groupName(cursor.consumerGroup)}
        {cursor.attempts > 0 && ` · ${counted(cursor.attempts, "attempt")}`}
        {cursor.failedAt && " · "}
        {cursor.failedAt && <Time at={cursor.failedAt} />}
      </span>
      <ErrorText text={cursor.lastError} />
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
