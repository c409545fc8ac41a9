import type { ComponentChildren } from "preact";
import { api, ApiError, type Schema } from "../../api/client";
import { Action } from "../../ui/Action";
import { count, counted, groupName } from "../../ui/format";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Facts } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { failedGroups, readTarget, recipientFields } from "./Recipients";
import { previewRedrive, redrive, type Redriven } from "./redrive";
import { parameters, type Selection } from "./selection";

interface MatchesProps {
  label: string;
  small?: boolean;
  selection: Selection;
  /** The text of the cause, if the button belongs to one. */
  cause?: ComponentChildren;
}

function Scope({ selection: { queue, filter, newest }, cause }: Pick<MatchesProps, "selection" | "cause">) {
  const facts = {
    Queue: queue,
    Cause: cause ?? (filter.cause && "The selected one"),
    Partition: filter.partition,
    Group: filter.consumerGroup && groupName(filter.consumerGroup),
    "Error contains": filter.errorContains,
    "Failed from": filter.from,
    "Failed until": <Time at={newest} />,
  };
  return <Facts of={Object.fromEntries(Object.entries(facts).filter(([, value]) => value))} />;
}

/** The matches that a redrive does not send. */
function NotSent({ result: { alreadyReplayed, remaining, skipped } }: { result: Redriven }) {
  const reasons: [number, string][] = [
    [alreadyReplayed, "Only deleted, because their message was redriven before"],
    [skipped.timers, "Skipped and kept, because they come from timers"],
    [skipped.keyMissing, "Skipped and kept, because the broker lacks their encryption key"],
    [skipped.unreadable, "Skipped and kept, because they are damaged or too large"],
    [skipped.groupDeleted ?? 0, "Skipped and kept, because their group no longer reads the queue"],
    [remaining, "Still waiting for another redrive"],
  ];
  return (
    <>
      {reasons
        .filter(([n]) => n > 0)
        .map(([n, reason]) => (
          <p key={reason}>
            {reason}: {count(n)}.
          </p>
        ))}
    </>
  );
}

export function RedriveMatches({ label, small, selection, cause }: MatchesProps) {
  return (
    <Action
      label={label}
      small={small}
      title="Redrive dead letters"
      access="read-write"
      loadFields={async () => recipientFields(selection.queue, await failedGroups(selection))}
      describe={async (values) => {
        const target = await readTarget(values);
        const preview = await previewRedrive(selection, target);
        return (
          <>
            <Scope selection={selection} cause={cause} />
            <p>
              This sends <strong>{counted(preview.replayed, "message")}</strong> to {target.toQueue ?? selection.queue} and
              deletes their dead letters. They go to the end of their partitions, after any newer messages.{" "}
              {!preview.onlyGroup && <strong>Every group of that queue receives them.</strong>}
            </p>
            <NotSent result={preview} />
          </>
        );
      }}
      run={async (values) => {
        const target = await readTarget(values);
        const result = await redrive(selection, target);
        return (
          <>
            <p>
              Sent {counted(result.replayed, "message")} to {target.toQueue ?? selection.queue}.
            </p>
            <NotSent result={result} />
          </>
        );
      }}
    />
  );
}

export function DeleteMatches({ label, small, selection, cause }: MatchesProps) {
  const remove = async (dryRun: boolean) =>
    (await api.delete("/api/v1/dlq", { query: { ...parameters(selection), dryRun } })).deleted;
  return (
    <Action
      label={label}
      small={small}
      title="Delete dead letters"
      access="admin"
      destructive
      describe={async () => (
        <>
          <Scope selection={selection} cause={cause} />
          <p>
            This deletes <strong>{counted(await remove(true), "dead letter")}</strong> for good. They cannot be redriven
            afterwards.
          </p>
        </>
      )}
      run={async () => `Deleted ${counted(await remove(false), "dead letter")}.`}
    />
  );
}

export function RedriveOne({ deadLetter }: { deadLetter: Schema<"DeadLetter"> }) {
  const { id, queue, partition, transactionId, consumerGroup } = deadLetter;
  const explain = (error: unknown) => {
    if (!(error instanceof ApiError) || error.status !== 409) throw error;
    throw new Error(
      `The group ${groupName(consumerGroup)} no longer reads this queue. Choose other recipients, or delete the dead letter.`,
    );
  };
  return (
    <Action
      label="Redrive"
      small
      title="Redrive a dead letter"
      access="read-write"
      loadFields={() => recipientFields(queue, [consumerGroup])}
      describe={async (values) => {
        const target = await readTarget(values);
        const { toQueue } = target;
        const { onlyGroup } = toQueue
          ? await api.post("/api/v1/dlq/redrive", { body: { queue, consumerGroup, toQueue, dryRun: true } })
          : target;
        return (
          <p>
            This sends <strong>1 message</strong> ({transactionId}) to {toQueue ?? queue} and deletes its dead letter.{" "}
            {deadLetter.ordered === false
              ? `It stays an unordered message of the partition ${partition}.`
              : `It goes to the end of the partition ${partition}, after any newer messages.`}{" "}
            {!onlyGroup && <strong>Every group of that queue receives it.</strong>}
          </p>
        );
      }}
      run={async (values) => {
        const { onlyGroup, toQueue } = await readTarget(values);
        const sent = await api
          .post("/api/v1/dlq/{id}/replay", { path: { id }, body: { onlyGroup, queue: toQueue } })
          .catch(explain);
        return (
          <>
            {sent.result === "moved" ? "Sent 1 message to" : "The message had already been sent to"}{" "}
            <PartitionLink queue={sent.queue} partition={sent.partition} ordered={sent.ordered} /> in{" "}
            <QueueLink queue={sent.queue} />
            {sent.result === "moved" && (sent.onlyGroup ? `, only for ${groupName(consumerGroup)}` : ", for every group")}.
          </>
        );
      }}
    />
  );
}

/** The route deletes by transaction id, for all groups, so the dialog lists what else it would delete. */
export function DeleteOne({ deadLetter }: { deadLetter: Schema<"DeadLetter"> }) {
  const { queue, partition, partitionId, transactionId } = deadLetter;
  return (
    <Action
      label="Delete"
      small
      title="Delete the dead letters of a message"
      access="read-write"
      destructive
      describe={async () => {
        const { messages, next } = await api.get("/api/v1/dlq", { query: { queue, partition, limit: 1000 }, exact: true });
        const others = messages.filter((other) => other.transactionId === transactionId && other.id !== deadLetter.id);
        const all = [deadLetter, ...others];
        return (
          <>
            <p>
              This deletes{" "}
              <strong>
                {next && "at least "}
                {counted(all.length, "dead letter")}
              </strong>{" "}
              for good: those of the message {transactionId} in the partition {partition}, of every group that gave it up.
            </p>
            <ul>
              {all.map((one) => (
                <li key={one.id}>
                  {groupName(one.consumerGroup)}, <Time at={one.failedAt} />
                </li>
              ))}
            </ul>
          </>
        );
      }}
      run={async () => {
        await api.delete("/api/v1/messages/{partitionId}/{transactionId}", { path: { partitionId, transactionId } });
        return `Deleted the dead letters of ${transactionId}.`;
      }}
    />
  );
}
