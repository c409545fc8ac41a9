import { api, ApiError } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Action } from "../../ui/Action";
import { Empty } from "../../ui/Empty";
import { count, counted } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { PushAction } from "../messages/PushAction";
import "./partition.css";
import { Positions } from "./Positions";
import { Summary } from "./Summary";
import { Timeline } from "./Timeline";

interface Props {
  queue: string;
  partition: string;
}

export function Partition() {
  const { queue, partition } = useRoute().params;
  if (queue && partition) return <OnePartition queue={queue} partition={partition} />;
  return (
    <Page title="Partition">
      <p>
        The address needs a queue and a partition. <a href={href("search", { queue, name: partition })}>Find a partition</a>.
      </p>
    </Page>
  );
}

function OnePartition({ queue, partition }: Props) {
  const path = { queue, partition };
  const detail = useQuery(() => api.get("/api/v1/resources/queues/{queue}/partitions/{partition}", { path }), [path], 5);
  const missing = detail.error instanceof ApiError && detail.error.status === 404;
  const data = missing ? undefined : detail.data;
  return (
    <Page
      title={partition}
      above={<a href={href("search", { queue })}>Partitions</a>}
      note={
        <>
          Partition of the queue <QueueLink queue={queue} /> ·{" "}
          <a href={href("dead-letters", path)}>Dead letters{data && ` (${count(data.deadLetters)})`}</a> ·{" "}
          <a href={href("traces", { name: partition })}>Traces with this name</a> ·{" "}
          <a href={href("find", { text: partition })}>Other matches for this key</a>
        </>
      }
      actions={
        data && (
          <>
            <PushAction {...path} />
            <Erase {...path} />
          </>
        )
      }
    >
      {missing ? (
        <Card>
          <Empty>
            There is no such partition, or no such queue. Letter case matters, and empty partitions are removed after a while. The
            first push to a key creates its partition.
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

function Erase({ queue, partition }: Props) {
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
            Deletes <strong>{await purge(true)}</strong> for all groups, whether they were processed or not. Delayed and other
            staged messages are included. This cannot be undone.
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
