import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, links, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { instant } from "../../ui/format";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { pushCommand } from "../groups/commands";
import { PayloadLine, PayloadSwitch } from "./Payload";
import { SearchProgress } from "./SearchProgress";
import { StatusBadge, statuses, statusNames } from "./status";

export function Messages() {
  const { params } = useRoute();
  const { queue, partition, contains, from, to, after, payloads } = params;
  const status = statusNames.find((name) => name === params.status);
  const query = { queue, partition, contains, status, from: instant(from), to: instant(to), after, limit: 50 };
  const page = useQuery(() => api.get("/api/v1/messages", { query, exact: true }), [query]);
  const range = `from ${from ?? "an hour ago"} to ${to ?? "now"}`;
  const wider = !from && (
    <>
      <a href={hrefWith({ from: "30d ago", after: "" })}>Look at the last 30 days</a>.{" "}
    </>
  );
  return (
    <Page
      title="Messages"
      note={`Pushed ${range}, newest first. Looking at a message does not consume it.`}
      actions={<PayloadSwitch />}
    >
      <Filters
        filters={[
          { name: "contains", label: "Payload contains" },
          { name: "queue", label: "Queue", placeholder: "All queues" },
          { name: "partition", label: "Partition", placeholder: "All partitions" },
          {
            name: "status",
            label: "Status",
            options: [["", "Any"], ...statusNames.map((name): [string, string] => [name, statuses[name].text])],
          },
          { name: "from", label: "From", placeholder: "1h ago" },
          { name: "to", label: "To", placeholder: "now, or a date" },
        ]}
      />
      <Card>
        <Loaded query={page}>
          {({ messages, search, next }) => (
            <>
              {search && <SearchProgress search={search} found={messages.length} next={next && hrefWith({ after: next })} />}
              <Table
                label="Messages"
                rows={messages}
                rowKey={({ partitionId, offset }) => `${partitionId} ${offset}`}
                empty={
                  !next && (
                    <Empty command={search ? undefined : pushCommand(queue, partition)}>
                      No {after && "more "}messages {range} match. {wider}
                      This list omits messages older than their queue's dedup window, but the{" "}
                      <a
                        href={queue && partition ? links.partition(queue, partition) : href("search", { queue, name: partition })}
                      >
                        timeline of a partition
                      </a>{" "}
                      has all that are stored.{!search && " To push a message:"}
                    </Empty>
                  )
                }
                columns={[
                  {
                    title: "Pushed",
                    width: 11,
                    cell: (row) => (
                      <a href={href("message", { queue: row.queue, partition: row.partition, offset: row.offset, payloads })}>
                        <Time at={row.createdAt} />
                      </a>
                    ),
                  },
                  { title: "Queue", width: 11.5, cell: (row) => <QueueLink queue={row.queue} /> },
                  { title: "Partition", width: 10, cell: (row) => <PartitionLink queue={row.queue} partition={row.partition} /> },
                  { title: "Status", width: 7.5, cell: (row) => <StatusBadge status={row.status} /> },
                  { title: "Payload", cell: (row) => <PayloadLine message={row} /> },
                ]}
              />
              <Pager next={search ? undefined : next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
