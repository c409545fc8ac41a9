import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, links, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { count, groupName } from "../../ui/format";
import { HeaderBlock } from "../../ui/Headers";
import { Json, JsonPreview } from "../../ui/Json";
import { GroupLink, PartitionLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Facts, Notice } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { OriginalLink } from "../messages/ReplayOf";
import { UnknownQueue } from "../queues/UnknownQueue";
import { DeleteOne, RedriveOne } from "./actions";
import "./dead-letters.css";
import { origin } from "./origin";
import { isFiltered, type Filter } from "./selection";

export function List({ queue, filter }: { queue: string; filter: Filter }) {
  const { after } = useRoute().params;
  const page = useQuery(
    () => api.get("/api/v1/dlq", { query: { queue, ...filter, after, limit: 25 }, exact: true }),
    [queue, filter, after],
  );
  return (
    <Card title="Messages" note="The newest failure comes first. Select an error to see the whole message.">
      <Loaded query={page}>
        {({ messages, next }) => (
          <>
            <Table
              label="Dead letters"
              rows={messages}
              rowKey={(row) => row.id}
              columns={[
                { title: "Error and payload", cell: (row) => <Details deadLetter={row} /> },
                {
                  title: "Partition",
                  width: 10,
                  cell: (row) => <PartitionLink queue={row.queue} partition={row.partition} ordered={row.ordered} />,
                },
                {
                  title: "Group",
                  width: 8,
                  cell: (row) =>
                    row.offset === null ? (
                      groupName(row.consumerGroup)
                    ) : (
                      <GroupLink group={row.consumerGroup} queue={row.queue} />
                    ),
                },
                { title: "Failed", width: 11, cell: (row) => <Time at={row.failedAt} /> },
                {
                  title: "Actions",
                  width: 10.5,
                  cell: (row) => (
                    <div class="row">
                      {(row.offset !== null || origin(row).redrivable) && <RedriveOne deadLetter={row} />}
                      <DeleteOne deadLetter={row} />
                    </div>
                  ),
                },
              ]}
              empty={
                after ? <Empty>No dead letters are left on this page.</Empty> : <NoDeadLetters queue={queue} filter={filter} />
              }
            />
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Details({ deadLetter }: { deadLetter: Schema<"DeadLetter"> }) {
  const { id, offset, errorMessage, error, data } = deadLetter;
  const summary = (
    <>
      {deadLetter.replayOf && (
        <>
          <Badge tone="info">Replay</Badge>{" "}
        </>
      )}
      {errorMessage || "(no error text)"}
      <span class="dead-letter-preview muted">{error ? "The payload cannot be shown." : <JsonPreview value={data} />}</span>
    </>
  );
  return (
    <Fold id={id} summary={summary}>
      {offset === null && <p class="muted">{origin(deadLetter).explanation}</p>}
      <Facts
        of={{
          Error: errorMessage && <span class="dead-letter-error">{errorMessage}</span>,
          "Transaction id": deadLetter.transactionId,
          ...(deadLetter.replayOf && { "Replay of": <OriginalLink original={deadLetter.replayOf} /> }),
          Offset: offset === null ? null : <a href={links.message(deadLetter, offset)}>{offset}</a>,
          Retries: count(deadLetter.retryCount),
        }}
      />
      {error ? <Notice tone="warn">{error}</Notice> : <Json value={data} />}
      <HeaderBlock headers={deadLetter.headers} />
    </Fold>
  );
}

export function NoDeadLetters({ queue, filter }: { queue?: string; filter: Filter }) {
  if (isFiltered(filter)) {
    return (
      <Empty>
        No dead letter matches the filters. <a href={href("dead-letters", { queue })}>Clear the filters</a>
      </Empty>
    );
  }
  return (
    <>
      {queue && <UnknownQueue queue={queue} />}
      <Empty>
        There are no dead letters. A message becomes one when its retries run out, or when a consumer or “Skip” gives it up.
      </Empty>
    </>
  );
}
