import type { ComponentChildren } from "preact";
import { count, duration } from "../../ui/format";
import { GroupLink, QueueLink } from "../../ui/Links";
import { Table } from "../../ui/Table";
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
        { title: "Queue", cell: ({ queue }) => <QueueLink queue={queue} /> },
        { title: "Behind by", width: 8, number: true, cell: (group) => (group.pending > 0 ? duration(group.lagSeconds) : "–") },
        {
          title: "Partitions behind",
          width: 10.5,
          number: true,
          cell: (group) => (
            <>
              {count(group.partitionsPending)} <span class="muted">of {count(group.partitions)}</span>
            </>
          ),
        },
        { title: "Halted", width: 5.5, number: true, cell: (group) => count(group.partitionsHalted) },
        {
          title: "Pending messages",
          width: 10.5,
          number: true,
          cell: (group) => (
            <>
              {group.conflation && <span class="muted small">conflated </span>}
              {count(group.pending)}
            </>
          ),
        },
      ]}
    />
  );
}
