import type { ComponentChildren } from "preact";
import type { Schema } from "../../api/client";
import { href } from "../../app/router";
import { curl, Empty } from "../../ui/Empty";
import { bytes, count, duration } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Badge } from "../../ui/Page";
import { Table, type Column } from "../../ui/Table";

/** The age from which the API calls a group lagging. */
const laggingSeconds = 300;

type Row = Schema<"QueueSummary">;

/** The API reports 0 bytes until it has measured a queue. */
export function size(retainedBytes: number, messages: number): string {
  return bytes(retainedBytes === 0 && messages > 0 ? null : retainedBytes);
}

function lag({ lagSeconds, messages }: Row) {
  if (lagSeconds == null || messages.pending === 0) return "–";
  return lagSeconds > laggingSeconds ? <Badge tone="warn">{duration(lagSeconds)}</Badge> : duration(lagSeconds);
}

/** A queue that is newer than the statistics has no lag, and zeros for its other figures. */
function figure(title: string, width: number, cell: Column<Row>["cell"]): Column<Row> {
  return { title, width, number: true, cell: (row) => (row.lagSeconds === null ? "–" : cell(row)) };
}

const columns: Column<Row>[] = [
  { title: "Queue", cell: ({ name }) => <QueueLink queue={name} /> },
  figure("Pending", 7.5, ({ messages }) => count(messages.pending)),
  figure("Oldest pending", 8.5, lag),
  figure("Dead letters", 7.5, ({ name, messages: { deadLetter } }) =>
    deadLetter ? <a href={href("dead-letters", { queue: name })}>{count(deadLetter)}</a> : count(deadLetter),
  ),
  figure("Partitions", 7, ({ partitions }) => count(partitions)),
  figure("Stored", 8, ({ messages }) => count(messages.total)),
  figure("Size", 6.5, ({ retainedBytes, messages }) => size(retainedBytes, messages.total)),
];

export function QueueTable({ queues, empty }: { queues: Row[]; empty: ComponentChildren }) {
  return <Table label="Queues" columns={columns} rows={queues} rowKey={({ id }) => id} empty={empty} />;
}

export function NoQueues() {
  const item = { queue: "example", partition: "customer-7", payload: { hello: "world" } };
  return (
    <Empty command={curl("/api/v1/push", { items: [item] })}>
      There are no queues yet. The first push to a queue creates it.
    </Empty>
  );
}
