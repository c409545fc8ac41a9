import { api, ApiError, type Schema } from "../../api/client";
import { href } from "../../app/router";

/** Returns a queue with live totals, or null if it does not exist. */
export async function findQueue(queue: string): Promise<Schema<"QueueDetail"> | null> {
  try {
    return await api.get("/api/v1/resources/queues/{queue}", { path: { queue }, query: { includePartitions: false } });
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  }
}

/** A push or a change of options would create a deleted queue again, so actions check first. */
export async function requireQueue(queue: string): Promise<Schema<"QueueDetail">> {
  const found = await findQueue(queue);
  if (!found) throw new Error("This queue has been deleted.");
  return found;
}

/**
 * The pending messages that a deletion would take from a group. The queue's own figure leaves out the default
 * group where named groups read, so the largest backlog of a group can exceed it.
 */
export async function pendingAtStake({ name: queue, totals }: Schema<"QueueDetail">): Promise<number> {
  const { groups } = await api.get("/api/v1/resources/consumer-groups", { query: { queue, sort: "pending", limit: 1 } });
  return Math.max(totals.pending, groups[0]?.pending ?? 0);
}

export function optionsLink(queue: string, section?: string): string {
  return href("queue", { queue, tab: "options", section });
}
