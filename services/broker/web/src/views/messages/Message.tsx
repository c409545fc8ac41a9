import { api, ApiError, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, links, useRoute, type Log } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { groupName } from "../../ui/format";
import { HeaderList } from "../../ui/Headers";
import { Json } from "../../ui/Json";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Columns, Facts, Page } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { SeekToMessage } from "../groups/SeekAction";
import { offsetParam, orderedParam, timelineAt } from "../partition/address";
import { MessageTraces } from "./MessageTraces";
import { PayloadSwitch, usePayloadsHidden } from "./Payload";
import { PushAction } from "./PushAction";
import { Readers } from "./Readers";
import { OriginalLink } from "./ReplayOf";

export function Message() {
  const { params } = useRoute();
  const { queue, partition } = params;
  const offset = offsetParam(params.offset);
  if (queue && partition && offset !== undefined)
    return <OneMessage queue={queue} partition={partition} ordered={orderedParam(params.ordered)} offset={offset} />;
  return (
    <Page title="Message">
      <p>
        The address needs a queue, a partition and an offset, which is a whole number.{" "}
        <a href={href("messages", { queue, partition })}>Choose a message from the list</a>.
      </p>
    </Page>
  );
}

function OneMessage({ offset, ...asked }: Log & { offset: number }) {
  const { queue, partition } = asked;
  const { payloads } = useRoute().params;
  const message = useQuery(
    () => api.get("/api/v1/partitions/messages/{offset}", { path: { offset }, query: asked, exact: true }),
    [asked, offset],
  );
  const missing = message.error instanceof ApiError && message.error.status === 404;
  const data = missing ? undefined : message.data;
  // An address without `ordered` opens an unordered message if the partition has no others.
  const log = { queue, partition, ordered: data ? data.ordered : asked.ordered };
  return (
    <Page
      title={`Message #${offset}`}
      above={<a href={href("messages", { queue, payloads })}>Messages</a>}
      note={
        <>
          In the partition <PartitionLink {...log} /> of the queue <QueueLink queue={queue} /> ·{" "}
          <a href={timelineAt(log, offset, payloads)}>Show on the timeline</a>
        </>
      }
      actions={
        data && (
          <>
            <PushAction {...log} copyOf={data} />
            <SeekToMessage {...log} offset={offset} groups={data.consumerGroups.map(({ name }) => name)} />
          </>
        )
      }
    >
      {missing ? (
        <Card>
          <Empty>
            There is no such message. It may have been erased, or deleted by retention. See the{" "}
            <a href={links.partition(log)}>stored messages</a> and the{" "}
            <a href={href("dead-letters", { queue, partition })}>dead letters</a> of this partition.
          </Empty>
        </Card>
      ) : (
        <Loaded query={message}>{(loaded) => <Contents message={loaded} />}</Loaded>
      )}
    </Page>
  );
}

function Contents({ message }: { message: Schema<"MessageDetail"> }) {
  const hidden = usePayloadsHidden();
  return (
    <>
      <Card title="Payload" actions={<PayloadSwitch />}>
        {hidden ? <p class="muted">Hidden</p> : <Json value={message.payload} />}
      </Card>
      {message.headers && (
        <Card title="Headers">{hidden ? <p class="muted">Hidden</p> : <HeaderList headers={message.headers} />}</Card>
      )}
      <Columns>
        <Readers message={message} />
        <Card title="Details">
          <Facts
            of={{
              Pushed: (
                <>
                  <Time at={message.createdAt} />{" "}
                  <span class="muted">
                    (<Time at={message.createdAt} relative />)
                  </span>
                </>
              ),
              "Transaction id": <code>{message.transactionId}</code>,
              "Message id": <code>{message.id}</code>,
              ...(message.replayOf && { "Replay of": <OriginalLink original={message.replayOf} /> }),
              ...(message.onlyGroup && { "Only for the group": groupName(message.onlyGroup) }),
              "Trace id": message.traceId && <code>{message.traceId}</code>,
              Producer: message.producerSub,
              "Stored encrypted": message.isEncrypted ? "Yes" : "No",
            }}
          />
        </Card>
      </Columns>
      <MessageTraces message={message} />
    </>
  );
}
