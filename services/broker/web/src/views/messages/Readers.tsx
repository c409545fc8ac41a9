// What each group has done with one message.

import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { Empty } from "../../ui/Empty";
import { GroupLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { failuresAt, failuresOf, type Failure } from "../groups/failures";
import type { Cursor } from "../groups/state";
import { DeadLetterFailure, ErrorText, GroupFailure } from "./Failure";
import { explainSkips, GroupOutcome, StatusBadge, statusFor } from "./status";

type Message = Schema<"MessageDetail">;

async function load({ queue, partition, ordered, partitionId, offset, createdAt, onlyGroup }: Message) {
  const { groups: all, deadLetters } = await api.get("/api/v1/resources/queues/{queue}/partitions/{partition}", {
    path: { queue, partition },
    query: { ordered },
  });
  const groups = all.filter(({ consumerGroup }) => onlyGroup === undefined || consumerGroup === onlyGroup);
  const failures = failuresAt(offset, groups, await failuresOf(queue, groups));
  if (deadLetters === 0) return { groups, failures, dead: [] };
  const { messages } = await api.get("/api/v1/dlq", { query: { queue, partition, from: createdAt, limit: 100 }, exact: true });
  return { groups, failures, dead: messages.filter((one) => one.partitionId === partitionId && one.offset === offset) };
}

export function Readers({ message }: { message: Message }) {
  const { queue } = message;
  const readers = useQuery(() => load(message), [message.id]);
  return (
    <Card title="Who has read it" note={message.skipped && explainSkips(message.skipped)}>
      <Loaded query={readers}>
        {({ groups, failures, dead }) => (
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
                      failures,
                      dead.some((one) => one.consumerGroup === cursor.consumerGroup),
                    ),
                },
              ]}
            />
            {failures.map((failure) => (
              <GroupFailure key={failure.consumerGroup} failure={failure} />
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

function outcome(cursor: Cursor, message: Message, failures: Failure[], deadLettered: boolean) {
  if (failures.some((one) => one.consumerGroup === cursor.consumerGroup)) return <Badge tone="bad">Failed</Badge>;
  const status = message.ordered === false ? unorderedStatus(cursor, message) : statusFor(cursor, message);
  if (status === "completed")
    return deadLettered ? <StatusBadge status="dead_letter" /> : <GroupOutcome cursor={cursor} skips={message.skipped} />;
  return <StatusBadge status={status} />;
}

/** A cursor does not tell which unordered messages its group has passed. */
function unorderedStatus({ consumerGroup }: Cursor, { consumerGroups }: Message) {
  const reader = consumerGroups.find(({ name }) => name === consumerGroup);
  if (reader?.consumed) return "completed";
  return reader?.leaseExpiresAt ? "processing" : "pending";
}
