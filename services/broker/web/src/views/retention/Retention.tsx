import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, useRoute } from "../../app/router";
import { useAllowed } from "../../app/session";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count, counted, duration } from "../../ui/format";
import { GroupLink, PartitionLink, QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page } from "../../ui/Page";
import { Pager, Table, type Column } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { optionsLink } from "../queues/detail";
import { NoQueues, size } from "../queues/QueueTable";
import { Deleted } from "./Deleted";
import { activeRules, rules } from "./rules";

type Row = Schema<"QueueRetention">;

export function Retention() {
  const { queue, name, after } = useRoute().params;
  const query = { queue, name, after, limit: 25 };
  const page = useQuery(() => api.get("/api/v1/resources/retention", { query }), [query], queue ? 5 : 15);
  const noMatch = (
    <Empty>
      No queue matches. <a href={href("retention")}>Show all queues</a>
    </Empty>
  );
  return (
    <Page
      title={queue ? `Retention of ${queue}` : "Retention"}
      above={
        queue && (
          <>
            <a href={href("retention")}>All queues</a> / <QueueLink queue={queue} />
          </>
        )
      }
      note="A queue keeps every message, even a consumed one, until a rule deletes it."
    >
      <Deleted key={queue} queue={queue} />
      {page.data && <HeldBack queues={page.data.queues} />}
      <Card title="Rules" note="The age at which each rule deletes a message. Sizes are measured every ten minutes by default.">
        {!queue && <Filters filters={[{ name: "name", label: "Name contains" }]} />}
        <Loaded query={page}>
          {({ queues, next }) => (
            <>
              <Table
                label="Rules"
                columns={ruleColumns}
                rows={queues}
                rowKey={(row) => row.queue}
                empty={queue || name || after ? noMatch : <NoQueues />}
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

const ruleColumns: Column<Row>[] = [
  { title: "Queue", cell: ({ queue }) => <a href={hrefWith({ queue, name: "", after: "" })}>{queue}</a> },
  ...rules.map(({ label, option }): Column<Row> => ({
    title: label,
    width: 8.25,
    number: true,
    cell: (row) => {
      if (row[option] === 0) return <span class="muted">off</span>;
      const active = activeRules(row).some((rule) => rule.option === option);
      return active ? duration(row[option]) : <Badge tone="warn">{duration(row[option])}, but off</Badge>;
    },
  })),
  { title: "Stored", width: 7, number: true, cell: ({ messages }) => count(messages) },
  { title: "Size", width: 6, number: true, cell: ({ retainedBytes, messages }) => size(retainedBytes, messages) },
  { title: "Oldest", width: 9, number: true, cell: ({ oldestMessageAt }) => <Time at={oldestMessageAt} relative /> },
  { title: "Options", width: 5.5, number: true, cell: ({ queue }) => <OptionsLink queue={queue} /> },
];

function OptionsLink({ queue }: { queue: string }) {
  const text = useAllowed("read-write") ? "Change" : "Show";
  return (
    <a href={optionsLink(queue, "retention")} aria-label={`${text} the rules of ${queue}`}>
      {text}
    </a>
  );
}

const heldColumns: Column<Row["keptFor"][number] & { queue: string }>[] = [
  {
    title: "Kept for group",
    cell: ({ consumerGroup, queue }) =>
      consumerGroup === null ? "No group reads them" : <GroupLink group={consumerGroup} queue={queue} />,
  },
  { title: "Queue", cell: ({ queue }) => <QueueLink queue={queue} /> },
  {
    title: "Oldest in partition",
    cell: ({ queue, oldestPartition }) => <PartitionLink queue={queue} partition={oldestPartition} />,
  },
  { title: "Overdue by", width: 8, number: true, cell: ({ overdueSeconds }) => duration(overdueSeconds) },
  { title: "Messages", width: 8, number: true, cell: ({ messages }) => count(messages) },
  { title: "Partitions", width: 7, number: true, cell: ({ partitions }) => count(partitions) },
];

const listedGroups = 25;

function HeldBack({ queues }: { queues: Row[] }) {
  const held = queues
    .flatMap(({ queue, keptFor }) => keptFor.map((entry) => ({ ...entry, queue })))
    .toSorted((a, b) => b.overdueSeconds - a.overdueSeconds);
  if (queues.length === 0) return null;
  return (
    <Card
      title="Held back"
      note={
        held.length > 0 &&
        "These messages are old enough to be deleted once they are consumed. Start the consumers of the group. If it will never read this queue again, open it and delete it from this queue."
      }
    >
      <Table
        label="Held back"
        columns={heldColumns}
        rows={held.slice(0, listedGroups)}
        rowKey={({ queue, consumerGroup }) => JSON.stringify([queue, consumerGroup])}
        empty={<p class="muted">No group delays a deletion in the {queues.length === 1 ? "queue" : "queues"} below.</p>}
      />
      {held.length > listedGroups && <p class="muted small">{counted(held.length - listedGroups, "more group")} not shown.</p>}
      {queues.some(({ truncated }) => truncated) && (
        <p class="muted small">Only the oldest partitions were examined, so the real counts can be higher.</p>
      )}
    </Card>
  );
}
