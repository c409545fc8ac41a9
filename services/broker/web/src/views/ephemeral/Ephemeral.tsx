import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { useRoute } from "../../app/router";
import { Action } from "../../ui/Action";
import { curl, Empty } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { bytes, count, counted, duration, groupName, stillPolling } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Facts, Notice, Page } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";

type Queue = Schema<"EphemeralQueues">["queues"][number];

const shownGroups = 20;

const depthOf = (queue: string) => api.get("/api/v1/ephemeral/queues/{queue}/depth", { path: { queue } });

export function Ephemeral() {
  const { after } = useRoute().params;
  const page = useQuery(() => api.get("/api/v1/ephemeral/queues", { query: { after, limit: 50 } }), [after], 5);
  return (
    <Page title="Ephemeral queues" note="These queues are kept in a broker's memory. Their messages are lost when it stops.">
      <Loaded query={page}>
        {({ queues, count: total, partial, next }) => (
          <>
            {partial && <Notice tone="warn">A broker did not respond, so its queues are missing here.</Notice>}
            <Card
              title={total > 0 ? counted(total, "queue") : undefined}
              note="What each holds now, and how many messages it has dropped since it was loaded into memory."
            >
              <Table
                label="Ephemeral queues"
                rows={queues}
                rowKey={(row) => JSON.stringify([row.queue, row.owner])}
                columns={[
                  {
                    title: "Queue",
                    cell: (row) => (
                      <Fold id={row.queue} summary={row.queue}>
                        <Details queue={row} />
                      </Fold>
                    ),
                  },
                  { title: "Messages", width: 6, number: true, cell: (row) => count(row.depth) },
                  { title: "Size", width: 6, number: true, cell: (row) => bytes(row.bytes) },
                  { title: "Dropped: full", width: 7, number: true, cell: (row) => count(row.drops.bounds) },
                  { title: "Dropped: too old", width: 8.5, number: true, cell: (row) => count(row.drops.ttl) },
                  { title: "Dropped: failed", width: 8, number: true, cell: (row) => count(row.drops.retry) },
                  {
                    title: "Actions",
                    width: 9.5,
                    cell: ({ queue }) => (
                      <div class="row">
                        <Reset queue={queue} />
                        <Delete queue={queue} />
                      </div>
                    ),
                  },
                ]}
                empty={
                  <Empty command={curl("/api/v1/ephemeral/push", { queue: "example", messages: [{ payload: { x: 1, y: 2 } }] })}>
                    There is no ephemeral queue. The first push creates one:
                  </Empty>
                }
              />
              <Pager next={next} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Details({ queue: { queue, tier, owner, partitions, options } }: { queue: Queue }) {
  const depth = useQuery(() => depthOf(queue), [queue], 5);
  return (
    <>
      <Facts
        of={{
          Broker: owner,
          Created: tier === "declared" ? "By a declaration" : "By its first use",
          Partitions: count(partitions),
          Limits: `${counted(options.maxLength, "message")}, ${bytes(options.maxBytes)}`,
          "When full": options.policy === "dropOldest" ? "Drops the oldest" : "Rejects pushes",
          "Maximum age": options.ttlSeconds ? duration(options.ttlSeconds) : "None",
        }}
      />
      <Loaded query={depth}>
        {({ groups }) => (
          <div>
            {groups.slice(0, shownGroups).map(({ group, pending, skipped }) => (
              <p key={group}>
                Group <strong>{groupName(group)}</strong>: {count(pending)} pending, {count(skipped)} dropped before it received
                them
              </p>
            ))}
            {groups.length > shownGroups && <p>And {count(groups.length - shownGroups)} more.</p>}
            {groups.length === 0 && <p>No group reads this queue.</p>}
          </div>
        )}
      </Loaded>
    </>
  );
}

function Reset({ queue }: { queue: string }) {
  return (
    <Action
      label="Reset"
      small
      title="Reset an ephemeral queue"
      access="read-write"
      destructive
      describe={async () => (
        <p>
          This drops the <strong>{counted((await depthOf(queue)).pending, "message")}</strong> that {queue} holds now, and ends
          its leases. Its options and groups stay.
        </p>
      )}
      run={async () => `Dropped ${counted((await api.post("/api/v1/ephemeral/reset", { body: { queue } })).dropped, "message")}.`}
    />
  );
}

function Delete({ queue }: { queue: string }) {
  return (
    <Action
      label="Delete"
      small
      title="Delete an ephemeral queue"
      access="read-write"
      destructive
      describe={async () => {
        const { pending, groups } = await depthOf(queue);
        return (
          <p>
            This deletes {queue} with the <strong>{counted(pending, "message")}</strong> that it holds now, its{" "}
            {counted(groups.length, "group")} and its options. A client that still uses it creates it again, with default options.
          </p>
        );
      }}
      run={async () => {
        const { deleted, pollingGroups } = await api.delete("/api/v1/ephemeral/queue/{queue}", { path: { queue } });
        if (pollingGroups) return stillPolling(pollingGroups);
        return deleted ? "The queue is deleted." : "The queue had already been deleted.";
      }}
    />
  );
}
