// Tests of handlers without a broker.

import { checkOptions } from "./check.js";
import { decode, randomId } from "./json.js";
import { Delivered, type Message } from "./message.js";
import { outcomeOf, type Validate, validated } from "./outcome.js";
import { MESSAGE_OPTIONS, type MessageOptions, prepare } from "./outgoing.js";
import type { BatchHandler, Handler } from "./settings.js";

export { type Recorded, Recorder } from "./recorder.js";

/** A message for a handler. Its data goes through JSON, as that of a real one does. */
export interface TestMessage extends MessageOptions {
  data: unknown;
  /** The default is `test`. */
  queue?: string;
  attempt?: number;
}

/** What a consumer would do with a message. */
export interface TestResult {
  /** `retry` follows from `RetryAfter`, `dlq` from `GiveUp`, and `unprocessable` from `validate`. */
  status: "completed" | "failed" | "retry" | "dlq" | "unprocessable";
  /** What was thrown. */
  error?: unknown;
  /** The delay of `RetryAfter`. */
  delayMs?: number;
}

export interface RunOptions<T> {
  validate?: Validate<T>;
  /** The handler's signal. By default it never aborts. */
  signal?: AbortSignal;
}

/** Runs a handler once on each message, in order, and returns their results. */
export async function runHandler<T>(handler: Handler<T>, messages: TestMessage[], options: RunOptions<T> = {}) {
  const results: TestResult[] = [];
  for (const message of messages) {
    results.push(await run<T>(([only], context) => handler(only!, context), [message], results.length, options));
  }
  return results;
}

/** Runs a batch handler once on all messages. */
export function runBatchHandler<T>(handler: BatchHandler<T>, messages: TestMessage[], options: RunOptions<T> = {}) {
  return run(handler, messages, 0, options);
}

async function run<T>(handle: BatchHandler<T>, given: TestMessage[], offset: number, options: RunOptions<T>) {
  checkOptions("a test of a handler", options, ["validate", "signal"]);
  const { validate, signal = new AbortController().signal } = options;
  const known = ["data", "queue", "attempt", ...MESSAGE_OPTIONS];
  const prepared = given.map((each) => prepare("a test message", known, each.queue ?? "test", each.data, each));
  const ids = { partitionId: randomId(), leaseId: randomId(), consumerGroup: "test", createdAt: new Date().toJSON() };
  try {
    const messages: Message<T>[] = [];
    for (const [i, { members, payload }] of prepared.entries()) {
      const data = decode(payload) as T;
      const popped = { ...members, ...ids, id: randomId(), data, offset: offset + i, attempt: given[i]!.attempt };
      const source = { queue: members.queue, expires: 0, textOf: () => payload };
      messages.push(new Delivered(validate ? await validated(data, validate) : data, popped, source));
    }
    await handle(messages, { signal });
    return { status: "completed" } as TestResult;
  } catch (error) {
    const { status, delayMs } = outcomeOf(error, signal.aborted);
    return delayMs === undefined ? { status, error } : { status, error, delayMs };
  }
}
