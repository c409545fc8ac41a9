// Changes to one group in one partition.

import { api } from "../../api/client";
import { Action } from "../../ui/Action";
import { counted, groupName } from "../../ui/format";
import { stuckMessages } from "./failures";
import { pauseBody, PauseField, pauseLength, sizeWarning } from "./pause";
import type { Cursor } from "./state";

interface Props {
  queue: string;
  cursor: Cursor;
}

function pathOf({ queue, cursor }: Props) {
  return { queue, group: cursor.consumerGroup, partition: cursor.partition };
}

function subject({ cursor }: Props): string {
  return `${groupName(cursor.consumerGroup)} in ${cursor.partition}`;
}

/** The page can be old, so a dialog counts again. */
async function current(props: Props): Promise<Cursor> {
  const { queue, group, partition } = pathOf(props);
  const { groups } = await api.get("/api/v1/resources/queues/{queue}/partitions/{partition}", {
    path: { queue, partition },
    query: { ordered: props.cursor.ordered },
  });
  const found = groups.find(({ consumerGroup }) => consumerGroup === group);
  if (!found) throw new Error("The group does not read this partition any more.");
  return found;
}

async function resume(props: Props): Promise<string> {
  const path = pathOf(props);
  const { resumed } = await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/resume", { path });
  if (!resumed) return "The partition was not held any more, so nothing changed.";
  return `The group continues where it stood with its next pop${props.cursor.groupPaused ? " after its pause" : ""}.`;
}

export function RetryPartition(props: Props) {
  return (
    <Action
      small
      label="Retry"
      title={`Retry ${subject(props)}`}
      access="read-write"
      describe={async () => {
        const now = await current(props);
        return (
          <>
            {now.ordered === false ? (
              <p>
                Delivers <strong>{counted(now.heldMessages ?? 0, "failed message")}</strong> to this group again at once. A halted
                one gets all its retries back. If an ordered message of this partition has failed, it is retried too.
              </p>
            ) : (
              <p>
                Delivers the failed message to this group again
                {now.state === "halted" ? ", with all its retries" : ", without waiting any longer"}. If it succeeds, the
                partition continues. The group has <strong>{counted(now.pending, "pending message")}</strong> here, including that
                one. Failed unordered messages of the partition are retried too.
              </p>
            )}
            {now.partitionPaused && <p>This partition is paused. The retry also ends that pause.</p>}
            {now.groupPaused && <p>The whole group is paused, and stays so.</p>}
          </>
        );
      }}
      run={() => resume(props)}
    />
  );
}

export function ResumePartition(props: Props) {
  return (
    <Action
      small
      label="Resume"
      title={`Resume ${subject(props)}`}
      access="read-write"
      describe={async () => (
        <p>
          Ends the pause. The group has <strong>{counted((await current(props)).pending, "pending message")}</strong> here.
        </p>
      )}
      run={() => resume(props)}
    />
  );
}

export function PausePartition(props: Props) {
  return (
    <Action
      small
      label="Pause"
      title={`Pause ${subject(props)}`}
      access="read-write"
      fields={<PauseField />}
      describe={async (values) => (
        <>
          <p>
            The group receives nothing from this partition {pauseLength(values)}. This holds back{" "}
            <strong>{counted((await current(props)).pending, "pending message")}</strong> and all new ones, ordered or not. Other
            partitions and other groups continue.
          </p>
          {await sizeWarning(props.queue)}
        </>
      )}
      run={async (values) => {
        await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/pause", {
          path: pathOf(props),
          body: pauseBody(values),
        });
        return `The partition is paused for this group ${values.seconds ? "and resumes by itself" : "until it is resumed"}.`;
      }}
    />
  );
}

async function describeUnorderedSkip(queue: string, now: Cursor, offset: number) {
  const { messages, next } = await stuckMessages(queue, now);
  if (now.skipOffset !== offset && !next && !messages.some((one) => one.offset === offset))
    throw new Error(`Message #${offset} is not stuck any more. Close this and look again.`);
  return (
    <p>
      Moves <strong>1 unordered message</strong>, #{offset}, to the dead letters of this group, from where it can be redriven. If
      a consumer is working on it, its acknowledgement is rejected. Other messages and other groups are not affected.
    </p>
  );
}

/** It sends the offset that the user saw, so it never skips another message. */
export function SkipMessage({ offset: chosen, ...props }: Props & { offset?: number }) {
  const { ordered, skipOffset } = props.cursor;
  const offset = chosen ?? skipOffset;
  if (offset === null) return null;
  return (
    <Action
      small
      destructive
      label="Skip"
      title={`Skip message #${offset} for ${subject(props)}`}
      access="read-write"
      describe={async () => {
        const now = await current(props);
        if (ordered === false) return describeUnorderedSkip(props.queue, now, offset);
        if (now.skipOffset !== offset)
          throw new Error(`The group is not at message #${offset} any more. Close this and look again.`);
        const earlier = Math.max(offset - now.nextOffset, 0);
        const later = Math.max(now.pending - earlier - 1, 0);
        return (
          <>
            <p>
              Moves <strong>1 message</strong>, #{offset}, to the dead letters of this group, from where it can be redriven. The
              group then continues with{" "}
              {later > 0 ? `the ${counted(later, "message")} after it` : "the next message that arrives"}
              {now.partitionPaused || now.groupPaused ? ", once its pause ends" : ""}. Other groups are not affected.
            </p>
            {earlier > 0 && (
              <p>
                It also completes <strong>{counted(earlier, "earlier message")}</strong> of the same batch that had no
                acknowledgement.
              </p>
            )}
            {now.leaseExpiresAt && (
              <p>A consumer is working on this partition. Its lease ends, and its acknowledgements are rejected.</p>
            )}
          </>
        );
      }}
      run={async () => {
        const { deadLettered } = await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/skip", {
          path: pathOf(props),
          body: { offset, ordered },
        });
        return `Skipped message #${offset}. ${deadLettered ? "It is in the dead letters." : "Retention had deleted it, so there is no dead letter."}`;
      }}
    />
  );
}
