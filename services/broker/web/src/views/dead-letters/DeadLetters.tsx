import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, links, useRoute } from "../../app/router";
import { Filters } from "../../ui/Form";
import { count, counted } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { DeleteMatches, RedriveMatches } from "./actions";
import { Causes, CauseText } from "./Causes";
import { List, NoDeadLetters } from "./List";
import { filterFields, filterOf, isFiltered, type Filter } from "./selection";

export function DeadLetters() {
  const { params } = useRoute();
  const filter = filterOf(params);
  return params.queue ? <OfQueue queue={params.queue} filter={filter} /> : <OfAllQueues filter={filter} />;
}

function OfAllQueues({ filter }: { filter: Filter }) {
  const summary = useQuery(() => api.get("/api/v1/dlq/summary", { query: filter }), [filter]);
  return (
    <Page title="Dead letters" note="Messages that a group gave up. Open a queue to see why, and to redrive them.">
      <Filters filters={[{ name: "queue", label: "Queue", placeholder: "Exact name" }, ...filterFields]} />
      <Loaded query={summary}>{(data) => <Queues summary={data} filter={filter} />}</Loaded>
    </Page>
  );
}

function Queues({ summary, filter }: { summary: Schema<"DeadLetterSummary">; filter: Filter }) {
  const { total, queueCount, queues, causes } = summary;
  const mainCause = (queue: string) => {
    const cause = causes.find((one) => one.queue === queue);
    return cause ? <CauseText text={cause.text} /> : "–";
  };
  return (
    <Card
      title={total > 0 ? `${counted(total, "dead letter")} in ${counted(queueCount, "queue")}` : undefined}
      note={queues.length < queueCount && `These ${queues.length} queues have the most. Enter a name to see another.`}
    >
      <Table
        label="Queues with dead letters"
        rows={queues}
        rowKey={(row) => row.queue}
        columns={[
          { title: "Queue", width: 15, cell: ({ queue }) => <a href={hrefWith({ queue })}>{queue}</a> },
          { title: "Dead letters", width: 7, number: true, cell: (row) => count(row.count) },
          { title: "Most frequent cause", cell: (row) => mainCause(row.queue) },
          { title: "First", width: 9.5, cell: (row) => <Time at={row.oldest} relative /> },
          { title: "Last", width: 9.5, cell: (row) => <Time at={row.newest} relative /> },
        ]}
        empty={<NoDeadLetters filter={filter} />}
      />
    </Card>
  );
}

function OfQueue({ queue, filter }: { queue: string; filter: Filter }) {
  const summary = useQuery(() => api.get("/api/v1/dlq/summary", { query: { queue, ...filter, limit: 25 } }), [queue, filter]);
  // The buttons must not act on a filter whose matches are not on the screen yet.
  const shown = summary.outdated ? undefined : summary.data?.queues[0];
  const selection = shown && { queue, filter, newest: shown.newest };
  const scope = isFiltered(filter) ? "matches" : "all";
  return (
    <Page
      title={`Dead letters of ${queue}`}
      above={<a href={href("dead-letters")}>Dead letters</a>}
      actions={
        <>
          <a class="button" href={links.queue(queue)}>
            Open the queue
          </a>
          {selection && <RedriveMatches label={`Redrive ${scope}`} selection={selection} />}
          {selection && <DeleteMatches label={`Delete ${scope}`} selection={selection} />}
        </>
      }
    >
      <Filters filters={filterFields} />
      <Loaded query={summary}>
        {(data) => data.total > 0 && <Causes summary={data} filter={filter} outdated={summary.outdated} />}
      </Loaded>
      <List queue={queue} filter={filter} />
    </Page>
  );
}
