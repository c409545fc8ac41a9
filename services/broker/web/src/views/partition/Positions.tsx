// Where each group stands in a partition, and what can be done about it.

import { useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count, counted, groupName } from "../../ui/format";
import { GroupLink } from "../../ui/Links";
import { Card } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { PausePartition, ResumePartition, RetryPartition, SkipMessage } from "../groups/CursorActions";
import { SeekAction } from "../groups/SeekAction";
import { failedOffset, StateBadge, stateOf, type Cursor } from "../groups/state";
import { ErrorText } from "../messages/Failure";
import { timelineAt } from "./address";
import { StuckMessages } from "./StuckMessages";
import { worstFirst, type Detail } from "./Summary";

export function Positions({ detail }: { detail: Detail }) {
  return (
    <Card title="Groups" note="Each group reads the messages on its own. This is where they stand now.">
      {detail.groups.length === 0 ? (
        <Empty>No group reads this queue. A group appears with its first pop.</Empty>
      ) : (
        <ul class="positions">
          {worstFirst(detail.groups).map((cursor) => (
            <Position key={cursor.consumerGroup} cursor={cursor} detail={detail} />
          ))}
        </ul>
      )}
    </Card>
  );
}

function Position({ cursor, detail }: { cursor: Cursor; detail: Detail }) {
  const { queue, name: partition } = detail;
  const { state, consumerGroup: group, partitionPaused } = cursor;
  const { payloads } = useRoute().params;
  const head = failedOffset(cursor) ?? cursor.nextOffset;
  const unordered = cursor.ordered === false;
  const stuck = unordered && Boolean(cursor.heldMessages || cursor.leaseExpiries || cursor.longRunning);
  return (
    <li aria-label={groupName(group)}>
      <strong>
        <GroupLink group={group} queue={queue} />
      </strong>
      <div>
        <StateBadge state={stateOf(cursor)} />
      </div>
      <div class="position-text">
        {cursor.pending === 0 ? (
          "Nothing pending"
        ) : unordered ? (
          `${count(cursor.pending)} pending · ${count(cursor.leasedMessages ?? 0)} running · ${count(cursor.heldMessages ?? 0)} halted or waiting to retry`
        ) : (
          <>
            At <a href={timelineAt({ queue, partition }, head, payloads)}>message #{head}</a> · {count(cursor.pending)} pending
          </>
        )}
        <Progress cursor={cursor} retryLimit={cursor.retryLimit ?? detail.retryLimit} />
      </div>
      <div class="row position-actions">
        {(state === "halted" || state === "waiting") && <RetryPartition queue={queue} cursor={cursor} />}
        {cursor.hasCursor && !unordered && <SkipMessage queue={queue} cursor={cursor} />}
        {state === "paused" && partitionPaused && <ResumePartition queue={queue} cursor={cursor} />}
        {state !== "paused" && !partitionPaused && <PausePartition queue={queue} cursor={cursor} />}
        <SeekAction group={group} queue={queue} partition={partition} />
      </div>
      {stuck && <StuckMessages queue={queue} cursor={cursor} />}
      {cursor.lastError !== null && !stuck && (
        <div class="failure position-error">
          <span class="small">
            Last error, <Time at={cursor.failedAt} relative />
          </span>
          <ErrorText text={cursor.lastError} />
        </div>
      )}
    </li>
  );
}

function Progress({ cursor, retryLimit }: { cursor: Cursor; retryLimit: number }) {
  // These members describe one of many unordered messages.
  const one = cursor.ordered === false ? undefined : cursor;
  return (
    <span class="muted">
      {one && one.attempts > 0 && ` · ${counted(one.attempts, "attempt")}`}
      {one?.leaseExpiries && ` · the lease has expired ${count(one.leaseExpiries)} times in a row`}
      {one && one.retriesUsed > 0 && ` · ${count(one.retriesUsed)} of ${count(retryLimit)} retries used`}
      {!cursor.hasCursor && " · not read yet"}
      {cursor.conflation && " · receives only the newest message"}
      {cursor.state === "halted" && cursor.partitionPaused && " · also paused here"}
      {cursor.groupPaused && " · paused in the whole queue"}
      {one?.leasedAt && (
        <>
          {cursor.worker ? ` · leased by ${cursor.worker} ` : " · leased "}
          <Time at={one.leasedAt} relative />
        </>
      )}
      {one?.leaseExpiresAt && (
        <>
          {" · lease ends "}
          <Time at={one.leaseExpiresAt} relative />
        </>
      )}
      {cursor.until && (
        <>
          {cursor.state === "waiting" ? " · next attempt " : " · pause ends "}
          <Time at={cursor.until} relative />
        </>
      )}
    </span>
  );
}
