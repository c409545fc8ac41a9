// One message on the timeline.

import type { Schema } from "../../api/client";
import { links, useRoute } from "../../app/router";
import { duration, groupName } from "../../ui/format";
import { Badge } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { origin } from "../dead-letters/origin";
import { failuresAt, type Failure } from "../groups/failures";
import { SeekToMessage } from "../groups/SeekAction";
import type { Cursor } from "../groups/state";
import { DeadLetterFailure, GroupFailure } from "../messages/Failure";
import { FoldedJson, FoldedPayload } from "../messages/Payload";
import { ReplayNote } from "../messages/ReplayOf";
import { explainSkips, MessageStatus, statusFor } from "../messages/status";
import { offsetParam } from "./address";

type Message = Schema<"ListedMessage">;

interface Props {
  message: Message;
  /** The message that was pushed before it, if the page has that one. */
  previous?: Message;
  groups: Cursor[];
  failures: Failure[];
  deadLetters: Schema<"DeadLetter">[];
}

export function Entry({ message, previous, groups, failures, deadLetters }: Props) {
  const { queue, partition, ordered, offset, createdAt, skipped } = message;
  const chosen = offsetParam(useRoute().params.offset) === offset;
  const failing = failuresAt(offset, groups, failures);
  // Cursors do not tell the status of an unordered message, so only its own counts.
  const cursors = ordered === false ? [] : groups;
  const working = cursors.filter((cursor) => statusFor(cursor, message) === "processing");
  const dead = deadLetters.length > 0 || message.status === "dead_letter";
  const passed = message.status === "completed" && !dead;
  const done = passed && !skipped && cursors.every((cursor) => statusFor(cursor, message) === "completed");
  const gap = previous && (Date.parse(createdAt) - Date.parse(previous.createdAt)) / 1000;
  const look = failing.length > 0 ? "failed" : dead ? "dead" : done ? "done" : "";
  return (
    <li
      class={`timeline-entry ${look}`}
      aria-label={`Message #${offset}`}
      aria-current={chosen || undefined}
      ref={chosen ? reveal : undefined}
    >
      <div class="timeline-time small">
        <Time at={createdAt} />
        {gap !== undefined && (
          <span class="muted">{gap > 0 ? `${duration(gap)} after #${offset - 1}` : `pushed with #${offset - 1}`}</span>
        )}
      </div>
      <div class="timeline-body">
        <div class="timeline-heading">
          <a href={links.message(message, offset)}>#{offset}</a>
          {failing.length > 0 && <Badge tone="bad">Failed</Badge>}
          {dead && <Badge tone="warn">Dead letter</Badge>}
          {passed && skipped && <MessageStatus message={message} />}
          {ordered === false && failing.length === 0 && message.status !== "completed" && !dead && (
            <MessageStatus message={message} />
          )}
          {working.length > 0 && (
            <Badge tone="info">In progress: {working.map((one) => groupName(one.consumerGroup)).join(", ")}</Badge>
          )}
          <span class="muted small timeline-id">{message.transactionId}</span>
          <SeekToMessage
            small
            queue={queue}
            partition={partition}
            ordered={ordered}
            offset={offset}
            groups={groups.map((one) => one.consumerGroup)}
          />
        </div>
        <FoldedPayload key={chosen} message={message} unfolded={chosen} />
        <ReplayNote original={message.replayOf} />
        {skipped && !dead && <p class="muted small">{explainSkips(skipped)}</p>}
        {failing.map((failure) => (
          <GroupFailure key={failure.consumerGroup} failure={failure} />
        ))}
        {deadLetters.map((deadLetter) => (
          <DeadLetterFailure key={deadLetter.id} deadLetter={deadLetter} />
        ))}
      </div>
    </li>
  );
}

/** A dead letter has its own copy of the payload, and outlives its message. */
export function DeletedEntry({ deadLetter }: { deadLetter: Schema<"DeadLetter"> }) {
  return (
    <li class="timeline-entry dead">
      <div class="timeline-time small">
        <Time at={deadLetter.failedAt} />
      </div>
      <div class="timeline-body">
        <div class="timeline-heading">
          <strong>{deadLetter.offset === null ? origin(deadLetter).name : `#${deadLetter.offset}`}</strong>
          <Badge tone="warn">Only the dead letter is stored</Badge>
          <span class="muted small timeline-id">{deadLetter.transactionId}</span>
        </div>
        {deadLetter.error ? (
          <span class="muted">{deadLetter.error}</span>
        ) : (
          <FoldedJson value={deadLetter.data} headers={deadLetter.headers} />
        )}
        <ReplayNote original={deadLetter.replayOf} />
        <DeadLetterFailure deadLetter={deadLetter} />
      </div>
    </li>
  );
}

function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: "nearest" });
}
