import { useEffect } from "preact/hooks";
import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, links, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count, duration } from "../../ui/format";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { pushCommand } from "../groups/commands";
import { StateBadge } from "../groups/state";

export function Search() {
  const { name, queue } = useRoute().params;
  return (
    <Page title="Partitions" note="A partition holds the messages of one key, such as a customer or an order, in order.">
      <Filters
        filters={[
          { name: "name", label: "Key starts with", placeholder: "customer-7" },
          { name: "queue", label: "Queue", placeholder: "All queues" },
        ]}
      />
      {name || queue ? <Matches /> : <QueuesToBrowse />}
    </Page>
  );
}

function Matches() {
  const { name, queue, after, open } = useRoute().params;
  const query = { name, queue, after, limit: 50 };
  const page = useQuery(() => api.get("/api/v1/resources/partitions", { query }), [query], 15);
  const found = page.outdated ? undefined : page.data?.partitions;
  useEffect(() => {
    if (!open || !found) return;
    const [only, another] = found.filter((partition) => partition.name === name);
    // Replacing the address keeps Back from returning here and leaving again.
    location.replace(only && !another ? links.partition(only.queue, only.name) : hrefWith({ open: "" }));
  }, [open, found, name]);

  return (
    <Card>
      <Loaded query={page}>
        {({ partitions, next }) => (
          <>
            <Table
              label="Partitions"
              rows={partitions}
              rowKey={({ id }) => id}
              empty={<NoMatch name={name} queue={queue} />}
              columns={[
                { title: "Partition", cell: (row) => <PartitionLink queue={row.queue} partition={row.name} /> },
                { title: "Queue", cell: (row) => <QueueLink queue={row.queue} /> },
                { title: "State", width: 8.5, cell: stateOf },
                { title: "Behind by", width: 8, number: true, cell: (row) => (row.pending > 0 ? duration(row.lagSeconds) : "–") },
                { title: "Pending", width: 6.5, number: true, cell: (row) => count(row.pending) },
                { title: "Dead letters", width: 7, number: true, cell: (row) => count(row.deadLetters) },
                { title: "Last push", width: 9.5, number: true, cell: (row) => <Time at={row.lastWriteAt} relative /> },
              ]}
            />
            {partitions.length > 0 && <p class="muted small">As of now, {name ? "exact matches first" : "by name"}.</p>}
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function stateOf({ haltedGroups, pausedGroups, waitingGroups, pending, messages }: Schema<"PartitionSummary">) {
  if (haltedGroups > 0) return <StateBadge state="halted" />;
  if (pausedGroups > 0) return <StateBadge state="paused" />;
  if (waitingGroups > 0) return <StateBadge state="waiting" />;
  if (messages === 0) return <Badge tone="neutral">Empty</Badge>;
  return <StateBadge state={pending > 0 ? "pending" : "caught_up"} />;
}

function NoMatch({ name, queue }: { name?: string; queue?: string }) {
  return (
    <Empty command={pushCommand(queue, name)}>
      {name ? (
        <>
          No key {queue && "in this queue "}starts with “{name}”. Letter case matters, and empty partitions are removed after a
          while. You can <a href={href("messages", { queue, contains: name })}>search the payloads</a> for it, or{" "}
          <a href={href("traces", { name })}>look for traces</a> with that name.
        </>
      ) : (
        "This queue has no partitions, or does not exist."
      )}{" "}
      The first push to a key creates its partition:
    </Empty>
  );
}

function QueuesToBrowse() {
  const page = useQuery(() => api.get("/api/v1/resources/queues", { query: { sort: "partitions", limit: 15 } }), []);
  return (
    <Card title="Or browse a queue" note="The queues with the most partitions, at the last count.">
      <Loaded query={page}>
        {({ queues }) => (
          <Table
            label="Queues"
            rows={queues}
            rowKey={({ id }) => id}
            empty={
              <Empty command={pushCommand()}>There are no queues yet. The first push creates a queue and a partition:</Empty>
            }
            columns={[
              { title: "Queue", cell: ({ name }) => <a href={href("search", { queue: name })}>{name}</a> },
              { title: "Partitions", width: 8, number: true, cell: ({ partitions }) => count(partitions) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
