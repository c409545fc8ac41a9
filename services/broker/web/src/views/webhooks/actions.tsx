import { api } from "../../api/client";
import { href } from "../../app/router";
import { Action } from "../../ui/Action";
import { counted, duration } from "../../ui/format";
import { Endpoint } from "./Endpoint";
import { requireWebhook } from "./lookup";

interface Props {
  queue: string;
  group: string;
}

export function TestDelivery({ queue, group }: Props) {
  return (
    <Action
      label="Send test"
      title={`Send a test delivery for ${group}`}
      access="admin"
      describe={async () => (
        <>
          <p>
            Sends one signed request to{" "}
            <strong>
              <Endpoint url={(await requireWebhook(queue, group)).url} />
            </strong>
            , with the body <code>{'{"type":"queen.test"}'}</code> and the header <code>Queen-Test: true</code>.
          </p>
          <p>It waits up to 20 seconds. The result changes neither the queue nor the webhook's state.</p>
        </>
      )}
      run={async () => {
        const result = await api.post("/api/v1/webhooks/{queue}/{group}/test", { path: { queue, group } });
        const elapsed = duration(Math.max(result.durationMs, 1) / 1000);
        const id = `The request's webhook-id was ${result.id}.`;
        const response = result.response ? ` The response began with: ${result.response}` : "";
        if (!result.delivered) throw new Error(`The test failed after ${elapsed}: ${result.error}. ${id}${response}`);
        return `The endpoint responded with ${result.status} in ${elapsed}. ${id}`;
      }}
    />
  );
}

export function DeleteWebhook({ queue, group }: Props) {
  return (
    <Action
      label="Delete"
      title={`Delete the webhook ${group} of ${queue}`}
      access="admin"
      destructive
      leaveTo={href("webhooks")}
      describe={async () => {
        const [{ url }, { groups }] = await Promise.all([
          requireWebhook(queue, group),
          api.get("/api/v1/resources/consumer-groups", { query: { consumerGroup: group, queue } }),
        ]);
        return (
          <>
            <p>
              Deletes the webhook with its secret and its consumer group. Deliveries to <Endpoint url={url} /> end, and{" "}
              <strong>{counted(groups[0]?.pending ?? 0, "pending message")}</strong> will not be sent. It cannot be undone.
            </p>
            <p>Other groups are not affected. To stop deliveries for a while, pause the webhook instead.</p>
          </>
        );
      }}
      run={async () => {
        const { deleted } = await api.delete("/api/v1/webhooks/{queue}/{group}", { path: { queue, group } });
        return deleted ? "The webhook was deleted." : "The webhook had already been deleted.";
      }}
    />
  );
}

/** The part of a dialog that says how many webhooks go with a group or a queue. */
export function WebhooksDeletedToo({ total }: { total: number }) {
  if (total === 0) return null;
  return (
    <p>
      This also deletes its <strong>{counted(total, "webhook")}</strong>, including settings and secrets. Deliveries end until
      someone creates {total === 1 ? "it" : "them"} again.
    </p>
  );
}
