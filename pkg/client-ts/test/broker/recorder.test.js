import assert from "node:assert/strict";
import { test } from "node:test";
import { Queen } from "@queenmq/client";
import { Recorder } from "@queenmq/client/testing";

const forever = { forever: true };

async function results(q, n) {
  const calls = [
    () => q.getKey(n, "k"),
    () => q.deleteKey(n, "k"),
    () => q.putKey(n, "k", 1, { ...forever, expect: 5 }),
    () => q.putKey(n, "k", "a", { ...forever, expect: 0 }),
    () => q.putKey(n, "k", "b", { ...forever, expect: 0 }),
    () => q.putKey(n, "k", "b", { ...forever, expect: 2 ** 40 }),
    async () => q.putKey(n, "k", "c", { ...forever, expect: (await q.getKey(n, "k")).version }),
    () => q.incrKey(n, "k", forever),
    () => q.incrKey(n, "count", { ...forever, by: 2, max: 3 }),
    () => q.incrKey(n, "count", { ...forever, by: 2, max: 3 }),
    () => q.transaction((tx) => tx.deleteKey(n, "count").deleteKey(n, "none", { required: true })),
    () => q.transaction((tx) => tx.deleteKey(n, "count").deleteKey(n, "count")),
    () => q.getKey(n, "count"),
    () => q.incrKey(n, "new", { ...forever, by: 9, max: 5 }),
    async () => (await q.push(n, 1, { transactionId: 1 })).status,
    async () => (await q.push(n, 1, { transactionId: 1 })).status,
    () => q.transaction((tx) => tx.push(n, 1, { transactionId: 1 })),
    async () =>
      (await q.transaction((tx) => tx.push(n, 1, { transactionId: 2 }).push(n, 1, { transactionId: 2 }))).pushes.map(
        ({ status }) => status,
      ),
    () => q.deleteKey(n, "k"),
    () => q.getKey(n, "k"),
    () => q.setTimer(n, "a/b", "é", { delayMs: 3_600_000 }),
    () => q.setTimer(n, "a/b", 2, { delayMs: 3_600_000 }),
    () => q.cancelTimer(n, "a/b"),
    () => q.cancelTimer(n, "a/b"),
    () => q.setSchedule(n, "s", 1, { everyMs: 60_000, paused: true }),
    () => q.getSchedule(n, "s"),
    () => q.deleteSchedule(n, "s"),
    () => q.getSchedule(n, "s"),
  ];
  const all = [];
  for (const call of calls) {
    const result = await call().catch((error) => [error.name, error.reason]);
    all.push(JSON.stringify(result, (name, value) => (/version|deliverAt/.test(name) ? Boolean(value) : value)));
  }
  return all;
}

test("a Recorder's pushes, keys, timers and schedules give the results of a broker's", async () => {
  const [recorder, name] = [new Recorder(), `recorder-${crypto.randomUUID()}`];
  assert.deepEqual(await results(recorder, name), await results(new Queen({ url: process.env.QUEEN_SERVER }), name));
  assert.equal(recorder.operations.find(({ op }) => op === "schedule").payload, "é");
});
