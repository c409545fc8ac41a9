// Changes to a group in a whole queue.

import { api } from "../../api/client";
import { href } from "../../app/router";
import { Action } from "../../ui/Action";
import { counted, groupName } from "../../ui/format";
import { WebhooksDeletedToo } from "../webhooks/actions";
import { webhooksOf } from "../webhooks/lookup";
import { currentGroup } from "./current";
import { pauseBody, PauseField, pauseLength, sizeWarning } from "./pause";

interface Props {
  group: string;
  queue: string;
}

export function PauseGroup({ group, queue }: Props) {
  return (
    <Action
      label="Pause"
      title={`Pause ${groupName(group)} in ${queue}`}
      access="read-write"
      fields={<PauseField />}
      describe={async (values) => {
        const [{ pending }] = await currentGroup(group, queue);
        return (
          <>
            <p>
              The group receives nothing from this queue {pauseLength(values)}. This holds back{" "}
              <strong>{counted(pending, "pending message")}</strong> and all new ones. Work in progress ends normally, and other
              groups continue.
            </p>
            {await sizeWarning(queue)}
          </>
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

/** Without a queue, it deletes the group from all its queues. */
export function DeleteGroup({ group, queue }: { group: string; queue?: string }) {
  return (
    <Action
      label="Delete"
      title={`Delete ${groupName(group)} from ${queue ?? "all queues"}`}
      access={queue ? "admin" : "tenant-admin"}
      destructive
      leaveTo={href("groups", { queue })}
      describe={async () => {
        const [all, webhooks] = await Promise.all([currentGroup(group, queue), webhooksOf({ group, queue })]);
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
              its pauses, limits and halts. It has not finished <strong>{counted(sum("pending"), "message")}</strong>, which
              retention then stops keeping for it.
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
