import type { HandlerContext } from "./call.js";
import { checkDate, checkDelay, checkFunction, checkName, checkNumber, checkOptions, MAX_TIMER_MS } from "./check.js";
import { describe, InvalidInputError } from "./errors.js";
import { log, type Logger } from "./log.js";
import type { Message } from "./message.js";
import { MAX_DELAY_MS, type Validate } from "./outcome.js";
import type { Query } from "./transport.js";
import { doubling } from "./wait.js";

/** The options of a consumer. Times are in milliseconds, unless their names say otherwise. */
export interface ConsumeOptions<T = unknown> {
  queue: string;
  /** Every group gets every message. The default is the queue's default group. */
  group?: string;
  /** The handlers that run at once, each on another partition. The default is 64. */
  concurrency?: number;
  /** How long a consumer that crashes blocks its partitions. It is renewed while handlers run. The default is 60. */
  leaseSeconds?: number;
  /**
   * How long a partition waits after a failure, or a function of the failed attempt that returns it. The default is
   * the queue's `retryDelay` if it has one, and otherwise a second, doubling up to 5 minutes.
   */
  backoff?: number | ((attempt: number) => number);
  /** Aborts the handler's signal, and fails the message unless the handler then succeeds. The default is no limit. */
  handlerTimeout?: number;
  /** Checks each payload. One that fails becomes a dead letter without retries, or halts a queue that halts. */
  validate?: Validate<T>;
  /** The most messages of one pop, and so of one batch. The default is 500. */
  batchSize?: number;
  /** Where a new group starts. An existing group is not moved. The default is the broker's, normally `oldest`. */
  startAt?: "oldest" | "new" | Date;
}

/** Handles one message. It completes the message by returning, and fails it by throwing. */
export type Handler<T = unknown> = (message: Message<T>, context: HandlerContext) => unknown;

/** Handles consecutive messages of one partition. After an error, it gets them again one at a time. */
export type BatchHandler<T = unknown> = (messages: Message<T>[], context: HandlerContext) => unknown;

const OPTIONS = "queue group concurrency leaseSeconds backoff handlerTimeout validate batchSize startAt".split(" ");
const FIRST_BACKOFF_MS = 1000;
const MAX_BACKOFF_MS = 300_000;

/** A wait varies by 10 % in either direction, so that partitions do not all return at once. */
export function defaultBackoff(attempt: number): number {
  return Math.ceil(doubling(FIRST_BACKOFF_MS, MAX_BACKOFF_MS, attempt, 0.9, 1.1));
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
  readonly popQuery: Query;
  /** The consumer has no `backoff`, so an active delay of the queue comes before the default. */
  readonly defersToQueue: boolean;
  readonly #backoff: (attempt: number) => number;

  constructor(
    options: ConsumeOptions,
    readonly handle: BatchHandler,
    readonly batches: boolean,
    private readonly logger: Logger,
  ) {
    checkOptions("consume", options, OPTIONS);
    const { backoff, handlerTimeout, startAt } = options;
    this.queue = checkName("queue", options.queue);
    this.group = checkName("group", options.group ?? "__QUEUE_MODE__");
    this.concurrency = checkNumber("concurrency", options.concurrency ?? 64, 1);
    this.leaseMs = 1000 * checkNumber("leaseSeconds", options.leaseSeconds ?? 60, 1, MAX_DELAY_MS / 1000);
    this.batchSize = checkNumber("batchSize", options.batchSize ?? 500, 1, 2 ** 31 - 1);
    if (handlerTimeout != null) this.handlerTimeout = checkNumber("handlerTimeout", handlerTimeout, 1, MAX_TIMER_MS);
    checkFunction("validate", (this.validate = options.validate));
    if (typeof backoff !== "function") checkNumber("backoff, unless it is a function,", backoff ?? 0, 0, MAX_DELAY_MS);
    this.defersToQueue = backoff == null;
    this.#backoff = typeof backoff === "number" ? () => backoff : (backoff ?? defaultBackoff);
    if (typeof startAt === "string" && startAt !== "oldest" && startAt !== "new") {
      throw new InvalidInputError(`startAt must be "oldest", "new" or a Date, and is ${JSON.stringify(startAt)}`);
    }
    if (startAt != null && startAt !== "oldest" && options.group == null) {
      throw new InvalidInputError("startAt needs a group, because the default group starts at the oldest message");
    }
    this.popQuery = {
      consumerGroup: options.group == null ? undefined : this.group,
      leaseSeconds: this.leaseMs / 1000,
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
