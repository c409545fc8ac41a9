// The messages that have failed in a group, and wait for a retry or an operator.

import { api, type Result } from "../../api/client";
import { failedOffset, type Cursor } from "./state";

const route = "/api/v1/consumer-groups/{group}/queues/{queue}/stuck";

export type StuckMessage = Result<"get", typeof route>["partitions"][number] & { offset: number };
export type Failure = Pick<Cursor, "consumerGroup" | "attempts" | "failedAt" | "lastError"> & { offset: number };

/** Returns a page of the unordered messages with which a group makes no progress in a partition. */
export async function stuckMessages(queue: string, { consumerGroup: group, partition }: Cursor, limit = 1000, after?: string) {
  const { partitions, next } = await api.get(route, { path: { group, queue }, query: { partition, limit, after } });
  const isMessage = (row: (typeof partitions)[number]): row is StuckMessage =>
    row.ordered === false && row.offset !== null && row.state !== "paused";
  return { messages: partitions.filter(isMessage), next };
}

/** A cursor describes one failure, but any number of unordered messages can fail at once. */
export async function failuresOf(queue: string, groups: Cursor[]): Promise<Failure[]> {
  const lists = groups.map(async (cursor): Promise<Failure[]> => {
    if (!cursor.heldMessages) return [];
    const { messages } = await stuckMessages(queue, cursor);
    return messages
      .filter(({ state }) => state === "halted" || state === "waiting")
      .map(({ offset, attempts, since, lastError }) => ({
        consumerGroup: cursor.consumerGroup,
        offset,
        attempts,
        failedAt: since,
        lastError,
      }));
  });
  return (await Promise.all(lists)).flat();
}

/** Returns the failure of a message in each group that has one. `listed` is the result of failuresOf. */
export function failuresAt(offset: number, groups: Cursor[], listed: Failure[]): Failure[] {
  return groups.flatMap((cursor) =>
    failedOffset(cursor) === offset
      ? [{ ...cursor, offset }]
      : listed.filter((one) => one.offset === offset && one.consumerGroup === cursor.consumerGroup),
  );
}
