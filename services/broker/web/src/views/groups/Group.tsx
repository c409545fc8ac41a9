import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, links, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count, counted, duration, groupName } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice, Page, Stat, Stats } from "../../ui/Page";
import { Pager } from "../../ui/Table";
import { webhooksOf } from "../webhooks/lookup";
import { ConsumersStat } from "./Consumers";
import { Cursors, FailingPartitions } from "./Cursors";
import { ExpiringPartitions, useExpiring } from "./Expiring";
import { DeleteGroup, PauseGroup } from "./GroupActions";
import { GroupTable } from "./GroupTable";
import { describeLimits, SetLimits } from "./Limits";
import { ResumeGroup } from "./ResumeGroup";
import { SeekAction } from "./SeekAction";
import { states, type GroupSummary } from "./state";
import { WaitAction } from "./WaitAction";
import { Workers } from "./Workers";

export function Group() {
  const { group, queue } = useRoute().params;
  if (!group) {
    return (
      <Page title="Group">
        <p>
          The address names no group. <a href={href("groups", { queue })}>Choose one from the list</a>.
        </p>
      </Page>
    );
  }
  return queue ? <GroupInQueue group={group} queue={queue} /> : <QueuesOfGroup group={group} />;
}

function QueuesOfGroup({ group }: { group: string }) {
  const query = { consumerGroup: group, after: useRoute().params.after, limit: 50 };
  const page = useQuery(() => api.get("/api/v1/resources/consumer-groups", { query }), [query], 10);
  const total = page.data?.total;
  return (
    <Page
      title={groupName(group)}
      above={<a href={href("groups")}>Groups</a>}
      note={total ? `It reads ${counted(total, "queue")}. Choose the group in a row to see its partitions there.` : undefined}
      actions={total ? <DeleteGroup group={group} /> : undefined}
    >
      <Card>
        <Loaded query={page}>
          {({ groups, next }) => (
            <>
              <GroupTable
                groups={groups}
                empty={<Empty>This group reads no queue. Check the name. A group appears with its first pop.</Empty>}
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function GroupInQueue({ group, queue }: { group: string; queue: string }) {
  const page = useQuery(
    () => api.get("/api/v1/resources/consumer-groups", { query: { consumerGroup: group, queue } }),
    [group, queue],
    10,
  );
  const summary = page.data?.groups[0];
  const isWebhook = Boolean(useQuery(() => webhooksOf({ group, queue }), [group, queue], 60).data?.length);
  return (
    <Page
      title={groupName(group)}
      above={<a href={href("groups")}>Groups</a>}
      note={
        <>
          Group in the queue <QueueLink queue={queue} /> · <a href={links.group(group)}>All its queues</a> ·{" "}
          <a href={href("dead-letters", { queue, consumerGroup: group })}>Its dead letters</a>
        </>
      }
      actions={
        summary && (
          <>
            <ResumeGroup
              group={group}
              queue={queue}
              paused={summary.paused}
              failing={summary.partitionsHalted + summary.partitionsWaiting}
            />
            {!summary.paused && <PauseGroup group={group} queue={queue} />}
            {!summary.sqs && summary.pending > 0 && <WaitAction group={group} queue={queue} />}
            {!summary.sqs && <SetLimits group={group} queue={queue} />}
            {summary.partitions > 0 && <SeekAction group={group} queue={queue} />}
            <DeleteGroup group={group} queue={queue} />
          </>
        )
      }
    >
      <Loaded query={page}>
        {() =>
          summary ? (
            <Details summary={summary} isWebhook={isWebhook} />
          ) : (
            <Card>
              <Empty>This group does not read this queue. Check both names. A group appears with its first pop.</Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function Details({ summary, isWebhook }: { summary: GroupSummary; isWebhook: boolean }) {
  const { name: group, queue } = summary;
  const expiring = useExpiring(summary);
  const looping = summary.state !== "halted" && Boolean(expiring.data?.partitions.length);
  // A limit alone lists a group, which then has no backlog, whatever the queue holds.
  const unstarted = summary.limits && summary.state === "caught_up" && summary.partitions === 0 && !summary.lastPollAt;
  const { text, tone } = unstarted ? { text: "Not started", tone: "info" } : states[looping ? "expiring" : summary.state];
  return (
    <>
      <section class={`notice ${tone}`} aria-label="Summary">
        <strong>{text}.</strong>{" "}
        {looping && "The group gets the same messages again and again, because the lease keeps expiring. "}
        {unstarted ? "Its backlog is counted from its first pop." : explain(summary, isWebhook)}
      </section>
      {isWebhook && (
        <Notice tone="info">
          Queen delivers this group's messages to an HTTP endpoint, and clients cannot pop them.{" "}
          <a href={links.webhook(queue, group)}>Open its webhook</a>
        </Notice>
      )}
      {summary.limits && (
        <Notice tone="info">
          Deliveries are limited to {describeLimits(summary.limits)}. More consumers cannot exceed that.
        </Notice>
      )}
      <Figures summary={summary} />
      {(expiring.data ?? expiring.error) && (
        <Loaded query={expiring}>{(page) => <ExpiringPartitions queue={queue} page={page} />}</Loaded>
      )}
      {summary.partitionsHalted + summary.partitionsWaiting > 0 && <FailingPartitions summary={summary} />}
      {!summary.sqs && !isWebhook && <Workers group={group} queue={queue} />}
      <Cursors group={group} queue={queue} />
    </>
  );
}

function explain(group: GroupSummary, isWebhook: boolean): string {
  const oldest = `The oldest pending message is ${duration(group.lagSeconds)} old.`;
  switch (group.state) {
    case "halted": {
      const alsoPaused = group.paused ? " The whole group is also paused." : "";
      return `In ${counted(group.partitionsHalted, "partition")}, a failed message and the ordered ones behind it wait until you retry or skip it.${alsoPaused}`;
    }
    case "paused":
      return "The group receives nothing from this queue until the pause ends.";
    case "lagging":
    case "pending":
      if (group.sqs) return explainSqs(group, group.sqs);
      return [
        oldest,
        group.partitionsWaiting > 0 &&
          `A message waits for its retry in ${counted(group.partitionsWaiting, "partition")}. After a repair, press “Retry all”.`,
        group.partitionsPaused > 0 && `A pause holds up ${counted(group.partitionsPaused, "partition")}.`,
        group.partitionsLeased > 0
          ? `Consumers are working on ${counted(group.partitionsLeased, "partition")}.`
          : "No consumer holds a lease at this moment.",
        group.consumers === "none" && !isWebhook && "None is polling, so check that the consumers are running.",
      ]
        .filter(Boolean)
        .join(" ");
    case "caught_up":
      return "No message of the queue is pending for the group.";
  }
}

function explainSqs({ lagSeconds, partitionsPaused }: GroupSummary, sqs: NonNullable<GroupSummary["sqs"]>): string {
  return [
    `SQS consumers have ${counted(sqs.visible, "visible message")}, ${count(sqs.inFlight)} in flight and ${count(sqs.delayed)} delayed.`,
    sqs.visible > 0 && `One has been visible for ${duration(lagSeconds)}.`,
    partitionsPaused > 0 && `A pause holds up ${counted(partitionsPaused, "partition")}.`,
    sqs.isDeadLetterQueue && "This is a dead-letter queue, which needs no consumer.",
  ]
    .filter(Boolean)
    .join(" ");
}

function Figures({ summary }: { summary: GroupSummary }) {
  return (
    <Stats>
      <Stat label="Behind by" note="oldest message, now" tone={summary.state === "lagging" ? "warn" : undefined}>
        {summary.pending > 0 ? duration(summary.lagSeconds) : "–"}
      </Stat>
      <Stat label="Partitions behind" note={`of ${count(summary.partitions)}, now`}>
        {count(summary.partitionsPending)}
      </Stat>
      <Stat label="Pending messages" note={summary.conflation ? "now; it gets only the newest of each partition" : "now"}>
        {count(summary.pending)}
      </Stat>
      <Stat label="Partitions in progress" note="leased now">
        {count(summary.partitionsLeased)}
      </Stat>
      {summary.limits?.maxRunning && (
        <Stat label="Running messages" note={`of at most ${count(summary.limits.maxRunning)}, now`}>
          {count(summary.running ?? 0)}
        </Stat>
      )}
      <ConsumersStat group={summary} />
    </Stats>
  );
}
