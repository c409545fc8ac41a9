// One definition of a queue for its producers and its workers.

import { sharedSymbol } from "./brand.js";
import { checkBoolean, checkFunction, checkName, checkOptions } from "./check.js";
import { checkHandling, HANDLING_OPTIONS, type HandlingOptions } from "./options.js";
import { checkValidate, type Schema, type Validate } from "./validation.js";

/** A queue whose producers send a `Payload`, and whose handlers get `Data`. The two differ if a schema converts it. */
export interface JobType<Payload = unknown, Data = Payload> {
  /** The name of the queue. */
  readonly name: string;
  readonly options: Readonly<JobOptions<never> & { validate?: Validate<unknown> }>;
  /** Exists only for the type checker. */
  readonly "~types"?: { readonly payload: Payload; readonly data: Data };
}

/** The options of a job type. Those of a consumer come before the defaults of its worker. */
export interface JobOptions<Payload> extends HandlingOptions {
  /** Returns the partition of a payload, unless the push names one. */
  partition?: (payload: Payload) => string | number | bigint;
  /** With false, its jobs are independent and need no partition to run in parallel, unless the push says otherwise. */
  ordered?: boolean;
}

/** A queue, by its name or its job type. */
export type Queue<Payload = unknown> = string | JobType<Payload, unknown>;

/** Keeps a wrong payload from widening the type of its job. It is `NoInfer`, which TypeScript has only since 5.4. */
export type Given<Payload> = [Payload][Payload extends unknown ? 0 : never];

/** What a producer sends to a queue. */
export type PayloadOf<Q extends Queue> = Q extends JobType<infer Payload, unknown> ? Payload : unknown;

/** What the handlers of a job type get as `message.data`. */
export type DataOf<Q extends Queue> = Q extends JobType<unknown, infer Data> ? Data : unknown;

const JOB_TYPE = sharedSymbol("JobType");

/**
 * Defines a queue's name, payload and options. It needs no client, so producers and workers can import it from one
 * module. The payload has the type of the schema in `validate`, or the one that you name.
 *
 * ```ts
 * const welcome = defineJob<{ user: number }>("welcome", { partition: ({ user }) => user });
 * ```
 */
export function defineJob<Payload, Data>(
  queue: string,
  options: JobOptions<Payload> & { validate: Schema<Payload, Data> },
): JobType<Payload, Data>;
export function defineJob<Payload = unknown>(
  queue: string,
  options?: JobOptions<Payload> & { validate?: Validate<Payload> },
): JobType<Payload>;
export function defineJob(queue: string, options: JobType["options"] = {}): JobType {
  checkOptions("defineJob", options, ["partition", "ordered", "validate", ...HANDLING_OPTIONS]);
  checkFunction("partition", options.partition);
  checkBoolean("ordered", options.ordered);
  checkValidate(options.validate);
  checkHandling(options);
  return Object.freeze({
    [JOB_TYPE]: true,
    name: checkName("the queue", queue),
    options: Object.freeze({ ...options }),
  });
}

export function isJobType(value: unknown): value is JobType {
  return typeof value === "object" && value !== null && JOB_TYPE in value;
}

export function nameOf(queue: Queue): string {
  return checkName("the queue", isJobType(queue) ? queue.name : queue);
}
