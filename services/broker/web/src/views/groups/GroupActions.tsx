// Changes to a group in a whole queue.

import { api } from "../../api/client";
import { href } from "../../app/router";
import { Action } from "../../ui/Action";
import { counted, groupName } from "../../ui/format";
import { WebhooksDeletedToo } from "../webhooks/actions";
import { webhooksOf } from "../webhooks/lookup";
import { pauseBody, PauseField, pauseLength } from "./pause";
import type { GroupSummary } from "./state";

interface Props {
  group: string;
  queue: string;
}

/** The group in one queue or in all its queues, as it is when the dialog opens. */
async function current(group: string, queue?: string): Promise<[GroupSummary, ...GroupSummary[]]> {
  const found: GroupSummary[] = [];
  let after: string | undefined;
  do {
    const page = await api.get("/api/v1/resources/consumer-groups", {
      query: { consumerGroup: group, queue, after, sort: "name", limit: 1000 },
    });
    found.push(...page.groups);
    after = page.next;
  } while (after);
  const [first, ...others] = found;
  if (!first) throw new Error("The group does not exist any more.");
  return [first, ...others];
}

export function PauseGroup({ group, queue }: Props) {
  return (
    <Action
      label="Pause"
      title={`Pause ${groupName(group)} in ${queue}`}
      access="read-write"
      fields={<PauseField />}
      describe={async (values) => {
        const [{ pending }] = await current(group, queue);
        return (
          <p>
            The group receives nothing from this queue {pauseLength(values)}. This holds back{" "}
            <strong>{counted(pending, "pending message")}</strong> and all new ones. Work in progress ends normally, and other
            groups continue.
          </p>
        );
      }}
      run={async (values) => {
        await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/pause", {
          path: { group, queue },
          body: pauseBody(values),
        });
        return `The group is paused ${pauseLength(values)}.`;
      }}
    />
  );
}

export function ResumeGroup({ group, queue, paused }: Props & { paused: boolean }) {
  return (
    <Action
      label={paused ? "Resume" : "Retry all halted"}
      title={`Resume ${groupName(group)} in ${queue}`}
      access="read-write"
      describe={async () => {
        const [now] = await current(group, queue);
        return (
          <>
            {now.paused && (
              <p>
                Ends the pause of the group, which has <strong>{counted(now.pending, "pending message")}</strong>.
              </p>
            )}
            {now.partitionsHalted > 0 && (
              <p>
                Delivers the failed message of <strong>{counted(now.partitionsHalted, "halted partition")}</strong> again, with
                all its retries.
              </p>
            )}
            <p>Partitions that were paused one by one stay paused, and retry delays stay.</p>
          </>
        );
      }}
      run={async () => {
        const done = await api.post("/api/v1/consumer-groups/{group}/queues/{queue}/resume", { path: { group, queue } });
        return [
          "The group is resumed.",
          done.partitionsResumed > 0 && `Retrying ${counted(done.partitionsResumed, "halted partition")}.`,
          done.pausesRemaining > 0 && `Still paused: ${counted(done.pausesRemaining, "partition")}.`,
        ]
          .filter(Boolean)
          .join(" ");
      }}
    />
  );
}

/** Without a queue, it deletes the group from all its queues. */
export function DeleteGroup({ group, queue }: { group: string; queue?: string }) {
  return (
    <Action
      label="Delete"
      title={`Delete ${groupName(group)} from ${queue ?? "all queues"}`}
      access="admin"
      destructive
      leaveTo={href("groups", { queue })}
      describe={async () => {
        const [all, webhooks] = await Promise.all([current(group, queue), webhooksOf({ group, queue })]);
        const sum = (figure: "partitions" | "pending") => all.reduce((total, one) => total + one[figure], 0);
        const sqsQueues = all.filter((one) => one.sqs).length;
        return (
          <>
            {sqsQueues > 0 && (
              <p>
                This <strong>ends SQS access to {counted(sqsQueues, "queue")}</strong>. An SQS queue becomes a native one, and
                loses its SQS attributes and tags.
              </p>
            )}
            <p>
              Deletes the group's position in {counted(sum("partitions"), "partition")} of {counted(all.length, "queue")}, with
              its pauses and halts. It has not finished <strong>{counted(sum("pending"), "message")}</strong>, which retention
              then stops keeping for it.
            </p>
            <WebhooksDeletedToo total={webhooks.length} />
            {webhooks.length + sqsQueues < all.length && (
              <p>
                A consumer that is still running creates the group anew with its next pop, and can receive old messages again.
              </p>
            )}
          </>
        );
      }}
      run={async () => {
        if (queue) await api.delete("/api/v1/consumer-groups/{group}/queues/{queue}", { path: { group, queue } });
        else await api.delete("/api/v1/consumer-groups/{group}", { path: { group } });
        return "The group is deleted.";
      }}
    />
  );
}
