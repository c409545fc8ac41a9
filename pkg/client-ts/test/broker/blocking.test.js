import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../support.js";
import { queen, unique } from "./support.js";

test("jobs that block the event loop for longer than their lease come to an end", async () => {
  const [queue, runs] = [unique(), []];
  await queen.pushMany(queue, [{ data: "first" }, { data: "second" }, { data: "end" }]);
  const consumer = queen.consume({ queue, group: "g", leaseSeconds: 1 }, ({ data }) => {
    runs.push(data);
    if (data !== "end") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000);
  });
  await until(() => runs.includes("end") || runs.length > 8).finally(consumer.stop);
  assert.deepEqual([...new Set(runs)], ["first", "second", "end"]);
});
