import { api, ApiError } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, links, useRoute, type Log } from "../../app/router";
import { Action } from "../../ui/Action";
import { Empty } from "../../ui/Empty";
import { count, counted } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice, Page } from "../../ui/Page";
import { PushAction } from "../messages/PushAction";
import { orderedParam } from "./address";
import "./partition.css";
import { PartitionState } from "./PartitionTable";
import { Positions } from "./Positions";
import { Summary } from "./Summary";
import { Timeline } from "./Timeline";

export function Partition() {
  const { queue, partition, ordered } = useRoute().params;
  if (queue && partition) return <OnePartition queue={queue} partition={partition} ordered={orderedParam(ordered)} />;
  return (
    <Page title="Partition">
      <p>
        The address needs a queue and a partition. <a href={href("search", { queue, name: partition })}>Find a partition</a>.
      </p>
    </Page>
  );
}

function OnePartition({ queue, partition, ordered }: Log) {
  const path = { queue, partition };
  const detail = useQuery(
    () => api.get("/api/v1/resources/queues/{queue}/partitions/{partition}", { path, query: { ordered } }),
    [path, ordered],
    5,
  );
  const missing = detail.error instanceof ApiError && detail.error.status === 404;
  const data = missing ? undefined : detail.data;
  return (
    <Page
      title={partition}
      above={<a href={href("search", { queue })}>Partitions</a>}
      note={
        <>
          {data?.ordered === false ? "Unordered messages of a partition" : "Partition"} of the queue <QueueLink queue={queue} /> ·{" "}
          <a href={href("dead-letters", path)}>Dead letters{data && ` (${count(data.deadLetters)})`}</a> ·{" "}
          <a href={href("traces", { name: partition })}>Traces with this name</a> ·{" "}
          <a href={href("find", { text: partition })}>Other matches for this key</a>
        </>
      }
      actions={
        data && (
          <>
            <PushAction {...path} ordered={data.ordered} />
            <Erase {...path} />
          </>
        )
      }
    >
      {(data ?? missing) && <OtherLog {...path} ordered={data ? data.ordered : ordered} />}
      {missing ? (
        <Card>
          <Empty>
            There is no such partition{ordered === false && " with unordered messages"}, or no such queue. Letter case matters,
            and empty partitions are removed after a while. The first push to a key creates its partition.
          </Empty>
        </Card>
      ) : (
        <Loaded query={detail}>
          {(loaded) => (
            <>
              <Summary detail={loaded} />
              <Positions detail={loaded} />
              <Timeline detail={loaded} />
            </>
          )}
        </Loaded>
      )}
    </Page>
  );
}

/** Links to the messages of the other kind, if the partition has any. */
function OtherLog({ queue, partition, ordered }: Log) {
  // Both logs come before every longer name.
  const query = { queue, name: partition, limit: 2 };
  const page = useQuery(() => api.get("/api/v1/resources/partitions", { query }), [query], 15);
  const other = page.data?.partitions.find((row) => row.name === partition && row.ordered !== ordered);
  if (!other) return null;
  const kind = other.ordered === false ? "unordered" : "ordered";
  return (
    <Notice tone="info">
      This partition also has <a href={links.partition({ ...other, partition })}>{counted(other.messages, `${kind} message`)}</a>.{" "}
      <PartitionState partition={other} />
    </Notice>
  );
}

function Erase({ queue, partition }: Log) {
  const purge = async (dryRun: boolean) => {
    const { deleted } = await api.post("/api/v1/resources/queues/{queue}/purge", {
      path: { queue },
      body: { partition, deadLetters: true, traces: true, dryRun },
    });
    return `${counted(deleted.messages, "message")}, ${counted(deleted.deadLetters, "dead letter")} and ${counted(deleted.traces, "trace")}`;
  };
  return (
    <Action
      destructive
      label="Erase"
      title={`Erase ${partition} in ${queue}`}
      access="admin"
      describe={async () => (
        <>
          <p>
            Deletes <strong>{await purge(true)}</strong> for all groups, whether they were processed or not. Ordered, unordered,
            delayed and other staged messages are included. This cannot be undone.
          </p>
          <p class="muted">
            It does not delete timers, schedules, keys, stream state, messages in other queues or in a broker's spool, or backups.
            The name of the partition stays until empty partitions are cleaned up.
          </p>
        </>
      )}
      run={async () => `Erased ${await purge(false)}.`}
    />
  );
}
