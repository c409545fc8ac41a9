// What each group has done with one message.

import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { Empty } from "../../ui/Empty";
import { GroupLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { failedOffset, type Cursor } from "../groups/state";
import { CursorFailure, DeadLetterFailure, ErrorText } from "./Failure";
import { explainSkips, GroupOutcome, StatusBadge, statusFor } from "./status";

type Message = Schema<"MessageDetail">;

async function load({ queue, partition, partitionId, offset, createdAt, onlyGroup }: Message) {
  const { groups: all, deadLetters } = await api.get("/api/v1/resources/queues/{queue}/partitions/{partition}", {
    path: { queue, partition },
  });
  const groups = all.filter(({ consumerGroup }) => onlyGroup === undefined || consumerGroup === onlyGroup);
  if (deadLetters === 0) return { groups, dead: [] };
  const { messages } = await api.get("/api/v1/dlq", { query: { queue, partition, from: createdAt, limit: 100 }, exact: true });
  return { groups, dead: messages.filter((one) => one.partitionId === partitionId && one.offset === offset) };
}

export function Readers({ message }: { message: Message }) {
  const { queue, offset } = message;
  const readers = useQuery(() => load(message), [message.id]);
  return (
    <Card title="Who has read it" note={message.skipped && explainSkips(message.skipped)}>
      <Loaded query={readers}>
        {({ groups, dead }) => (
          <>
            <Table
              label="Groups"
              rows={groups}
              rowKey={(cursor) => cursor.consumerGroup}
              empty={<Empty>{message.onlyGroup ? "Its group no longer reads this queue." : "No group reads this queue."}</Empty>}
              columns={[
                { title: "Group", cell: (cursor) => <GroupLink group={cursor.consumerGroup} queue={queue} /> },
                {
                  title: "This message",
                  width: 8,
                  cell: (cursor) =>
                    outcome(
                      cursor,
                      message,
                      dead.some((one) => one.consumerGroup === cursor.consumerGroup),
                    ),
                },
              ]}
            />
            {groups
              .filter((cursor) => failedOffset(cursor) === offset)
              .map((cursor) => (
                <CursorFailure key={cursor.consumerGroup} cursor={cursor} />
              ))}
            {dead.map((one) => (
              <DeadLetterFailure key={one.id} deadLetter={one} />
            ))}
            {dead.length === 0 && message.status === "dead_letter" && (
              // The partition has more recent dead letters than one page holds.
              <div class="failure dead-letter">
                <span class="small">At least one group has a dead letter of it</span>
                <ErrorText text={message.errorMessage} />
              </div>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function outcome(cursor: Cursor, message: Message, deadLettered: boolean) {
  const { offset, skipped } = message;
  if (failedOffset(cursor) === offset) return <Badge tone="bad">Failed</Badge>;
  const status = statusFor(cursor, message);
  if (status === "completed")
    return deadLettered ? <StatusBadge status="dead_letter" /> : <GroupOutcome cursor={cursor} skips={skipped} />;
  return <StatusBadge status={status} />;
}
