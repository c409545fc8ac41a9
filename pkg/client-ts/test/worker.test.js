import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { defineJob, GiveUp } from "@queenmq/client";
import { acksOf, broken, clock, deliver, hang, latch, mock, reply, until } from "./support.js";

const invalid = (message) => ({ name: "InvalidInputError", message });
const isPop = ({ path }) => path.includes("/pop/");
const partitions = (length) => Array.from({ length }, (_, i) => ({ partitionId: `p${i}` }));

test("a worker rejects a repeated queue, a start without queues, and a queue after the start", async () => {
  const worker = mock(deliver([])).queen.worker({ group: "g" });
  const add = (queue) => worker.handle(queue, () => {});
  assert.throws(() => worker.start(), invalid(/no queue/));
  add("q");
  add({ queue: "q", group: "other" });
  assert.throws(() => add(defineJob("q")), invalid(/already handles/));
  assert.throws(() => add({ ...defineJob("r"), group: "g" }), invalid(/queue: jobType, group/));
  assert.deepEqual(worker.health(), { ok: false, reason: "not started", running: 0 });
  worker.start();
  assert.throws(() => add("r"), invalid(/has started/));
  await worker.stop();
  assert.equal(worker.health().reason, "stopped");
});

test("a worker that is stopped before its start sends nothing", async () => {
  const { queen, requests } = mock(deliver([]));
  const worker = queen.worker().handle("q", () => {});
  await worker.stop();
  await worker.run();
  assert.equal(requests.length, 0);
});

test("a queue's options come before its job type's, and those before the worker's", async () => {
  const { queen, requests } = mock(deliver([]));
  const job = defineJob("q", { group: "job", leaseSeconds: 2, concurrency: 9 });
  const worker = queen.worker({ group: "worker", leaseSeconds: 3, batchSize: 4, concurrency: 5 });
  worker.handle({ queue: job, group: "own", leaseSeconds: undefined }, () => {}).start();
  const { url } = await until(() => requests[0]).finally(worker.stop);
  assert.match(url.search, /consumerGroup=own&.*batch=4&partitions=5&leaseSeconds=2&/);
});

test("queueOptions are set before the first pop, also through an outage", async () => {
  const broker = deliver([]);
  const { queen, requests } = mock((request, n) => (n < 2 ? broken("ECONNREFUSED") : broker(request)), {
    maxAttempts: 1,
  });
  const worker = queen.worker({ queueOptions: { retryLimit: 1, maxDeliveries: 3 } });
  worker.handle(defineJob("q", { queueOptions: { retryLimit: 2 } }), () => {}).start();
  await until(() => requests.some(isPop)).finally(worker.stop);
  assert.deepEqual(requests[2].body, { queue: "q", mode: "merge", options: { retryLimit: 2, maxDeliveries: 3 } });
});

test("an error of one queue stops the worker", async () => {
  const broker = deliver([]);
  const { queen } = mock((request) => (request.path.endsWith("/bad") ? reply(403) : broker(request)));
  await assert.rejects(
    queen
      .worker()
      .handle("good", () => {})
      .handle("bad", () => {})
      .run(),
    { name: "ForbiddenError" },
  );
});

test("middleware runs in order around the handler, and its result is the handler's", async () => {
  const calls = [];
  const note =
    (name) =>
    async ({ queue, messages }, next) => {
      calls.push(`${name} ${queue} ${messages.length}`);
      await next().catch((cause) => Promise.reject(new GiveUp(name, { cause })));
    };
  const { queen, requests } = mock(deliver([{}]));
  const worker = queen.worker({ middleware: [note("worker")] });
  worker.handleBatch({ queue: "q", middleware: [note("queue")] }, () => Promise.reject(new Error("down"))).start();
  const { status, error } = await until(() => acksOf(requests)[0]).finally(worker.stop);
  assert.deepEqual([calls, status, error], [["worker q 1", "queue q 1"], "dlq", "GiveUp: worker: GiveUp: queue: down"]);
});

test("middleware that does not await next hides no error, and one that catches it does", async () => {
  for (const [middleware, expected] of [
    [(_, next) => void next(), "failed"],
    [async (_, next) => void (next(), await turn()), "failed"],
    [(_, next) => next().catch(() => {}), "completed"],
    [() => {}, "completed"],
  ]) {
    const { queen, requests } = mock(deliver([{}]));
    const consumer = queen.consume({ queue: "q", middleware: [middleware] }, () => assert.fail("down"));
    assert.equal((await until(() => acksOf(requests)[0]).finally(consumer.stop)).status, expected);
  }
});

test("handlers and requests have no store of the starter or of an earlier handler", async () => {
  const [storage, seen] = [new AsyncLocalStorage(), []];
  const token = () => (seen.push(storage.getStore()), "token");
  const { queen, requests } = mock(deliver([{}, {}, { partitionId: "other" }]), { token });
  const handler = async () => {
    seen.push(storage.getStore());
    storage.enterWith("handler");
    await queen.push("next", 1);
  };
  const consumer = storage.run("starter", () => queen.consume("q", handler));
  await until(() => acksOf(requests).length === 3).finally(consumer.stop);
  assert.deepEqual(new Set(seen), new Set([undefined]));
});

test("claims without a handler are handed back, and the next pop asks only for free handlers", async () => {
  const { queen, requests } = mock(deliver(partitions(5)));
  const ends = [latch(), latch()];
  const consumer = queen.consume({ queue: "q", concurrency: 2 }, ({ offset }) => ends[offset]);
  await until(() => acksOf(requests).length >= 3);
  assert.deepEqual(
    acksOf(requests)
      .slice(0, 3)
      .map(({ status, error, delayMs }) => [status, error, delayMs]),
    Array(3).fill(["retry", undefined, undefined]),
  );
  const before = requests.length;
  ends[0].open();
  const { url } = await until(() => requests.slice(before).find(isPop));
  ends[1].open();
  await consumer.stop();
  assert.equal(url.searchParams.get("partitions"), "1");
});

test("claims are handed back while handlers that compute keep them from beginning", async (t) => {
  const advance = clock(t);
  const { queen, requests } = mock(deliver(partitions(3)));
  const consumer = queen.consume("q", () => advance(2000));
  await until(() => acksOf(requests).length === 3).finally(consumer.stop);
  assert.deepEqual(
    acksOf(requests)
      .map(({ status }) => status)
      .sort(),
    ["completed", "retry", "retry"],
  );
});

test("no handler begins before the ack of a redelivery that has ended without I/O", async () => {
  const { queen, requests } = mock(deliver(partitions(2).map((each) => ({ ...each, deliveryAttempt: 2 }))));
  const acked = [];
  const consumer = queen.consume("q", () => acked.push(acksOf(requests).length));
  await until(() => acked.length === 2).finally(consumer.stop);
  assert.deepEqual(acked, [0, 1]);
});

test("a long redelivery writes its progress less and less often, and a first delivery not at all", async () => {
  for (const [deliveryAttempt, most] of [
    [2, 19],
    [1, 1],
  ]) {
    const { queen, requests } = mock(deliver(Array(100).fill({ deliveryAttempt })));
    const began = performance.now();
    const consumer = queen.consume("q", () => {});
    await until(() => acksOf(requests).at(-1)?.offset === 99).finally(consumer.stop);
    // Every claim also writes its progress once a second.
    assert.ok(
      requests.filter(({ body }) => body?.acknowledgments).length <=
        most + Math.floor((performance.now() - began) / 1000),
    );
  }
});

test("a request without a response makes a consumer unhealthy after 10 seconds", async (t) => {
  const [advance, broker, ended] = [clock(t), deliver([]), latch()];
  const { queen, requests } = mock(
    async (request, n) => (n > 0 && (await Promise.race([ended, hang(request)])), broker(request)),
  );
  const consumer = queen.consume("q", () => {});
  await until(() => requests.length === 2);
  advance(11_001);
  assert.match(consumer.health().reason, /^queue "q": a request has no response$/);
  ended.open();
  await until(() => consumer.health().ok).finally(consumer.stop);
});

test("a consumer that has worked stops only after 5 minutes of rejections", async (t) => {
  const [advance, broker] = [clock(t), deliver([])];
  const { queen, requests } = mock((request, n) => (n === 0 ? broker(request) : reply(401, { error: "secret" })));
  const consumer = queen.consume("q", () => {});
  await until(() => requests.length >= 3);
  advance(150_000);
  const seen = requests.length;
  await until(() => requests.length >= seen + 2);
  assert.equal(consumer.health().reason, 'queue "q": the broker responds with HTTP 401');
  advance(150_000);
  await assert.rejects(consumer.done, { name: "UnauthenticatedError" });
});

test("a consumer outlasts every response that is not a broker's, and a certificate that has worked", async () => {
  const broker = deliver([]);
  const failures = [400, 403, 410].map((status) => () => new Response("blocked", { status }));
  for (const failure of [...failures, () => Response.json({ status: "ok" }), () => broken("CERT_HAS_EXPIRED")]) {
    const { queen, requests } = mock((request, n) => (n === 1 ? failure() : broker(request)));
    const consumer = queen.consume("q", () => {});
    await Promise.race([until(() => requests.length > 2), consumer.done]).finally(consumer.stop);
  }
  await assert.rejects(mock(() => broken("CERT_HAS_EXPIRED")).queen.consume("q", () => {}).done, /CERT/);
});

test("a queue without a free handler notices that a broker is back", async () => {
  const [broker, end] = [deliver([{}]), latch()];
  const { queen } = mock((request) => (request.path.endsWith("/idle") ? reply(503) : broker(request)));
  const worker = queen
    .worker({ concurrency: 1 })
    .handle("idle", () => {})
    .handle("busy", () => end)
    .start();
  await until(() => worker.health().ok && worker.health().running === 1).finally(end.open);
  await worker.stop();
});

test("pops ask for more partitions while handlers are quick, and for the usual number after slow ones", async (t) => {
  let time = 0;
  t.mock.method(performance, "now", () => time);
  const asked = [];
  const { queen } = mock(async (request) => {
    if (!isPop(request)) return deliver([])(request);
    await turn();
    asked.push(Number(request.url.searchParams.get("partitions")));
    return deliver(
      partitions(asked.at(-1)).map(({ partitionId }) => ({ partitionId: `${asked.length}${partitionId}` })),
    )(request);
  });
  let slow = false;
  const consumer = queen.consume("q", ({ offset }) => void (slow && offset === 0 && (time += 201)));
  await until(() => asked.includes(512));
  slow = true;
  await until(() => asked.at(-1) === 64).finally(consumer.stop);
  assert.equal(Math.max(...asked), 512);
});
