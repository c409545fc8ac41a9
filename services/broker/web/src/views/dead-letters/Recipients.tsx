// The choice of who receives a redrive.

import { api } from "../../api/client";
import type { Values } from "../../ui/Action";
import { Choice, Field } from "../../ui/Form";
import { groupName, listed } from "../../ui/format";
import { checkTypedQueue, MayCreateQueue } from "../queues/typedQueue";
import "./dead-letters.css";
import { parameters, type Selection } from "./selection";

export interface Target {
  /** For another queue, the broker decides. */
  onlyGroup?: boolean;
  toQueue?: string;
}

/** The groups of dead letters whose messages never reached a partition. */
const undelivered = ["__send__", "__timer__"];

/** Returns the groups that gave up the selected messages, or undefined if the summary does not cover all of them. */
export async function failedGroups(selection: Selection): Promise<string[] | undefined> {
  const { total, examined, causes, causeCount } = await api.get("/api/v1/dlq/summary", {
    query: { ...parameters(selection), limit: 100 },
  });
  if (selection.filter.consumerGroup) return [selection.filter.consumerGroup];
  return examined < total || causes.length < causeCount ? undefined : [...new Set(causes.flatMap(({ groups }) => groups))];
}

/** Says which groups would get a message again that they have not given up. */
async function describeRepeats(queue: string, failed?: string[]): Promise<string> {
  if (failed?.length === 0) return "No group has received these messages before.";
  const { groups, total } = await api.get("/api/v1/resources/consumer-groups", { query: { queue, sort: "name", limit: 1000 } });
  // If several groups have failed, each also gets the messages of the others.
  const only = failed?.length === 1 ? failed[0] : undefined;
  const others = groups.filter(({ name }) => name !== only).map(({ name }) => groupName(name));
  if (others.length === 0) return "No other group reads the queue.";
  const names = listed(others, total - (groups.length - others.length));
  return `The ${others.length === 1 ? "group" : "groups"} ${names} would get a repeat, even of messages that were processed.`;
}

/** Returns the inputs that `readTarget` reads. `groups` are those of the dead letters, if they are known. */
export async function recipientFields(queue: string, groups?: string[]) {
  const failed = groups?.filter((group) => !undelivered.includes(group));
  const onlyHelp = [
    failed?.length === 1 && `That is ${listed(failed.map(groupName))}. No other group gets a repeat.`,
    (!failed || failed.length > 1) && "Each message goes only to the group that gave it up.",
    groups?.includes("__send__") && "A staged message that could not be stored has reached no group, and goes to all.",
  ];
  return (
    <fieldset class="choices recipients">
      <legend>Send to</legend>
      <Choice name="to" value="group" label="Only the group that failed" selected help={onlyHelp.filter(Boolean).join(" ")} />
      <Choice name="to" value="all" label="Every group of the queue" help={await describeRepeats(queue, failed)} />
      <Choice
        name="to"
        value="queue"
        label="Another queue"
        help="All its groups receive the messages, unless that would give one of them a repeat. Partitions keep their names."
      />
      <div class="stack other-queue">
        <Field label="Name of the queue">
          <input name="toQueue" maxLength={255} autocomplete="off" />
        </Field>
        <MayCreateQueue />
      </div>
    </fieldset>
  );
}

export async function readTarget(values: Values): Promise<Target> {
  if (values.to === "group") return { onlyGroup: true };
  if (values.to === "all") return { onlyGroup: false };
  const toQueue = values.toQueue?.trim();
  if (!toQueue) throw new Error("Enter the name of a queue.");
  await checkTypedQueue(toQueue, values);
  return { toQueue };
}
