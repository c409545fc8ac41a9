// The partitions in which the lease of a group keeps expiring.

import { api, type Result } from "../../api/client";
import { useQuery } from "../../app/query";
import { links } from "../../app/router";
import { count } from "../../ui/format";
import { PartitionLink } from "../../ui/Links";
import { Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { optionsLink } from "../queues/detail";
import { expiringAdvice, type GroupSummary } from "./state";

const route = "/api/v1/consumer-groups/{group}/queues/{queue}/stuck";
const shown = 10;

export function useExpiring({ name: group, queue }: GroupSummary) {
  return useQuery(
    () => api.get(route, { path: { group, queue }, query: { state: "expiring", limit: shown } }),
    [group, queue],
    10,
  );
}

export function ExpiringAdvice({ queue }: { queue: string }) {
  return (
    <>
      The handler is slower than its lease, or it crashes. {expiringAdvice} <a href={optionsLink(queue)}>Open the options</a>
    </>
  );
}

export function ExpiringPartitions({ queue, page: { partitions, next } }: { queue: string; page: Result<"get", typeof route> }) {
  if (partitions.length === 0) return null;
  return (
    <Card title="Leases that keep expiring" note={next && `These are the first ${shown} by name.`}>
      <p>
        <ExpiringAdvice queue={queue} />
      </p>
      <Table
        label="Leases that keep expiring"
        rows={partitions}
        rowKey={({ partitionId, offset }) => `${partitionId} ${offset}`}
        empty={null}
        columns={[
          {
            title: "Partition",
            cell: ({ partition, ordered }) => <PartitionLink queue={queue} partition={partition} ordered={ordered} />,
          },
          { title: "Deliveries", width: 6, number: true, cell: ({ attempts }) => count(attempts) },
          {
            title: "Message",
            width: 7,
            number: true,
            cell: ({ partition, ordered, offset }) =>
              offset === null ? "–" : <a href={links.message({ queue, partition, ordered }, offset)}>#{offset}</a>,
          },
          { title: "First expiry", width: 9, number: true, cell: ({ since }) => <Time at={since} relative /> },
        ]}
      />
    </Card>
  );
}
