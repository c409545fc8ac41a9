import { api, type Schema } from "../../api/client";
import { useQuery, type Query } from "../../app/query";
import { href, links, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count, duration } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Page, Stat, Stats } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { FailingPartitions } from "../groups/Cursors";
import { PauseGroup } from "../groups/GroupActions";
import { ResumeGroup } from "../groups/ResumeGroup";
import type { GroupSummary } from "../groups/state";
import { DeleteWebhook, TestDelivery } from "./actions";
import { findWebhook, type Webhook } from "./lookup";
import { RecentErrors } from "./RecentErrors";
import { Settings } from "./Settings";
import { StateSummary, SwitchedOff } from "./state";

const above = <a href={href("webhooks")}>Webhooks</a>;

export function WebhookPage() {
  const { queue, group } = useRoute().params;
  if (queue && group) return <NamedWebhook queue={queue} group={group} />;
  return (
    <Page title="Webhook" above={above}>
      <p>
        The address must name a queue and a group. <a href={href("webhooks", { queue })}>Choose a webhook from the list</a>.
      </p>
    </Page>
  );
}

function NamedWebhook({ queue, group }: { queue: string; group: string }) {
  const found = useQuery(() => findWebhook(queue, group), [queue, group], 5);
  const off = useQuery(() => api.get("/api/v1/webhooks", { query: { queue, limit: 1 } }), [queue], 60).data?.enabled === false;
  const query = { consumerGroup: group, queue };
  // The group's summary counts all partitions, so the rest of the page does not wait for it.
  const groups = useQuery(() => api.get("/api/v1/resources/consumer-groups", { query }), [query], 10);
  const waiting = groups.data?.groups[0]?.partitionsWaiting ?? 0;
  const note = (
    <>
      Webhook of the queue <QueueLink queue={queue} /> · <a href={links.group(group, queue)}>Its consumer group</a> ·{" "}
      <a href={href("dead-letters", { queue, consumerGroup: group })}>Its dead letters</a>
    </>
  );
  return (
    <Page
      title={group}
      above={above}
      note={found.data && note}
      actions={found.data && <Actions webhook={found.data} waiting={waiting} off={off} />}
    >
      {off && <SwitchedOff />}
      <Loaded query={found}>
        {(webhook) =>
          webhook ? (
            <Details webhook={webhook} groups={groups} />
          ) : (
            <Card>
              <Empty>
                The queue “{queue}” has no webhook with this name. <a href={href("webhooks", { queue })}>List its webhooks</a>.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function Actions({ webhook, waiting, off }: { webhook: Webhook; waiting: number; off: boolean }) {
  const { queue, group, state, haltedPartitions } = webhook;
  const paused = state === "paused";
  return (
    <>
      {!off && <TestDelivery queue={queue} group={group} />}
      <ResumeGroup group={group} queue={queue} paused={paused} failing={haltedPartitions + waiting} />
      {!paused && <PauseGroup group={group} queue={queue} />}
      <DeleteWebhook queue={queue} group={group} />
    </>
  );
}

function Details({ webhook, groups }: { webhook: Webhook; groups: Query<Schema<"GroupPage">> }) {
  const summary = groups.data?.groups[0];
  const failing = summary && summary.partitionsHalted + summary.partitionsWaiting > 0;
  return (
    <>
      <StateSummary webhook={webhook} />
      <Figures webhook={webhook} summary={summary} />
      {(failing || groups.error) && <Loaded query={groups}>{() => failing && <FailingPartitions summary={summary} />}</Loaded>}
      <RecentErrors webhook={webhook} />
      <Settings webhook={webhook} />
    </>
  );
}

function Figures({ webhook, summary }: { webhook: Webhook; summary?: GroupSummary }) {
  return (
    <Stats>
      <Stat label="Last success">{webhook.lastSuccessAt ? <Time at={webhook.lastSuccessAt} relative /> : "None yet"}</Stat>
      <Stat label="Requests under way" note={webhook.broker === null ? "no broker runs it" : `on the broker ${webhook.broker}`}>
        {count(webhook.inFlight)} of {count(webhook.concurrency)}
      </Stat>
      <Stat label="Pending messages" note={summary?.pending ? `the oldest is ${duration(summary.lagSeconds)} old` : "now"}>
        {count(summary?.pending)}
      </Stat>
      <Stat label="Halted partitions" note="now" tone={webhook.haltedPartitions > 0 ? "bad" : undefined}>
        {count(webhook.haltedPartitions)}
      </Stat>
    </Stats>
  );
}
