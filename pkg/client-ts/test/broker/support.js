// QUEEN_SERVER is a broker without tokens whose sweeper runs. DATABASE_URL is a role in its database that has
// queen.grant_application and may create tables and set the role pg_read_all_settings.

import { randomUUID } from "node:crypto";
import { Queen } from "@queenmq/client";
import { silent, until } from "../support.js";

export const { QUEEN_SERVER, DATABASE_URL } = process.env;
if (!QUEEN_SERVER || !DATABASE_URL) throw new Error("these tests need QUEEN_SERVER and DATABASE_URL");

export const queen = new Queen({ url: QUEEN_SERVER, logger: silent });

/** Returns a name that fits a queue, a namespace and a table. */
export const unique = () => `ts_${randomUUID().replaceAll("-", "")}`;

/** Consumes until a message has the payload `last`, or until there are `count` messages, and returns them. */
export async function collect(options, { count, last }, handler = () => {}) {
  const messages = [];
  const consumer = queen.consume(options, async (message) => {
    await handler(message);
    messages.push(message);
  });
  const isComplete = () => (count ? messages.length >= count : messages.some(({ data }) => data === last));
  await Promise.race([until(isComplete), consumer.done]).finally(consumer.stop);
  return messages;
}

/** Returns the payloads of a queue's default partition. A last message shows that no other is on its way. */
export async function drain(queue) {
  await queen.push(queue, "end");
  return (await collect({ queue }, { last: "end" })).slice(0, -1).map(({ data }) => data);
}
