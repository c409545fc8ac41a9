import { count, counted, duration } from "../../ui/format";
import { Card, Columns, Facts } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { Endpoint } from "./Endpoint";
import type { Webhook } from "./lookup";

function describeFilter({ filter }: Webhook): string {
  const conditions = Object.entries(filter ?? {}).map(
    ([name, values]) => `${name} is ${values.map((value) => `“${value}”`).join(" or ")}`,
  );
  return conditions.join(", and ") || "None";
}

export function Settings({ webhook }: { webhook: Webhook }) {
  const { ratePerSecond, oldSecretExpiresAt } = webhook;
  return (
    <Columns>
      <Card title="Settings" note="The secret and the values of headers cannot be read.">
        <Facts
          of={{
            Endpoint: <Endpoint url={webhook.url} />,
            "Request headers": webhook.headers.join(", ") || "None",
            "Header filter": describeFilter(webhook),
            "Subscription mode": webhook.subscriptionMode,
            Created: <Time at={webhook.createdAt} />,
            Changed: <Time at={webhook.updatedAt} />,
            ...(oldSecretExpiresAt && { "Old secret signs until": <Time at={oldSecretExpiresAt} /> }),
          }}
        />
      </Card>
      <Card title="Limits and retries" note="The queue's retry options do not apply to a webhook.">
        <Facts
          of={{
            Timeout: duration(webhook.timeoutMs / 1000),
            Concurrency: counted(webhook.concurrency, "request"),
            "Rate limit": ratePerSecond === null ? "None" : `${ratePerSecond} per second`,
            Retries: count(webhook.retryLimit),
            "Retry delay": `${duration(webhook.retryDelay / 1000)}, then × ${webhook.retryBackoff} up to ${duration(webhook.retryMaxDelay / 1000)}`,
            "After the last retry": webhook.onExhausted === "halt" ? "The partition halts" : "The message becomes a dead letter",
          }}
        />
      </Card>
    </Columns>
  );
}
