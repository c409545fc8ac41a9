// Lets the scenarios of all SDKs drive this one. services/tests/e2e/scenarios/protocol_test.go describes the lines.

import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import * as queenmq from "@queenmq/client";
import { GiveUp, type Message, PushManyError, Queen, RawJson, RetryAfter } from "@queenmq/client";
import type { Client } from "pg";

interface Consumer {
  queue: string;
  group: string;
  concurrency?: number;
  leaseSeconds?: number;
  backoffMs?: number;
  timeoutMs?: number;
  validate?: boolean;
  batch?: boolean;
  stubborn?: boolean;
}

interface Step {
  id: string;
  op: string;
  error?: string;
  delayMs: number;
  queue: string;
  group: string;
  sql?: string;
  back: number;
  unordered?: boolean;
  items?: { partition: string; text: string; transactionId?: string; headers?: Record<string, string> }[];
}

type Settings = {
  urls: string[];
  token: string;
  database: string;
  consumers: Consumer[];
  workerName: string;
  workerConcurrency: number;
};

const settings = JSON.parse(process.argv[2]!) as Settings;
const queen = new Queen({ url: settings.urls, token: settings.token, workerName: settings.workerName || undefined });
const steps = new EventEmitter();

const write = (event: object): void => void process.stdout.write(`${JSON.stringify(event)}\n`);

function describe(error: unknown): string {
  if (error instanceof queenmq.InvalidInputError) return "invalid";
  if (error instanceof queenmq.OutcomeUnknownError) return "outcome unknown";
  if (error instanceof queenmq.UnavailableError) return "unavailable";
  if (error instanceof queenmq.LeaseLostError) return "lease lost";
  return error instanceof queenmq.HandlerTimeoutError ? "timed out" : String(error);
}

function itemsOf({ items = [], unordered }: Step) {
  return items.map(({ text, partition, transactionId, headers }) => {
    return { data: new RawJson(text), partition, ordered: !unordered, transactionId, headers };
  });
}

async function push(step: Step): Promise<string> {
  const items = itemsOf(step);
  const { data, ...options } = items[0]!;
  if (items.length === 1) return (await queen.push(step.queue, data, options)).status;
  const results = await queen.pushMany(step.queue, items).catch((error: PushManyError) => error.results);
  return results.map((result) => (result instanceof Error ? describe(result) : result.status)).join(" ");
}

/** Takes a step that has a result. */
async function take(step: Step, message: Message, database: () => Promise<Client>): Promise<string> {
  if (step.op === "forward") {
    await queen.push(step.queue, new RawJson(message.text));
    return (await queen.push(step.queue, message.data)).status;
  }
  if (step.op === "transaction") {
    const { responseLost } = await queen.transaction((tx) => {
      for (const { data, ...options } of itemsOf(step)) tx.push(step.queue, data, options);
      tx.ack(message).incrKey(step.queue, "count", { forever: true });
    });
    return responseLost ? "response lost" : "committed";
  }
  const client = await database();
  if (step.op === "commit") return client.query(step.sql ?? "COMMIT").then(() => "committed");
  await client.query("BEGIN; SAVEPOINT begun");
  await queen.ackTx(client, message);
  await client.query("INSERT INTO effects (payload) VALUES ($1)", [message.text]);
  await queen.sendTx(client, step.queue, message.data, { ordered: message.ordered });
  return "begun";
}

async function connect(): Promise<Client> {
  const client = new (await import("pg")).Client(settings.database);
  await client.connect();
  return client;
}

async function handle(messages: Message[], signal: AbortSignal | undefined): Promise<void> {
  const id = crypto.randomUUID();
  let client: Client | undefined;
  write({ id, kind: "call", messages: messages.map((message) => ({ ...message, data: null, text: message.text })) });
  try {
    for (;;) {
      const [step] = (await once(steps, id, { signal }).catch((error: unknown) => {
        write({ id, kind: "cancelled", result: describe(signal?.reason) });
        if (messages[0]!.data === "quits") return [{ op: "return" }];
        throw error;
      })) as [Step];
      if (step.op === "return") return;
      if (step.op === "fail") throw new Error(step.error);
      // eslint-disable-next-line @typescript-eslint/only-throw-error
      if (step.op === "panic") throw step.error;
      // eslint-disable-next-line @typescript-eslint/only-throw-error
      if (step.op === "exit") throw undefined;
      if (step.op === "retryAfter") throw new RetryAfter(step.delayMs, step.error);
      if (step.op === "giveUp") throw new GiveUp(step.error);
      const result = await take(step, messages.at(-1 - step.back)!, async () => (client ??= await connect())).catch(
        describe,
      );
      write({ id, kind: "result", result });
    }
  } finally {
    await client?.end();
  }
}

/** The steps that need no call of a handler. */
const calls: Record<string, ((step: Step) => Promise<string>) | undefined> = {
  push,
  health: () => Promise.resolve(consumers.every((consumer) => consumer.health().ok) ? "healthy" : "unhealthy"),
  incr: ({ queue }) => queen.incrKey(queue, "count", { forever: true }).then(() => "done"),
  timer: ({ queue, unordered }) =>
    queen.setTimer(queue, "k", "timer", { delayMs: 0, ordered: !unordered }).then(() => "done"),
  schedule: async ({ queue, unordered }) => {
    const { ordered } = await queen.setSchedule(queue, "k", "schedule", { everyMs: 1000, ordered: !unordered });
    return `ordered: ${ordered}`;
  },
  job: async ({ queue, group, unordered }) => {
    const message = await queen.push(queenmq.defineJob(queue, { ordered: !unordered }), "job");
    return queen.waitFor(queue, group, { message });
  },
  wait: ({ queue, group, delayMs }) => queen.waitFor(queue, group, { timeout: delayMs }),
};

const lines = createInterface({ input: process.stdin }).on("line", (line) => {
  const step = JSON.parse(line) as Step;
  const call = calls[step.op];
  if (!call) return void steps.emit(step.id, step);
  void call(step)
    .catch(describe)
    .then((result) => write({ id: step.id, kind: "result", result }));
});

const worker = settings.workerConcurrency > 0 ? queen.worker({ concurrency: settings.workerConcurrency }) : undefined;
const added = settings.consumers.map(({ backoffMs, timeoutMs, validate, batch, stubborn, ...names }) => {
  const options = {
    ...names,
    backoff: backoffMs,
    handlerTimeout: timeoutMs,
    validate: validate ? Number.isInteger : undefined,
  };
  if (batch) {
    const handler: queenmq.BatchHandler = (messages, { signal }) => handle(messages, signal);
    return worker?.handleBatch(options, handler) ?? queen.consumeBatch(options, handler);
  }
  const handler: queenmq.Handler = (message, { signal }) => handle([message], stubborn ? undefined : signal);
  return worker?.handle(options, handler) ?? queen.consume(options, handler);
});
const consumers = worker ? [worker.start()] : added;
let signals = 0;
process.on("SIGTERM", () => {
  const timeout = signals++ > 0 ? 0 : undefined;
  // Once its input is closed, nothing but the library could keep the process alive.
  void Promise.all(consumers.map((consumer) => consumer.stop({ timeout }))).then(() => {
    lines.close();
    process.stdin.destroy();
  });
});
write({ kind: "ready" });
await Promise.all(consumers.map((consumer) => consumer.done));
