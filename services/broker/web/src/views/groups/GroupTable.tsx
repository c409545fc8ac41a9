import type { ComponentChildren } from "preact";
import { count, duration } from "../../ui/format";
import { GroupLink, QueueLink } from "../../ui/Links";
import { Table } from "../../ui/Table";
import { ConsumersBadge } from "./Consumers";
import { StateBadge, type GroupSummary } from "./state";

export function GroupTable({ groups, empty }: { groups: GroupSummary[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Groups"
      rows={groups}
      rowKey={({ name, queue }) => JSON.stringify([name, queue])}
      empty={empty}
      columns={[
        { title: "Group", cell: ({ name, queue }) => <GroupLink group={name} queue={queue} /> },
        { title: "State", width: 7, cell: ({ state }) => <StateBadge state={state} /> },
        { title: "Consumers", width: 8.25, cell: (group) => <ConsumersBadge group={group} /> },
        { title: "Queue", cell: ({ queue }) => <QueueLink queue={queue} /> },
        { title: "Behind by", width: 7, number: true, cell: (group) => (group.pending > 0 ? duration(group.lagSeconds) : "–") },
        {
          title: "Partitions behind",
          width: 9,
          number: true,
          cell: (group) => (
            <>
              {count(group.partitionsPending)} <span class="muted">of {count(group.partitions)}</span>
            </>
          ),
        },
        { title: "Halted", width: 4.5, number: true, cell: (group) => count(group.partitionsHalted) },
        {
          title: "Pending messages",
          width: 9.5,
          number: true,
          cell: (group) => (
            <>
              {group.conflation && <span class="muted small">conflated </span>}
              {group.limits && <span class="muted small">limited </span>}
              {count(group.pending)}
            </>
          ),
        },
      ]}
    />
  );
}
