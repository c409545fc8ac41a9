// One page of the timeline: messages, dead letters, and a marker where each group stands.

import { Fragment } from "preact";
import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, useRoute } from "../../app/router";
import { counted, groupName } from "../../ui/format";
import { Notice } from "../../ui/Page";
import { failuresOf } from "../groups/failures";
import { stateOf, states, type Cursor } from "../groups/state";
import { timelineAt } from "./address";
import { DeletedEntry, Entry } from "./Entry";
import type { Detail } from "./Summary";

const deletedShown = 10;

interface Props {
  messages: Schema<"ListedMessage">[];
  /** Where the messages lie in the partition. Absent for the matches of a search. */
  page?: Pick<Schema<"PartitionMessagePage">, "firstOffset" | "nextStart">;
  detail: Detail;
}

export function Entries({ messages, page, detail }: Props) {
  const { queue, name: partition, id: partitionId } = detail;
  const newest = messages[0]?.offset ?? 0;
  const oldest = messages.at(-1)?.offset ?? 0;
  const lastPage = page?.nextStart === null;

  // A message fails after it was pushed, so earlier dead letters belong to later pages.
  const query = { queue, partition, from: lastPage ? undefined : messages.at(-1)?.createdAt, limit: 100 };
  const { data: deadLetters = [], error } = useQuery(
    async () => (detail.deadLetters > 0 ? (await api.get("/api/v1/dlq", { query, exact: true })).messages : []),
    [query, detail.deadLetters],
  );
  const failures = useQuery(
    () => failuresOf(queue, detail.groups),
    [detail.groups.map(({ heldMessages, failedAt }) => [heldMessages, failedAt])],
  );
  const offsetOf = (dead: Schema<"DeadLetter">) => (dead.partitionId === partitionId ? dead.offset : null) ?? -1;
  const deleted = lastPage
    ? deadLetters.filter((dead) => dead.ordered === detail.ordered && offsetOf(dead) < (page.firstOffset ?? Infinity))
    : [];
  if (messages.length + deleted.length === 0 && !error) return null;

  // The matches of a search are not neighbors, so they get neither markers nor gaps. Among unordered messages, a group has no one place.
  const markers = (low: number, high: number, elsewhere?: string) =>
    (!page || messages.length === 0 || detail.ordered === false ? [] : detail.groups)
      .filter(({ nextOffset }) => low <= nextOffset && nextOffset <= high)
      .map((cursor) => <Marker key={cursor.consumerGroup} cursor={cursor} queue={queue} elsewhere={elsewhere} />);
  return (
    <>
      {error && <Notice tone="bad">Loading the dead letters failed. {error.message}</Notice>}
      {failures.error && <Notice tone="bad">Loading the failed messages failed. {failures.error.message}</Notice>}
      <ol class="timeline" aria-label="Messages">
        {markers(newest + 2, Infinity, "further ahead")}
        {markers(newest + 1, newest + 1)}
        {messages.map((message, i) => {
          const { offset } = message;
          const below = page && messages[i + 1];
          const omitted = below ? offset - below.offset - 1 : 0;
          return (
            <Fragment key={offset}>
              <Entry
                message={message}
                previous={omitted === 0 ? below : undefined}
                groups={detail.groups}
                failures={failures.data ?? []}
                deadLetters={deadLetters.filter((dead) => offsetOf(dead) === offset)}
              />
              {markers(offset, offset)}
              {omitted > 0 && (
                <>
                  <li class="timeline-note">
                    <a href={hrefWith({ start: offset - 1, offset: "" })}>{counted(omitted, "message")} in between</a>
                  </li>
                  {markers(offset - omitted + 1, offset - 1, "among them")}
                  {markers(offset - omitted, offset - omitted)}
                </>
              )}
            </Fragment>
          );
        })}
        {markers(0, oldest - 1, "further back")}
        {lastPage && oldest > 0 && (
          <li class="timeline-note muted">The messages before #{oldest} were erased, or deleted by retention.</li>
        )}
        {deleted.slice(0, deletedShown).map((dead) => (
          <DeletedEntry key={dead.id} deadLetter={dead} />
        ))}
        {deleted.length > deletedShown && (
          <li class="timeline-note">
            <a href={href("dead-letters", { queue, partition })}>All {counted(detail.deadLetters, "dead letter")}</a>
          </li>
        )}
      </ol>
    </>
  );
}

function Marker({ cursor, queue, elsewhere }: { cursor: Cursor; queue: string; elsewhere?: string }) {
  const { payloads } = useRoute().params;
  const { text, tone } = states[stateOf(cursor)];
  return (
    <li class={`timeline-marker ${tone}`}>
      <span>
        <strong>{groupName(cursor.consumerGroup)}</strong> is{" "}
        {elsewhere ? <a href={timelineAt({ ...cursor, queue }, cursor.nextOffset, payloads)}>{elsewhere}</a> : "here"} ·{" "}
        {text.toLowerCase()}
        {cursor.pending > 0 && !elsewhere && ` · ${counted(cursor.pending, "message")} to go ↑`}
      </span>
    </li>
  );
}
