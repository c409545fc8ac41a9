// The unordered messages of a partition with which one group makes no progress.

import { useQuery } from "../../app/query";
import { links, useRoute } from "../../app/router";
import { count, groupName } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Pager, Table } from "../../ui/Table";
import { SkipMessage } from "../groups/CursorActions";
import { stuckMessages } from "../groups/failures";
import "../groups/groups.css";
import { StateBadge, type Cursor } from "../groups/state";

const pageSize = 10;

export function StuckMessages({ queue, cursor }: { queue: string; cursor: Cursor }) {
  const param = `after-${cursor.consumerGroup}`;
  const after = useRoute().params[param];
  const page = useQuery(() => stuckMessages(queue, cursor, pageSize, after), [after], 5);
  return (
    <div class="position-stuck">
      <Loaded query={page}>
        {({ messages, next }) => (
          <>
            <Table
              label={`Stuck messages of ${groupName(cursor.consumerGroup)}`}
              rows={messages}
              rowKey={({ offset }) => offset}
              empty={null}
              columns={[
                {
                  title: "Message",
                  width: 6,
                  cell: ({ offset }) => <a href={links.message({ ...cursor, queue }, offset)}>#{offset}</a>,
                },
                { title: "State", width: 9, cell: ({ state }) => <StateBadge state={state} /> },
                { title: "Attempts", width: 6, number: true, cell: ({ attempts }) => count(attempts) },
                {
                  title: "Last error",
                  wrap: true,
                  cell: ({ lastError }) => <span class="error-excerpt">{lastError ?? "–"}</span>,
                },
                {
                  title: "Actions",
                  width: 5.5,
                  cell: ({ offset }) => <SkipMessage queue={queue} cursor={cursor} offset={offset} />,
                },
              ]}
            />
            <Pager next={next} param={param} />
          </>
        )}
      </Loaded>
    </div>
  );
}
