// The messages of a partition, newest first, with a marker where each group stands.

import { Fragment } from "preact";
import { api, type Schema } from "../../api/client";
import { reloadAll } from "../../app/clock";
import { useQuery } from "../../app/query";
import { go, hrefWith, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { counted, groupName } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice } from "../../ui/Page";
import { pushCommand } from "../groups/commands";
import { states, type Cursor } from "../groups/state";
import { PayloadSwitch } from "../messages/Payload";
import { SearchProgress } from "../messages/SearchProgress";
import { offsetParam, timelineAt } from "./address";
import { Entry } from "./Entry";
import type { Detail } from "./Summary";

type MessagePage = Schema<"PartitionMessagePage">;

export function Timeline({ detail }: { detail: Detail }) {
  const { queue, name: partition } = detail;
  const { params } = useRoute();
  const query = { queue, partition, start: offsetParam(params.start), contains: params.contains, limit: 25 };
  const page = useQuery(() => api.get("/api/v1/partitions/messages", { query, exact: true }), [query]);
  return (
    <Card
      title="Timeline"
      note={`${counted(detail.messages, "stored message")}, newest first.`}
      actions={
        <>
          <PayloadSearch />
          <PayloadSwitch />
        </>
      }
    >
      <Loaded query={page}>
        {(data) => {
          const older = data.nextStart === null ? undefined : hrefWith({ start: data.nextStart, offset: "" });
          const paged = query.start !== undefined && query.start < data.lastOffset;
          return (
            <>
              {!paged && detail.lastOffset > data.lastOffset && (
                <Notice tone="info">
                  {counted(detail.lastOffset - data.lastOffset, "new message")} arrived.{" "}
                  <button class="small" onClick={() => (params.start ? go(hrefWith({ start: "" })) : reloadAll())}>
                    Show
                  </button>
                </Notice>
              )}
              {data.search && <SearchProgress search={data.search} found={data.messages.length} next={older} />}
              {data.messages.length > 0 && <Entries page={data} detail={detail} />}
              {data.messages.length === 0 && !data.search && <NoMessages page={data} />}
              {(paged || older) && (
                <div class="row pager">
                  {paged && (
                    <a class="button" href={hrefWith({ start: "", offset: "" })}>
                      Newest messages
                    </a>
                  )}
                  {older && !data.search && (
                    <a class="button" href={older}>
                      Older messages
                    </a>
                  )}
                </div>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

function PayloadSearch() {
  const { contains = "" } = useRoute().params;
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        go(hrefWith({ contains: event.currentTarget.querySelector("input")?.value.trim(), start: "", offset: "" }));
      }}
    >
      <input
        key={contains}
        type="search"
        aria-label="Search the payloads"
        placeholder="Search the payloads"
        defaultValue={contains}
      />
    </form>
  );
}

function NoMessages({ page }: { page: MessagePage }) {
  if (page.firstOffset !== null)
    return <Empty>The oldest stored message is #{page.firstOffset}. Earlier ones were deleted.</Empty>;
  return (
    <Empty command={pushCommand(page.queue, page.partition)}>
      {page.lastOffset < 0 ? "Nothing was pushed to this key yet." : "All its messages were erased, or deleted by retention."} To
      push one:
    </Empty>
  );
}

function Entries({ page, detail }: { page: MessagePage; detail: Detail }) {
  const { queue, partition, messages } = page;
  // A message fails after it was pushed, so earlier dead letters belong to other pages.
  const query = { queue, partition, from: messages.at(-1)?.createdAt, limit: 100 };
  const deadLetters = useQuery(
    async () => (detail.deadLetters > 0 ? (await api.get("/api/v1/dlq", { query, exact: true })).messages : []),
    [query, detail.deadLetters],
  );
  // The matches of a search are not neighbors, so they get neither markers nor gaps.
  const groups = page.search ? [] : detail.groups;
  const newest = messages[0]?.offset ?? 0;
  const oldest = messages.at(-1)?.offset ?? 0;
  const markers = (here: (nextOffset: number) => boolean, elsewhere?: string) =>
    groups
      .filter(({ nextOffset }) => here(nextOffset))
      .map((cursor) => <Marker key={cursor.consumerGroup} cursor={cursor} queue={queue} elsewhere={elsewhere} />);
  return (
    <>
      {deadLetters.error && <Notice tone="bad">Loading the dead letters failed. {deadLetters.error.message}</Notice>}
      <ol class="timeline" aria-label="Messages">
        {markers((next) => next > newest + 1, "further ahead")}
        {markers((next) => next === newest + 1)}
        {messages.map((message, i) => {
          const previous = messages[i + 1];
          return (
            <Fragment key={message.offset}>
              <Entry
                message={message}
                previous={page.search ? undefined : previous}
                groups={detail.groups}
                deadLetters={deadLetters.data?.filter(
                  (dead) => dead.partitionId === page.partitionId && dead.offset === message.offset,
                )}
              />
              {markers((next) => next <= message.offset && next > (previous?.offset ?? oldest - 1))}
            </Fragment>
          );
        })}
        {markers((next) => next < oldest, "further back")}
      </ol>
      {page.nextStart === null && !page.search && oldest > 0 && (
        <p class="muted small">The messages before #{oldest} were erased, or deleted by retention.</p>
      )}
    </>
  );
}

function Marker({ cursor, queue, elsewhere }: { cursor: Cursor; queue: string; elsewhere?: string }) {
  const { payloads } = useRoute().params;
  const { text, tone } = states[cursor.state];
  return (
    <li class={`timeline-marker ${tone}`}>
      <span>
        <strong>{groupName(cursor.consumerGroup)}</strong> is{" "}
        {elsewhere ? <a href={timelineAt(queue, cursor.partition, cursor.nextOffset, payloads)}>{elsewhere}</a> : "here"} ·{" "}
        {text.toLowerCase()}
        {cursor.pending > 0 && !elsewhere && ` · ${counted(cursor.pending, "message")} to go ↑`}
      </span>
    </li>
  );
}
