// Tests of handlers without a broker.

import { Call } from "./call.js";
import { checkOptions } from "./check.js";
import { type Given, isJobType, type JobType } from "./job.js";
import { decode, randomId } from "./json.js";
import { Delivered, type Message } from "./message.js";
import { type Middleware, withMiddleware } from "./middleware.js";
import { isOrdered, MESSAGE_OPTIONS, type MessageOptions, partitionOf, prepare } from "./outgoing.js";
import type { BatchHandler, Handler } from "./settings.js";
import { type Validate, validated } from "./validation.js";
import { onAbort } from "./wait.js";

export { type Recorded, Recorder } from "./recorder.js";

/** A message for a handler. Its data goes through JSON, as that of a real one does. */
export interface TestMessage<Payload = unknown> extends MessageOptions {
  data: Payload;
  /** The default is that of the job type, or else `test`. */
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
  /** Runs before that of the job type, as a worker's does. */
  middleware?: readonly Middleware[];
  /** Aborts the handler's signal, as the `timeout` of a stop does. */
  signal?: AbortSignal;
}

type Arguments<H> = [job: JobType | undefined, handler: H, messages: TestMessage[], options?: RunOptions<unknown>];

const withJob = <H>(given: unknown[]): Arguments<H> =>
  (isJobType(given[0]) ? given : [undefined, ...given]) as Arguments<H>;

/** Runs a handler once on each message, in order, and returns their results. */
export function runHandler<T>(
  handler: Handler<T>,
  messages: TestMessage[],
  options?: RunOptions<T>,
): Promise<TestResult[]>;
/** The same with the queue, the partitions, the validation, the middleware and the timeout of a job type. */
export function runHandler<Payload, T>(
  job: JobType<Payload, T>,
  handler: Handler<T>,
  messages: TestMessage<Given<Payload>>[],
  options?: RunOptions<T>,
): Promise<TestResult[]>;
export async function runHandler(...given: unknown[]): Promise<TestResult[]> {
  const [job, handler, messages, options] = withJob<Handler>(given);
  const results: TestResult[] = [];
  for (const message of messages) {
    results.push(await run(results.length, job, ([only], context) => handler(only!, context), [message], options));
  }
  return results;
}

/** Runs a batch handler once on all messages. */
export function runBatchHandler<T>(
  handler: BatchHandler<T>,
  messages: TestMessage[],
  options?: RunOptions<T>,
): Promise<TestResult>;
/** The same with the queue, the partitions, the validation, the middleware and the timeout of a job type. */
export function runBatchHandler<Payload, T>(
  job: JobType<Payload, T>,
  handler: BatchHandler<T>,
  messages: TestMessage<Given<Payload>>[],
  options?: RunOptions<T>,
): Promise<TestResult>;
export function runBatchHandler(...given: unknown[]): Promise<TestResult> {
  return run(0, ...withJob<BatchHandler>(given));
}

async function run(
  offset: number,
  ...[job, handler, given, options = {}]: Arguments<BatchHandler>
): Promise<TestResult> {
  checkOptions("a test of a handler", options, ["validate", "middleware", "signal"]);
  const { validate = job?.options.validate, middleware = [], signal } = options;
  const known = ["data", "queue", "attempt", ...MESSAGE_OPTIONS];
  // The job type stays out of this, because a test may want to see an invalid payload arrive.
  const prepared = given.map((each) =>
    prepare("a test message", known, each.queue ?? job?.name ?? "test", each.data, each),
  );
  const ids = {
    partitionId: randomId(),
    leaseId: randomId(),
    consumerGroup: job?.options.group ?? "test",
    createdAt: new Date().toJSON(),
  };
  const call = new Call(0, given.length);
  const forget = onAbort(signal, () => call.abort(signal!.reason as Error));
  const failure = await call.run(async () => {
    const messages: Message[] = [];
    for (const [i, { members, payload }] of prepared.entries()) {
      const { attempt, partition, data: original } = given[i]!;
      const data = validate ? await validated(decode(payload), validate) : decode(payload);
      if (job && partition == null) members.partition = partitionOf(job, original);
      if (job && !isOrdered(job, given[i]!)) members.ordered = false;
      const popped = { ...members, ...ids, id: randomId(), data, offset: offset + i, attempt };
      messages.push(new Delivered(data, popped, { queue: members.queue, textOf: () => payload }));
    }
    await withMiddleware(handler, [...middleware, ...(job?.options.middleware ?? [])])(messages, call.context);
  }, job?.options.handlerTimeout);
  forget();
  if (!failure) return { status: "completed" };
  const { status, delayMs } = call.outcomeOf(failure.thrown, false);
  return delayMs === undefined ? { status, error: failure.thrown } : { status, error: failure.thrown, delayMs };
}
