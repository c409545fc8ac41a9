import type { ComponentChildren } from "preact";
import type { Schema } from "../../api/client";
import { count, duration } from "../../ui/format";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Badge } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { StateBadge } from "../groups/state";

export function PartitionTable({ partitions, empty }: { partitions: Schema<"PartitionSummary">[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Partitions"
      rows={partitions}
      rowKey={({ id }) => id}
      empty={empty}
      columns={[
        { title: "Partition", cell: (row) => <PartitionLink queue={row.queue} partition={row.name} ordered={row.ordered} /> },
        { title: "Queue", cell: (row) => <QueueLink queue={row.queue} /> },
        { title: "State", width: 8.5, cell: (row) => <PartitionState partition={row} /> },
        { title: "Behind by", width: 8, number: true, cell: (row) => (row.pending > 0 ? duration(row.lagSeconds) : "–") },
        { title: "Pending", width: 6.5, number: true, cell: (row) => count(row.pending) },
        { title: "Dead letters", width: 7, number: true, cell: (row) => count(row.deadLetters) },
        { title: "Last push", width: 9.5, number: true, cell: (row) => <Time at={row.lastWriteAt} relative /> },
      ]}
    />
  );
}

export function PartitionState({ partition }: { partition: Schema<"PartitionSummary"> }) {
  const { haltedGroups, pausedGroups, waitingGroups, pending, messages } = partition;
  if (haltedGroups > 0) return <StateBadge state="halted" />;
  if (pausedGroups > 0) return <StateBadge state="paused" />;
  if (waitingGroups > 0) return <StateBadge state="waiting" />;
  if (messages === 0) return <Badge tone="neutral">Empty</Badge>;
  return <StateBadge state={pending > 0 ? "pending" : "caught_up"} />;
}
