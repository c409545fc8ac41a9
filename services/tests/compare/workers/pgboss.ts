// A worker on pg-boss, with strict order per key unless the load is unordered. Repeat the tuning of its settings when you change the load or the version.

import { createRequire } from "node:module";
import { PgBoss } from "pg-boss";
import { type Payload, queue, report, url } from "./driver.js";

// Without a listener for "error", a failure ends the process, and with it the measurement.
const boss = new PgBoss({ connectionString: url, useListenNotify: true });
await boss.start();
const unordered = process.env["UNORDERED"] === "true";
await boss.createQueue(queue, { policy: unordered ? "standard" : "key_strict_fifo", notify: true });

// The load generator runs the statement of insert() itself, so that this process only consumes, like Queen's workers.
let insert = "";
const executeSql = (text: string): Promise<{ rows: [] }> => {
  insert = text;
  return Promise.resolve({ rows: [] });
};
await boss.insert(queue, [{ singletonKey: "key" }], { db: { executeSql } });

const { version } = createRequire(import.meta.url)("pg-boss/package.json") as { version: string };
const handled = report({ version: `${version}, Node.js ${process.versions.node}`, insert });
await boss.work<Payload>(
  queue,
  {
    // With keys, each fetch reads all waiting jobs to find the first of each key, so small batches are slower.
    batchSize: 5000,
    // A second fetch at the same time raises PostgreSQL's time per job, and not the throughput.
    localConcurrency: 1,
    // The worker fetches again at once after a full batch or an insert. The interval is the shortest allowed.
    burstWhenBatchFull: true,
    pollingIntervalSeconds: 0.5,
    notifyPollingIntervalSeconds: 0.5,
  },
  (jobs) => {
    for (const job of jobs) handled.push(job.data.m);
    return Promise.resolve();
  },
);
