import type { HandlerContext } from "./call.js";
import { checkDate, checkDelay, checkFunction, checkName, checkOptions } from "./check.js";
import { describe, InvalidInputError } from "./errors.js";
import { isJobType, type JobType, nameOf } from "./job.js";
import { log, type Logger } from "./log.js";
import type { Message } from "./message.js";
import { withMiddleware } from "./middleware.js";
import {
  checkHandling,
  DEFAULT_CONCURRENCY,
  HANDLING_OPTIONS,
  type HandlingOptions,
  mergeHandling,
} from "./options.js";
import { MAX_DELAY_MS } from "./outcome.js";
import type { QueueOptions } from "./queue-options.gen.js";
import type { Query } from "./transport.js";
import { checkValidate, type Validate } from "./validation.js";
import { doubling } from "./wait.js";

/** The options of a consumer. They come before those of its job type. */
export interface ConsumeOptions<T = unknown> extends HandlingOptions {
  /** A name or a job type. */
  queue: string | JobType<unknown, T>;
  /** Checks each payload. One that fails becomes a dead letter without retries, or halts a queue that halts. */
  validate?: Validate<T>;
}

/** What to consume: a job type, a queue's name, or either with options. */
export type Subscription<T = unknown> = JobType<unknown, T> | ConsumeOptions<T> | string;

/** Handles one message. It completes the message by returning, and fails it by throwing. */
export type Handler<T = unknown> = (message: Message<T>, context: HandlerContext) => unknown;

/** Handles consecutive messages of one partition. After an error, it gets them again one at a time. */
export type BatchHandler<T = unknown> = (messages: Message<T>[], context: HandlerContext) => unknown;

const OPTIONS = ["queue", "validate", ...HANDLING_OPTIONS];
const FIRST_BACKOFF_MS = 1000;
const MAX_BACKOFF_MS = 300_000;

/** A wait varies by 10 % in either direction, so that partitions do not all return at once. */
export function defaultBackoff(attempt: number): number {
  return Math.ceil(doubling(FIRST_BACKOFF_MS, MAX_BACKOFF_MS, attempt, 0.9, 1.1));
}

function optionsOf(subscription: Subscription): ConsumeOptions {
  if (typeof subscription === "string") return { queue: subscription };
  if (isJobType(subscription)) {
    const added = Object.keys(subscription).find((name) => OPTIONS.includes(name));
    if (added) throw new InvalidInputError(`a job type takes no further options; write { queue: jobType, ${added} }`);
    return { queue: subscription };
  }
  checkOptions("consume", subscription, OPTIONS);
  checkHandling(subscription);
  checkValidate(subscription.validate);
  return subscription;
}

/** The checked options of a consumer. */
export class Settings {
  readonly queue: string;
  readonly group: string;
  readonly concurrency: number;
  readonly leaseMs: number;
  readonly batchSize: number;
  readonly handlerTimeout: number | undefined;
  readonly validate: Validate<unknown> | undefined;
  readonly handle: BatchHandler;
  readonly queueOptions: QueueOptions;
  readonly popQuery: Query;
  /** The consumer has no `backoff`, so an active delay of the queue comes before the default. */
  readonly defersToQueue: boolean;
  readonly #backoff: (attempt: number) => number;

  /** @param defaults are the options of the worker, whose `concurrency` is also the highest. */
  constructor(
    subscription: Subscription,
    handler: Handler | BatchHandler,
    readonly batches: boolean,
    defaults: HandlingOptions,
    private readonly logger: Logger,
  ) {
    const own = optionsOf(subscription);
    checkFunction("the handler", handler ?? null);
    const options = mergeHandling<Omit<ConsumeOptions, "queue">>(
      defaults,
      isJobType(own.queue) ? own.queue.options : {},
      own,
    );
    const { backoff, handlerTimeout, startAt } = options;
    const handle: BatchHandler = batches
      ? (handler as BatchHandler)
      : (messages, context) => (handler as Handler)(messages[0]!, context);
    this.handle = withMiddleware(handle, options.middleware ?? []);
    this.queue = nameOf(own.queue);
    this.group = checkName("group", options.group ?? "__QUEUE_MODE__");
    this.concurrency = Math.ceil(
      Math.min(options.concurrency ?? DEFAULT_CONCURRENCY, defaults.concurrency ?? Infinity),
    );
    this.leaseMs = 1000 * Math.ceil(options.leaseSeconds ?? 60);
    this.batchSize = Math.ceil(options.batchSize ?? 500);
    this.handlerTimeout = handlerTimeout && Math.ceil(handlerTimeout);
    this.validate = options.validate;
    this.queueOptions = options.queueOptions ?? {};
    this.defersToQueue = backoff == null;
    this.#backoff = typeof backoff === "number" ? () => backoff : (backoff ?? defaultBackoff);
    if (startAt != null && startAt !== "oldest" && options.group == null) {
      throw new InvalidInputError("startAt needs a group, because the default group starts at the oldest message");
    }
    this.popQuery = {
      consumerGroup: options.group == null ? undefined : this.group,
      subscriptionMode: typeof startAt === "string" ? { oldest: "all", new: "new" }[startAt] : undefined,
      subscriptionFrom: startAt != null && typeof startAt !== "string" ? checkDate("startAt", startAt) : undefined,
      // A crash then counts towards maxDeliveries only against a message that the consumer has isolated.
      concurrent: true,
    };
  }

  backoff(attempt: number): number {
    try {
      return Math.min(checkDelay("its result", this.#backoff(attempt)), MAX_DELAY_MS);
    } catch (error) {
      this.log("error", "the backoff function failed, so the default applies", { error: describe(error) });
      return defaultBackoff(attempt);
    }
  }

  log(level: keyof Logger, text: string, values: object, error?: unknown): void {
    log(this.logger, level, text, { queue: this.queue, group: this.popQuery.consumerGroup, ...values }, error);
  }
}
