import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { ForbiddenError, InvalidInputError, NotFoundError, Queen, RawJson } from "@queenmq/client";
import { z } from "zod";
import { until } from "../support.js";
import { collect, drain, queen, unique } from "./support.js";

const HOUR_MS = 3_600_000;
const ttl = { ttlSeconds: 3600 };
const payloads = (messages) => messages.map(({ data }) => data);

describe("with a broker", { concurrency: true }, () => {
  test("a message arrives with its members and its exact text, and a duplicate does not", async () => {
    const [queue, text] = [unique(), '{"id": 9007199254740993, "é": 1.10}'];
    const options = { partition: 7, transactionId: "t", headers: { source: "web" } };
    const first = await queen.push(queue, new RawJson(text), options);
    assert.deepEqual(await queen.push(queue, 2, options), { ...first, status: "duplicate" });
    const [message] = await collect({ queue, group: "g" }, { count: 1 });
    const { data, createdAt, replayOf, producerSub, ...members } = message;
    const expected = { ...options, partition: "7", id: first.id, queue, group: "g", offset: 0, attempt: 1 };
    assert.deepEqual(members, { ...expected, ordered: true });
    assert.deepEqual([message.text, data.é, replayOf, producerSub], [text, 1.1, undefined, undefined]);
    assert.ok(createdAt.getTime() > 0);
  });

  test("limits are set, read and deleted", async () => {
    const queue = unique();
    const running = { maxRunning: 20, shareMaxRunning: 3, shareRatePerSecond: 5, shareBurst: 1 };
    assert.deepEqual(await queen.setLimits(queue, "a/b", running), running);
    const limits = { partitionRatePerSecond: 2.5, partitionBurst: 2 };
    assert.deepEqual(await queen.setLimits(queue, "a/b", { partitionRatePerSecond: 2.5 }), limits);
    for (const bad of [{}, { rate: 1 }, { ratePerSecond: 0 }, { ...limits, ratePerSecond: NaN }]) {
      await assert.rejects(queen.setLimits(queue, "a/b", bad), InvalidInputError);
    }
    assert.deepEqual(await queen.getLimits(queue, "a/b"), limits);
    await queen.deleteLimits(queue, "a/b");
    assert.deepEqual(await queen.getLimits(queue, "a/b"), {});
  });

  test("a wait by offset tells the unordered messages of a partition from the others", async () => {
    const queue = unique();
    await queen.push(queue, 1, { partition: 7 });
    await collect({ queue, group: "g" }, { count: 1 });
    const { offset } = await queen.push(queue, 2, { partition: 7, ordered: false });
    assert.equal(await queen.waitFor(queue, "g", { partition: 7, offset, timeout: 0 }), "completed");
    assert.equal(await queen.waitFor(queue, "g", { partition: 7, offset, ordered: false, timeout: 0 }), "timeout");
  });

  test("a wait ends when the group has completed the message", async () => {
    const queue = unique();
    const message = await queen.push(queue, 1, { partition: 7 });
    assert.equal(await queen.waitFor(queue, "g", { message, timeout: 0 }), "timeout");
    const waits = [{ message }, { partition: 7, offset: 0 }, {}].map((options) => queen.waitFor(queue, "g", options));
    await collect({ queue, group: "g" }, { count: 1 });
    assert.deepEqual(await Promise.all(waits), ["completed", "completed", "completed"]);
    const delayed = await queen.push(queue, 2, { delayMs: HOUR_MS });
    for (const bad of [{ message: delayed }, { partition: undefined }, { message, offset: 0 }]) {
      await assert.rejects(queen.waitFor(queue, "g", bad), InvalidInputError);
    }
  });

  test("a message that the broker rejects fails alone", async () => {
    const queue = unique();
    const items = [{ data: 1 }, { data: 2, headers: { big: "x".repeat(9000) } }, { data: 3 }];
    await assert.rejects(queen.pushMany(queue, items), ({ results }) => results[1] instanceof InvalidInputError);
    assert.deepEqual(await drain(queue), [1, 3]);
  });

  test("configure merges, null restores a default, and its result can be written back", async () => {
    const queue = unique();
    const defaults = await queen.configure(queue, {});
    await queen.configure(queue, { retryLimit: 9, namespace: "shop", retryDelay: 1000 });
    const merged = await queen.configure(queue, { leaseTime: 7 });
    assert.deepEqual(merged, { ...defaults, retryLimit: 9, namespace: "shop", retryDelay: 1000, leaseTime: 7 });
    assert.deepEqual(await queen.configure(queue, merged), merged);
    const nulls = { retryLimit: null, namespace: null, retryDelay: null, leaseTime: null };
    assert.deepEqual(await queen.configure(queue, nulls), defaults);
  });

  test("a delayed message waits, and holds up no other", async () => {
    const queue = unique();
    await queen.push(queue, "far", { delayMs: HOUR_MS });
    await queen.push(queue, "far", { deliverAt: new Date(Date.now() + HOUR_MS) });
    await queen.push(queue, "past", { deliverAt: new Date(0) });
    await queen.push(queue, "soon", { delayMs: 200 });
    assert.deepEqual(payloads(await collect({ queue }, { last: "soon" })), ["past", "soon"]);
  });

  test("a timer is replaced, cancelled and fired", async () => {
    const [queue, key] = [unique(), "cart/7 ü"];
    const set = await queen.setTimer(queue, key, "old", { delayMs: HOUR_MS });
    assert.ok(set.status === "scheduled" && set.deliverAt > new Date());
    assert.equal(await queen.cancelTimer(queue, key), "cancelled");
    assert.equal(await queen.cancelTimer(queue, key), "absent");
    await queen.setTimer(queue, key, "old", { delayMs: HOUR_MS });
    const options = { delayMs: 0, partition: "p", transactionId: "t", headers: { h: "1" } };
    assert.equal((await queen.setTimer(queue, key, { text: "😀" }, options)).status, "rescheduled");
    const [{ data, partition, transactionId, headers }] = await collect({ queue }, { count: 1 });
    assert.deepEqual([data, partition, transactionId, headers], [{ text: "😀" }, "p", "t", { h: "1" }]);
    await assert.rejects(queen.setTimer(queue, key, 1, { delayMs: 100_000 * HOUR_MS }), ForbiddenError);
  });

  test("a schedule is read, fired, paused and deleted", async () => {
    const [queue, key] = [unique(), "customer/7"];
    const timing = { cron: "0 9 29 2 *", timezone: "Europe/Berlin" };
    const set = await queen.setSchedule(queue, key, 1, timing);
    const rest = { everyMs: null, partition: "Default", ordered: true, paused: false, lastAt: null, lastError: null };
    assert.deepEqual(set, { ...timing, ...rest, nextAt: set.nextAt });
    assert.equal(set.nextAt.getUTCHours(), 8);
    assert.deepEqual(await queen.getSchedule(queue, key), set);
    await assert.rejects(queen.setSchedule(queue, key, 1, { cron: "never" }), InvalidInputError);

    await queen.setSchedule(queue, key, "tick", { everyMs: 1000, partition: "p", headers: { h: "1" } });
    const [{ data, partition, headers }] = await collect({ queue }, { count: 1 });
    assert.deepEqual([data, partition, headers], ["tick", "p", { h: "1" }]);
    const paused = await queen.setSchedule(queue, key, "tick", { everyMs: 1000, paused: true });
    assert.ok(paused.nextAt === null && paused.lastAt instanceof Date);
    await queen.deleteSchedule(queue, key);
    await queen.deleteSchedule(queue, key);
    assert.equal(await queen.getSchedule(queue, key), undefined);
  });

  test("a key is written, compared and deleted", async () => {
    const ns = unique();
    assert.equal(await queen.getKey(ns, "k"), undefined);
    const { applied, version, value } = await queen.putKey(ns, "k", { n: 1 }, { ...ttl, expect: 0 });
    assert.deepEqual([applied, value], [true, { n: 1 }]);
    const refused = await queen.putKey(ns, "k", 2, { ...ttl, expect: 0 });
    assert.deepEqual([refused.applied, refused.reason, refused.value], [false, "exists", { n: 1 }]);
    const changed = await queen.putKey(ns, "k", null, { forever: true, expect: version });
    assert.deepEqual(await queen.getKey(ns, "k"), { value: null, text: "null", version: changed.version });
    assert.equal((await queen.deleteKey(ns, "k", { expect: version })).reason, "version");
    assert.equal((await queen.deleteKey(ns, "k")).applied, true);
    assert.equal((await queen.deleteKey(ns, "k")).applied, false);
  });

  test("a counter has bounds and exact digits", async () => {
    const ns = unique();
    assert.equal((await queen.incrKey(ns, "k", ttl)).value, 1);
    const refused = await queen.incrKey(ns, "k", { ...ttl, by: 5, max: 3 });
    assert.deepEqual([refused.applied, refused.reason, refused.value], [false, "limit", 1]);
    assert.equal((await queen.incrKey(ns, "k", { ...ttl, by: 2n ** 53n })).text, "9007199254740993");
    assert.equal((await queen.getKey(ns, "k")).text, "9007199254740993");
  });

  test("a transaction commits an ack, pushes, keys and timers", async () => {
    const [input, output, later, ns] = [unique(), unique(), unique(), unique()];
    await queen.push(input, "cat");
    await queen.setTimer(later, "old", "old", { delayMs: HOUR_MS });
    await queen.putKey(ns, "gone", 1, ttl);
    let result;
    await collect({ queue: input }, { count: 1 }, async (message) => {
      result = await queen.transaction((tx) => {
        tx.incrKey(ns, "count", ttl).putKey(ns, "name", "cat", ttl).deleteKey(ns, "gone");
        tx.setTimer(later, "new", "new", { delayMs: 0 }).cancelTimer(later, "old");
        tx.push(output, message.data, { transactionId: "t", headers: { h: "1" } }).ack(message);
      });
    });
    const [pushed] = await collect({ queue: output }, { count: 1 });
    assert.deepEqual(result.pushes, [{ status: "queued", id: pushed.id, transactionId: "t" }]);
    assert.deepEqual([pushed.data, pushed.headers], ["cat", { h: "1" }]);
    assert.deepEqual([result.keys[0].value, result.keys[1].value, result.keys[2].applied], [1, "cat", true]);
    assert.deepEqual(await drain(input), []);
    assert.deepEqual(payloads(await collect({ queue: later }, { count: 1 })), ["new"]);
    assert.equal(await queen.cancelTimer(later, "old"), "absent");
  });

  test("a transaction that is rolled back says why, and stores nothing", async () => {
    const [queue, ns] = [unique(), unique()];
    const once = (tx) => tx.push(queue, "once").putKey(ns, "k", true, { ...ttl, expect: 0, required: true });
    await queen.transaction(once);
    await assert.rejects(queen.transaction(once), { name: "RollbackError", reason: "kv_precondition" });
    await queen.push(queue, "plain", { transactionId: "t" });
    const repeat = (tx) => tx.push(queue, "other").push(queue, "again", { transactionId: "t" });
    await assert.rejects(queen.transaction(repeat), { name: "RollbackError", reason: "duplicate" });
    const [stale] = await collect({ queue, group: "g" }, { count: 2 });
    const late = (tx) => tx.ack(stale).push(queue, "late");
    await assert.rejects(queen.transaction(late), { name: "RollbackError", reason: "ack_rejected" });
    assert.deepEqual(await drain(queue), ["once", "plain"]);
  });

  test("a raw call returns JSON, text or nothing", async () => {
    const queue = unique();
    await queen.push(queue, 1);
    const pop = () => queen.request("GET", `/api/v1/pop/queue/${queue}`, { query: { autoAck: true } });
    assert.deepEqual(payloads((await until(pop)).messages), [1]);
    assert.equal(await pop(), undefined);
    assert.match(await queen.request("GET", "/openapi.yaml"), /^openapi:/m);
    await queen.request("DELETE", `/api/v1/resources/queues/${queue}`);
    await assert.rejects(queen.request("GET", `/api/v1/resources/queues/${queue}`), NotFoundError);
  });

  test("startAt places a new group", async () => {
    const queue = unique();
    await queen.push(queue, "old");
    const [old] = await collect({ queue, group: "oldest", startAt: "oldest" }, { count: 1 });
    assert.equal(old.data, "old");
    // Nothing shows when a group is registered, so messages are pushed until one arrives.
    for (const startAt of ["new", new Date(old.createdAt.getTime() + 1)]) {
      let first;
      const consumer = queen.consume({ queue, group: unique(), startAt }, ({ data }) => (first ??= data));
      await until(async () => (await queen.push(queue, "new")) && first).finally(consumer.stop);
      assert.equal(first, "new");
    }
  });

  test("a zod schema gives the handler its output", async () => {
    const queue = unique();
    const Order = z.object({ id: z.number(), at: z.coerce.date() });
    await queen.pushMany(queue, [{ data: { id: "seven" } }, { data: { id: 7, at: new Date(0), extra: 1 } }]);
    const messages = await collect({ queue, validate: Order.parse }, { count: 1 });
    assert.deepEqual(payloads(messages), [{ id: 7, at: new Date(0) }]);
    const deadLetters = () => queen.request("GET", "/api/v1/dlq", { query: { queue } });
    assert.match((await until(async () => (await deadLetters()).messages[0])).errorMessage, /ZodError/);
  });
});

test("a url with a wrong path is named, and is no missing schedule", async () => {
  const url = `${process.env.QUEEN_SERVER}/queen`;
  await assert.rejects(new Queen({ url }).getSchedule("q", "k"), (error) => error.message.includes(`${url}/api/v1/`));
});
