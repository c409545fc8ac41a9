import { api } from "../../api/client";
import { Action } from "../../ui/Action";
import { counted, groupName } from "../../ui/format";
import { currentGroup } from "./current";

const waitSeconds = 10;

const results = {
  completed: "The group has completed all messages that the queue held.",
  skipped: "The group has passed all messages that the queue held. Some were skipped, such as dead letters.",
};

const obstacles = {
  halted: "The group is halted in a partition that has some of these messages.",
  paused: "The group is paused, so it does not get to these messages.",
  timeout: `The group has not passed these messages within ${waitSeconds} seconds.`,
};

/** Tells whether a group has got through what is stored now, which its backlog does not show while pushes go on. */
export function WaitAction({ group, queue }: { group: string; queue: string }) {
  return (
    <Action
      label="Wait"
      title={`Wait for ${groupName(group)} in ${queue}`}
      access="read-only"
      describe={async () => {
        const [{ pending }] = await currentGroup(group, queue);
        return (
          <p>
            Waits up to {waitSeconds} seconds until the group has passed its{" "}
            <strong>{counted(pending, "pending message")}</strong>. Later pushes do not count, and nothing is changed.
          </p>
        );
      }}
      run={async () => {
        const { state } = await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/wait", {
          path: { group, queue },
          body: { timeout: waitSeconds * 1000 },
        });
        if (state === "completed" || state === "skipped") return results[state];
        throw new Error(obstacles[state]);
      }}
    />
  );
}
