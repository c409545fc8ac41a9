import type { ComponentChildren } from "preact";
import type { Schema } from "../../api/client";
import { href, useRoute } from "../../app/router";
import { PartitionLink, QueueLink } from "../../ui/Links";
import { Badge } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { PayloadLine } from "./Payload";
import { MessageStatus } from "./status";

type Message = Schema<"ListedMessage">;

export function messageKey({ partitionId, offset }: Message): string {
  return `${partitionId} ${offset}`;
}

/** Lists messages, newest first. */
export function MessageTable({ messages, empty }: { messages: Message[]; empty: ComponentChildren }) {
  const { payloads } = useRoute().params;
  return (
    <Table
      label="Messages"
      rows={messages.toSorted((a, b) => Date.parse(b.createdAt) - Date.parse(a.createdAt))}
      rowKey={messageKey}
      empty={empty}
      columns={[
        {
          title: "Pushed",
          width: 11,
          cell: ({ queue, partition, ordered, offset, createdAt }) => (
            <a href={href("message", { queue, partition, ordered, offset, payloads })}>
              <Time at={createdAt} />
            </a>
          ),
        },
        { title: "Queue", width: 11.5, cell: (row) => <QueueLink queue={row.queue} /> },
        {
          title: "Partition",
          width: 10,
          cell: (row) => <PartitionLink queue={row.queue} partition={row.partition} ordered={row.ordered} />,
        },
        { title: "Status", width: 9, cell: (row) => <MessageStatus message={row} /> },
        {
          title: "Payload",
          cell: (row) => (
            <>
              {row.replayOf && (
                <span title={`Replay of ${row.replayOf.transactionId}`}>
                  <Badge tone="info">Replay</Badge>{" "}
                </span>
              )}
              <PayloadLine message={row} />
            </>
          ),
        },
      ]}
    />
  );
}
