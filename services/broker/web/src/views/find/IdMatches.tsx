// The messages and dead letters that have one transaction id.

import { api, type Schema } from "../../api/client";
import { href } from "../../app/router";
import { matchesPerRun, useSearch, type Search } from "../../app/search";
import { groupName } from "../../ui/format";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Card } from "../../ui/Page";
import { SearchProgress } from "../../ui/SearchProgress";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { endOfMillisecond } from "../dead-letters/selection";
import { messageKey, MessageTable } from "../messages/MessageTable";

type DeadLetter = Schema<"MessageSearchPage">["deadLetters"][number];
type Match = Schema<"ListedMessage"> | DeadLetter;

const isDeadLetter = (match: Match) => "failedAt" in match;

export function useIdSearch(transactionId: string): Search<Match> {
  return useSearch<Match>(
    async (after) => {
      const page = await api.get("/api/v1/messages/search", {
        query: { transactionId, after, limit: matchesPerRun },
        exact: true,
      });
      return { ...page, rows: [...page.messages, ...page.deadLetters] };
    },
    (match) => (isDeadLetter(match) ? match.id : messageKey(match)),
    [transactionId],
  );
}

export function IdMatches({ search }: { search: Search<Match> }) {
  const messages = search.rows.flatMap((match) => (isDeadLetter(match) ? [] : [match]));
  const deadLetters = search.rows.filter(isDeadLetter);
  return (
    <>
      <Card title="Messages with this transaction id" note="The whole id must match. Letter case matters, except in a UUID.">
        <SearchProgress search={{ ...search, rows: messages }} noun="message" />
        <MessageTable messages={messages} empty={null} />
      </Card>
      {deadLetters.length > 0 && <DeadLetters rows={deadLetters} />}
    </>
  );
}

function DeadLetters({ rows }: { rows: DeadLetter[] }) {
  return (
    <Card
      title="Dead letters with this transaction id"
      note="A dead letter records a failure in one group, and can remain after its message is deleted."
    >
      <Table
        label="Dead letters"
        rows={rows}
        rowKey={({ id }) => id}
        empty={null}
        columns={[
          {
            title: "Dead-lettered",
            width: 11,
            cell: ({ id, queue, partition, consumerGroup, failedAt }) => (
              // Ending the list at this failure puts it on the first page.
              <a href={href("dead-letters", { queue, partition, consumerGroup, to: endOfMillisecond(failedAt), open: id })}>
                <Time at={failedAt} />
              </a>
            ),
          },
          { title: "Queue", width: 11.5, cell: (row) => <QueueLink queue={row.queue} /> },
          {
            title: "Partition",
            width: 10,
            cell: (row) => <PartitionLink queue={row.queue} partition={row.partition} ordered={row.ordered} />,
          },
          { title: "Group", width: 9, cell: (row) => groupName(row.consumerGroup) },
          { title: "Error", cell: (row) => row.errorMessage || "(no error text)" },
        ]}
      />
    </Card>
  );
}
