import { links } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { count } from "../../ui/format";
import { PartitionLink } from "../../ui/Links";
import { Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import type { Webhook } from "./lookup";

export function RecentErrors({ webhook: { queue, recentErrors } }: { webhook: Webhook }) {
  return (
    <Card
      title="Recent errors"
      note="The last 10, newest first. They stay here after a retry has succeeded. With QUEEN_WEBHOOK_SHOW_RESPONSES, an admin sees the start of each response."
    >
      <Table
        label="Recent errors"
        rows={recentErrors}
        rowKey={(error) => JSON.stringify(error)}
        empty={<Empty>No error is recorded.</Empty>}
        columns={[
          { title: "Time", width: 11, cell: ({ at }) => <Time at={at} /> },
          {
            title: "Error",
            wrap: true,
            cell: ({ error, response }) => (
              <>
                {error}
                {response && <div class="headers">{response}</div>}
              </>
            ),
          },
          {
            title: "Partition",
            width: 12,
            cell: ({ partition, ordered }) =>
              partition === null ? "–" : <PartitionLink queue={queue} partition={partition} ordered={ordered} />,
          },
          {
            title: "Message",
            width: 7,
            number: true,
            cell: ({ partition, ordered, offset }) =>
              partition === null || offset === null ? (
                "–"
              ) : (
                <a href={links.message({ queue, partition, ordered }, offset)}>#{offset}</a>
              ),
          },
          { title: "Attempt", width: 6, number: true, cell: ({ attempt }) => count(attempt) },
        ]}
      />
    </Card>
  );
}
