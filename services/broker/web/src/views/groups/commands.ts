// The commands that empty lists of groups, partitions and messages show.

import { curl } from "../../ui/Empty";

export function popCommand(queue: string, group: string): string {
  return curl(`/api/v1/pop/queue/${encodeURIComponent(queue)}?consumerGroup=${encodeURIComponent(group)}`);
}

export function pushCommand(queue = "orders", partition = "customer-7"): string {
  return curl("/api/v1/push", { items: [{ queue, partition, payload: { hello: "world" } }] });
}
