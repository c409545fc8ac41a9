// The positions of one group in the partitions of a queue.

import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count, counted, duration } from "../../ui/format";
import { PartitionLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Tabs } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { RetryPartition, SkipMessage } from "./CursorActions";
import "./groups.css";
import { cursorStates, StateBadge, stateOf, states, type Cursor, type GroupSummary } from "./state";

const route = "/api/v1/consumer-groups/{group}/queues/{queue}/cursors";
const failingShown = 5;

/** The first halted partitions and the first that wait for a retry, with their errors. */
export function FailingPartitions({ summary }: { summary: GroupSummary }) {
  const { name: group, queue } = summary;
  const { view, params } = useRoute();
  const totals = { halted: summary.partitionsHalted, waiting: summary.partitionsWaiting };
  const present = (["halted", "waiting"] as const).filter((state) => totals[state] > 0);
  const failing = useQuery(
    async () => {
      const pages = present.map((state) => api.get(route, { path: { group, queue }, query: { state, limit: failingShown } }));
      return (await Promise.all(pages)).flatMap((page) => page.cursors);
    },
    [group, queue, present],
    10,
  );
  return (
    <Card
      title="Failing partitions"
      note="A failed ordered message holds up the messages behind it, and an unordered one holds up none. Other partitions continue."
    >
      <Loaded query={failing}>
        {(cursors) => (
          <Table
            label="Failing partitions"
            rows={cursors}
            rowKey={(cursor) => cursor.partitionId + cursor.state}
            empty={<Empty>No partition is failing any more.</Empty>}
            columns={[
              {
                title: "Partition",
                width: 12,
                cell: (cursor) => <PartitionLink queue={queue} partition={cursor.partition} ordered={cursor.ordered} />,
              },
              { title: "State", width: 9, cell: (cursor) => <StateBadge state={cursor.state} /> },
              { title: "Last error", wrap: true, cell: (cursor) => <span class="error-excerpt">{cursor.lastError ?? "–"}</span> },
              { title: "Failed", width: 9, number: true, cell: (cursor) => <Time at={cursor.failedAt} relative /> },
              { title: "Pending", width: 6, number: true, cell: (cursor) => count(cursor.pending) },
              {
                title: "Actions",
                width: 8.5,
                cell: (cursor) => (
                  <div class="row">
                    <RetryPartition queue={queue} cursor={cursor} />
                    <SkipMessage queue={queue} cursor={cursor} />
                  </div>
                ),
              },
            ]}
          />
        )}
      </Loaded>
      {present
        .filter((state) => totals[state] > failingShown)
        .map((state) => (
          <a key={state} href={href("group", { group, queue, state, sort: params.sort })}>
            List all {counted(totals[state], `${state} partition`)} {view === "group" ? "below" : "on the page of the group"}
          </a>
        ))}
    </Card>
  );
}

export function Cursors({ group, queue }: { group: string; queue: string }) {
  const { params } = useRoute();
  const query = {
    state: cursorStates.find((state) => state === params.state),
    sort: (["pending", "name"] as const).find((sort) => sort === params.sort),
    after: params.after,
    limit: 25,
  };
  const page = useQuery(() => api.get(route, { path: { group, queue }, query }), [group, queue, query], 10);
  const order = (
    <Tabs
      label="Order"
      param="sort"
      options={[
        ["", "Furthest behind"],
        ["pending", "Most pending"],
        ["name", "By name"],
      ]}
    />
  );
  return (
    <Card title="Partitions" note="Where the group stands in each, now." actions={order}>
      <Loaded query={page}>
        {(data) => (
          <>
            <Tabs
              label="State"
              param="state"
              options={[
                ["", "All"],
                ...cursorStates.map((state): [string, string] => [state, `${states[state].text} ${count(data.states[state])}`]),
              ]}
            />
            <Table
              label="Partitions"
              rows={data.cursors}
              rowKey={(cursor) => cursor.partitionId}
              empty={
                query.state ? (
                  <Empty>No partition is in this state.</Empty>
                ) : (
                  <Empty>The group has no position yet. It gets one in each partition from which it pops.</Empty>
                )
              }
              columns={[
                {
                  title: "Partition",
                  cell: (cursor) => <PartitionLink queue={queue} partition={cursor.partition} ordered={cursor.ordered} />,
                },
                { title: "State", width: 9, cell: (cursor) => <StateBadge state={stateOf(cursor)} /> },
                {
                  title: "Behind by",
                  width: 8,
                  number: true,
                  cell: (cursor) => (cursor.pending > 0 ? duration(cursor.lagSeconds) : "–"),
                },
                { title: "Pending", width: 7, number: true, cell: (cursor) => count(cursor.pending) },
                { title: "Attempts", width: 6, number: true, cell: (cursor) => count(cursor.attempts) },
                { title: "Details", cell: (cursor) => <Details cursor={cursor} /> },
              ]}
            />
            <Pager next={data.next} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Details({ cursor }: { cursor: Cursor }) {
  if (cursor.leaseExpiries) return <span class="muted">Expired {count(cursor.leaseExpiries)} times in a row</span>;
  if (cursor.ordered === false && cursor.state !== "paused" && (cursor.leasedMessages || cursor.heldMessages)) {
    return (
      <span class="muted">
        {count(cursor.leasedMessages ?? 0)} running, {count(cursor.heldMessages ?? 0)} halted or waiting
      </span>
    );
  }
  const [text, at] = cursor.leasedAt
    ? [cursor.worker ? `Leased by ${cursor.worker}` : "Leased", cursor.leasedAt]
    : [cursor.state === "paused" ? "Pause ends" : "Next attempt", cursor.until];
  if (at) {
    return (
      <span class="muted">
        {text} <Time at={at} relative />
      </span>
    );
  }
  return <span class="muted">{cursor.lastError ?? (cursor.hasCursor ? "" : "Not read yet")}</span>;
}
