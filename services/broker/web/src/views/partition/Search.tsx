import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { unquoted } from "../../ui/pasted";
import { SearchProgress } from "../../ui/SearchProgress";
import { Pager, Table } from "../../ui/Table";
import { NoQueues } from "../queues/QueueTable";
import { useKeySearch } from "./keySearch";
import { PartitionTable } from "./PartitionTable";

export function Search() {
  const { name, queue } = useRoute().params;
  return (
    <Page
      title="Partitions"
      note="A partition holds the messages of one key, such as a customer or an order. They are delivered in order, unless they were pushed as unordered."
    >
      <Filters
        filters={[
          { name: "name", label: "Key contains", placeholder: "customer-7" },
          { name: "queue", label: "Queue", placeholder: "All queues" },
        ]}
      />
      {name ? <Matches name={unquoted(name)} queue={queue} /> : queue ? <OfQueue queue={queue} /> : <QueuesToBrowse />}
    </Page>
  );
}

function Matches({ name, queue }: { name: string; queue?: string }) {
  const search = useKeySearch(name, queue);
  return (
    <Card>
      <SearchProgress search={search} noun="partition" />
      <PartitionTable partitions={search.rows} empty={search.state === "complete" && <NoMatch name={name} queue={queue} />} />
    </Card>
  );
}

function OfQueue({ queue }: { queue: string }) {
  const query = { queue, after: useRoute().params.after, limit: 50 };
  const page = useQuery(() => api.get("/api/v1/resources/partitions", { query }), [query], 15);
  return (
    <Card>
      <Loaded query={page}>
        {({ partitions, next }) => (
          <>
            <PartitionTable partitions={partitions} empty={<NoMatch queue={queue} />} />
            {partitions.length > 0 && <p class="muted small">As of now, by name.</p>}
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function NoMatch({ name, queue }: { name?: string; queue?: string }) {
  return (
    <Empty>
      {name ? (
        <>
          No key {queue && "in this queue "}contains “{name}”. Empty partitions are removed after a while. You can{" "}
          <a href={href("find", { text: name })}>try it as a transaction id</a>,{" "}
          <a href={href("messages", { queue, contains: name })}>search the payloads</a> for it, or{" "}
          <a href={href("traces", { name })}>look for traces</a> with that name.
        </>
      ) : (
        "This queue has no partitions, or does not exist."
      )}{" "}
      The first push to a key creates its partition.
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
            empty={<NoQueues />}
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
