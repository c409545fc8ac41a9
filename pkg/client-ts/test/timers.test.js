import assert from "node:assert/strict";
import { test } from "node:test";
import { InvalidInputError, OutcomeUnknownError } from "@queenmq/client";
import { broken, mock, reply } from "./support.js";

/** The due time of each result is the number in its payload. */
const accept = ({ body }) =>
  reply(200, {
    results: body.operations.map((op) => ({ ok: true, status: "scheduled", deliverAt: op.payloadJson.n })),
  });
const setAll = (queen, keys, text = "") => keys.map((key, n) => queen.setTimer("q", key, { n, text }, { delayMs: 1 }));
const distinct = (length) => Array.from({ length }, (_, n) => `k${n}`);
const sizes = (requests) => requests.map(({ body }) => body.operations.length);

test("timers that are set together share requests, and each gets its own result", async () => {
  for (const [keys, text, expected] of [
    [distinct(1), "", [1]],
    [distinct(600), "", [256, 256, 88]],
    [["a", "b", "c", "a", "b"], "", [3, 2]],
    [distinct(4), "x".repeat(100_000), [2, 2]],
    [distinct(2), "x".repeat(300_000), [1, 1]],
  ]) {
    const { queen, requests } = mock(accept);
    const timers = await Promise.all(setAll(queen, keys, text));
    assert.deepEqual(sizes(requests), expected);
    timers.forEach(({ deliverAt }, n) => assert.equal(deliverAt.getTime(), n));
  }
});

test("a timer that is rejected fails alone", async () => {
  const { queen } = mock((request) => (request.text.includes('"bad"') ? reply(400) : accept(request)));
  const [first, bad, last] = await Promise.allSettled(setAll(queen, ["a", "bad", "c"]));
  assert.deepEqual([first.status, last.status], ["fulfilled", "fulfilled"]);
  assert.ok(bad.reason instanceof InvalidInputError);
});

test("timers whose shared response is lost are not repeated, and later ones are still sent", async () => {
  const { queen, requests } = mock((request, n) => (n === 0 ? broken("ECONNRESET") : accept(request)));
  const results = await Promise.allSettled(setAll(queen, ["a", "b", "a", "b"]));
  const outcomes = results.map(({ reason, status }) => reason?.constructor ?? status);
  assert.deepEqual(outcomes, [OutcomeUnknownError, OutcomeUnknownError, "fulfilled", "fulfilled"]);
  assert.deepEqual(sizes(requests), [2, 1, 1]);
});
