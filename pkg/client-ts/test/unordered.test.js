import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { defineJob } from "@queenmq/client";
import { Recorder, runHandler } from "@queenmq/client/testing";
import { deliver, mock, reply, stored, until } from "./support.js";

const mails = defineJob("mails", { ordered: false });

test("an unordered push that fails is repeated alone", async () => {
  const results = Response.json([{ status: "failed" }, { status: "queued" }]);
  const { queen, requests } = mock((request, n) => (n === 0 ? results : stored(request)));
  await queen.pushMany(mails, [{ data: 0 }, { data: 1 }]);
  const payloads = requests.map(({ body }) => body.items.map((item) => item.payload));
  assert.deepEqual(payloads, [[0, 1], [0]]);
});

test("a push overrides the order of its job type, and the two kinds are deduplicated separately", async () => {
  const queen = new Recorder();
  for (const ordered of [undefined, true, false]) await queen.push(mails, 1, { transactionId: "id", ordered });
  assert.deepEqual(
    queen.messages.map((message) => message.ordered),
    [false, undefined],
  );
});

test("a test message has the order of its job type", async () => {
  const seen = [];
  await runHandler(mails, (message) => seen.push(message.ordered), [{ data: 1 }, { data: 2, ordered: true }]);
  assert.deepEqual(seen, [false, true]);
});

test("pops ask for ranges only after an unordered message, and for longer ones while handlers are quick", async () => {
  let pops = 0;
  const accept = deliver([]);
  const { queen, requests } = mock(async (request) => {
    await turn();
    if (!request.url.pathname.includes("/pop/")) return accept(request);
    const ids = { partition: "p", partitionId: "range", consumerGroup: "g", leaseId: `lease-${pops}` };
    return reply(200, { messages: [{ ...ids, offset: pops++, ordered: false }] });
  });
  const sizes = () => requests.map(({ url }) => url.searchParams.get("unorderedBatch"));
  const consumer = queen.consume({ queue: "q", concurrency: 1 }, () => {});
  await until(() => sizes().some((size) => size > 1));
  await consumer.stop();
  assert.deepEqual(sizes().slice(0, 1), [null]);
  assert.equal(sizes().find(Boolean), "1");
});

test("ordered must be a boolean", async () => {
  assert.throws(() => defineJob("q", { ordered: "false" }), /ordered must be true or false/);
  await assert.rejects(new Recorder().push("q", 1, { ordered: 0 }), /ordered must be true or false/);
});
