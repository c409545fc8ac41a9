import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Action } from "../../ui/Action";
import { curl, Empty } from "../../ui/Empty";
import { bytes, count, counted } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";

const example = { name: "example", source_queue: "example", sink_queue: "example-totals", config_hash: "v1" };

export function Streams() {
  const { after } = useRoute().params;
  const load = () => api.get("/streams/v1/queries", { query: { after, limit: 50 } });
  const page = useQuery(load, [after], 60);
  return (
    <Page title="Streams" note="A stream query reads its source queue as a group, keeps state, and pushes results to its sink.">
      <Card>
        <Loaded query={page}>
          {({ queries, next }) => (
            <>
              <Table
                label="Stream queries"
                rows={queries}
                rowKey={(row) => row.query_id}
                columns={[
                  {
                    title: "Query",
                    wrap: true,
                    cell: (row) => (
                      <>
                        {row.name} {row.clearing && <Badge tone="warn">State partly deleted</Badge>}
                      </>
                    ),
                  },
                  { title: "Source", cell: (row) => <QueueLink queue={row.source_queue} /> },
                  { title: "Sink", cell: (row) => (row.sink_queue ? <QueueLink queue={row.sink_queue} /> : "–") },
                  // A query does not store the name of its group.
                  {
                    title: "Progress",
                    width: 6,
                    cell: (row) => <a href={href("groups", { queue: row.source_queue })}>Groups</a>,
                  },
                  { title: "State rows", width: 6.5, number: true, cell: (row) => count(row.state_rows) },
                  { title: "State size", width: 6.5, number: true, cell: (row) => bytes(row.state_bytes) },
                  { title: "Last registered", width: 9.5, number: true, cell: (row) => <Time at={row.updated_at} relative /> },
                  { title: "Actions", width: 5.5, cell: (row) => <Delete name={row.name} load={load} /> },
                ]}
                empty={
                  <Empty command={curl("/streams/v1/queries", example)}>No stream query is registered. This registers one:</Empty>
                }
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Delete({ name, load }: { name: string; load: () => Promise<Schema<"StreamQueries">> }) {
  return (
    <Action
      label="Delete"
      small
      title="Delete a stream query"
      access="admin"
      destructive
      describe={async () => {
        const query = (await load()).queries.find((one) => one.name === name);
        if (!query) throw new Error("The query is not on this page any more.");
        return (
          <>
            <p>
              This deletes the query {name} and its <strong>{counted(query.state_rows, "state row")}</strong> (
              {bytes(query.state_bytes)}) for good. Its runners fail until they register it again, and then start without state.
            </p>
            <p>
              No message is deleted. Its queues stay, and so does its group, which can hold back retention in {query.source_queue}
              .
            </p>
          </>
        );
      }}
      run={async () => {
        const { deleted } = await api.delete("/streams/v1/queries/{name}", { path: { name } });
        return deleted ? "The query and its state are deleted." : "The query had already been deleted.";
      }}
    />
  );
}
