import { api } from "../../api/client";
import { Action } from "../../ui/Action";
import { Choice } from "../../ui/Form";
import { counted, groupName } from "../../ui/format";
import { currentGroup } from "./current";
import type { GroupSummary } from "./state";

interface Props {
  group: string;
  queue: string;
  paused: boolean;
  /** The partitions that are halted or wait for a retry. */
  failing: number;
}

/** Ends the pause, the halts and on request the retry delays of a group. It is hidden if the group has none. */
export function ResumeGroup({ group, queue, paused, failing }: Props) {
  if (!paused && failing === 0) return null;
  return (
    <Action
      label={paused ? "Resume" : "Retry all"}
      title={`${paused ? "Resume" : "Retry"} ${groupName(group)} in ${queue}`}
      access="read-write"
      fields={
        <Choice
          name="waiting"
          label="End the retry delays"
          selected={!paused}
          help="Do this after a repair. A message that fails again uses up one of its retries."
        />
      }
      describe={async ({ waiting }) => <Effect now={(await currentGroup(group, queue))[0]} endsWaits={Boolean(waiting)} />}
      run={async ({ waiting }) => {
        const done = await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/resume", {
          path: { group, queue },
          body: { waiting: Boolean(waiting) },
        });
        return (
          [
            paused && "The group is resumed.",
            done.partitionsResumed > 0 && `Retrying ${counted(done.partitionsResumed, "halted partition")}.`,
            done.waitsEnded && `Ended the retry delay of ${counted(done.waitsEnded, "partition")}.`,
            done.partitionsWaiting > 0 && `Still waiting for a retry: ${counted(done.partitionsWaiting, "partition")}.`,
            done.pausesRemaining > 0 && `Still paused: ${counted(done.pausesRemaining, "partition")}.`,
          ]
            .filter(Boolean)
            .join(" ") || "No partition was halted or waiting any more."
        );
      }}
    />
  );
}

function Effect({ now, endsWaits }: { now: GroupSummary; endsWaits: boolean }) {
  const { paused, pending, partitionsHalted, partitionsWaiting } = now;
  return (
    <>
      {paused && (
        <p>
          Ends the pause of the group, which has <strong>{counted(pending, "pending message")}</strong>.
        </p>
      )}
      {partitionsHalted > 0 && (
        <p>
          Delivers the failed message of <strong>{counted(partitionsHalted, "halted partition")}</strong> again, with all its
          retries.
        </p>
      )}
      {paused ? (
        // The partitions of a paused group count as paused, even if they also wait.
        <p>{endsWaits ? "Partitions that wait for a retry are retried at once." : "Retry delays stay."}</p>
      ) : (
        <p>
          <strong>{counted(partitionsWaiting, "partition")}</strong> {partitionsWaiting === 1 ? "waits" : "wait"} for a retry
          {partitionsWaiting > 0 && (endsWaits ? ", and will be retried at once" : ", and will go on waiting")}.
        </p>
      )}
      <p class="muted">Partitions that were paused one by one stay paused.</p>
    </>
  );
}
