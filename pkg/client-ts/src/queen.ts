import { checkFunction, checkName, checkNumber, checkOptions, MAX_TIMER_MS } from "./check.js";
import { type Configured, configureRequest, logWarnings } from "./configure.js";
import type { SqlTransaction } from "./drivers.js";
import { InvalidInputError, NotFoundError } from "./errors.js";
import { type Given, nameOf, type Queue } from "./job.js";
import { encode } from "./json.js";
import * as keys from "./keys.js";
import { checkLimits, type Limits, limitsOf } from "./limits.js";
import type { Message } from "./message.js";
import { DEFAULT_CONCURRENCY, HANDLING_OPTIONS } from "./options.js";
import { prepare, PUSH_OPTIONS, type PushItem, type PushOptions, requireValid } from "./outgoing.js";
import { Producer, type PushResult } from "./producer.js";
import { BulkLoad } from "./push-many.js";
import type { QueueOptions } from "./queue-options.gen.js";
import { sharesWork } from "./runtime.js";
import type { BatchHandler, Handler, Subscription } from "./settings.js";
import * as sql from "./sql.js";
import { sending } from "./telemetry.js";
import { TimerSender } from "./timer-sender.js";
import * as timers from "./timers.js";
import { Operations, type Transaction, type TransactionResult } from "./transaction.js";
import { path, type QueenOptions, type Query, Transport, withQuery } from "./transport.js";
import { waitFor, type WaitOptions, type WaitState } from "./waits.js";
import { type Consumer, Worker, type WorkerOptions } from "./worker.js";

/** The options of a raw call. */
export interface RequestOptions {
  query?: Query;
  /** Sent as JSON. */
  body?: unknown;
  /** Allows a repeat after an attempt that may have taken effect. A GET has it, except a pop with `autoAck`. */
  idempotent?: boolean;
  /** Replaces the client's `timeout`, as a long poll may need. */
  timeout?: number;
}

const AUTO_ACK = /[?&](auto[_-]?ack|commit[_-]?on[_-]?delivery)=(?!(false|0|no)(&|$))/i;

/**
 * A client of one Queen installation. One serves a whole program. It connects on demand and needs no closing.
 *
 * ```ts
 * const queen = new Queen({ url: "http://localhost:6632" });
 * await queen.push("orders", { id: 7 }, { partition: "customer-7" });
 * ```
 */
export class Queen {
  readonly #transport: Transport;
  readonly #timers: TimerSender;
  #shared: Producer | undefined;

  constructor(options: QueenOptions = {}) {
    this.#transport = new Transport(options);
    this.#timers = new TimerSender(this.#transport);
  }

  /** On an edge runtime, only the calls before the next `await` share it. They are known to belong to one request. */
  get #producer(): Producer {
    if (!this.#shared && !sharesWork) void Promise.resolve().then(() => (this.#shared = undefined));
    return (this.#shared ??= new Producer(this.#transport));
  }

  /**
   * Stores a message, and creates its queue and partition if needed. Concurrent pushes share requests, and those to
   * one partition are stored in the order of the calls. Outages and full queues are waited out for `deliveryTimeout`.
   * Beyond `maxPendingBytes` of pushes that have no result yet, it rejects with a `BufferFullError`.
   */
  async push<T>(queue: Queue<T>, data: Given<T>, options: PushOptions = {}): Promise<PushResult> {
    return this.#producer.push(prepare("push", PUSH_OPTIONS, queue, data, options));
  }

  /**
   * Pushes the messages of an iterable or an async iterable in order, and reads it no faster than there is room. If some
   * fail, it throws a `PushManyError`. For all or none, use a transaction.
   */
  async pushMany<T>(
    queue: Queue<T>,
    messages: Iterable<PushItem<Given<T>>> | AsyncIterable<PushItem<Given<T>>>,
  ): Promise<PushResult[]> {
    return new BulkLoad(this.#producer, queue).run(messages);
  }

  /**
   * Makes a worker, which handles several queues with one limit on its handlers.
   *
   * ```ts
   * await queen.worker({ group: "mailer" }).handle(welcome, sendWelcome).handle(receipt, sendReceipt).run();
   * ```
   */
  worker(options: WorkerOptions = {}): Worker {
    checkOptions("worker", options, HANDLING_OPTIONS);
    return new Worker(this.#transport, { ...options, concurrency: options.concurrency ?? DEFAULT_CONCURRENCY });
  }

  /**
   * Starts to call a handler for each message: partitions in parallel, and each in order. Delivery is at least once.
   * A handler that throws uses one of the queue's retries, unless it throws `RetryAfter` or `GiveUp`.
   */
  consume<T = unknown>(queue: Subscription<T>, handler: Handler<T>): Consumer {
    return new Worker(this.#transport, {}).handle(queue, handler).start();
  }

  /**
   * Is `consume` for a handler that takes up to `batchSize` messages of one partition. After an error it gets them
   * again one at a time, so that only the message that fails uses a retry. `RetryAfter` delays them all.
   */
  consumeBatch<T = unknown>(queue: Subscription<T>, handler: BatchHandler<T>): Consumer {
    return new Worker(this.#transport, {}).handleBatch(queue, handler).start();
  }

  /**
   * Commits what `build` adds, at most once. A `RollbackError` means that nothing was applied. After a lost response
   * the commit is repeated where that is safe, and any remaining doubt is an `OutcomeUnknownError`.
   *
   * ```ts
   * await queen.transaction((tx) => tx.ack(message).push("thumbnails", message.data));
   * ```
   */
  async transaction(build: (tx: Transaction) => unknown): Promise<TransactionResult> {
    checkFunction("the argument of transaction", build ?? null);
    const operations = new Operations(this.#transport);
    await build(operations);
    return operations.commit();
  }

  /**
   * Sends a message if and when your transaction on Queen's database commits, and returns its id. The database role
   * needs `queen.grant_application`, which also selects the tenant. A sweeper must be running.
   *
   * The id is `null` for a duplicate of a delayed message that still waits. A delayed message that turns out to be a
   * duplicate when it is due becomes a dead letter.
   */
  async sendTx<T>(
    tx: SqlTransaction,
    queue: Queue<T>,
    data: Given<T>,
    options: PushOptions = {},
  ): Promise<string | null> {
    const message = prepare("sendTx", PUSH_OPTIONS, queue, data, options);
    if (message.validation) await requireValid([message]);
    return sending(this.#transport, [message], () => sql.send(tx, message));
  }

  /**
   * Completes a message, and the earlier ones of its partition, if and when your transaction commits. Call it first:
   * it checks the lease and locks the cursor. The handler must throw unless the transaction has committed.
   */
  async ackTx(tx: SqlTransaction, message: Message): Promise<void> {
    return sql.ack(tx, message);
  }

  /** Sets the given options of a queue, keeps the others, and returns them all. `null` restores a default. */
  async configure(queue: Queue, options: QueueOptions): Promise<QueueOptions> {
    const { json: response } = await this.#transport.send<Configured>(configureRequest(nameOf(queue), options));
    logWarnings(this.#transport.logger, nameOf(queue), response);
    return { ...response.options, namespace: response.namespace, task: response.task };
  }

  /**
   * Replaces the rate limits of a group, and returns them with their bursts. The queue must exist, but the group need
   * not. Setting the same limits again changes nothing, so a program can call it at every start.
   */
  async setLimits(queue: Queue, group: string, limits: Limits): Promise<Limits> {
    return limitsOf(
      await this.request("PUT", `${groupPath(queue, group)}/limits`, { body: checkLimits(limits), idempotent: true }),
    );
  }

  /** Returns the rate limits of a group, which are `{}` if it has none. */
  async getLimits(queue: Queue, group: string): Promise<Limits> {
    return limitsOf(await this.request("GET", `${groupPath(queue, group)}/limits`));
  }

  /** Removes the rate limits of a group. */
  async deleteLimits(queue: Queue, group: string): Promise<void> {
    await this.request("DELETE", `${groupPath(queue, group)}/limits`, { idempotent: true });
  }

  /**
   * Resolves when a group has passed a message, a partition or a queue, cannot do so, or the time is up. None of these
   * rejects, so compare the state with `"completed"`. Outages are waited out, and reject only if they outlast the time.
   * An abort of `signal` rejects with its reason.
   */
  async waitFor(queue: Queue, group: string, options: WaitOptions = {}): Promise<WaitState> {
    return waitFor(this.#transport, `${groupPath(queue, group)}/wait`, options);
  }

  /** Pushes a message later. It replaces the timer that has the same queue and key. A sweeper must be running. */
  async setTimer<T>(queue: Queue<T>, key: string, data: Given<T>, options: timers.TimerOptions): Promise<timers.Timer> {
    const { message, text } = timers.timerOperation(queue, key, data, options);
    await requireValid([message]);
    return sending(this.#transport, [message], () => this.#timers.set(message.members.queue, key, text()));
  }

  /** Cancels a timer. */
  async cancelTimer(queue: Queue, key: string): Promise<timers.CancelResult> {
    return (await this.request<{ status: timers.CancelResult }>("DELETE", path`/api/v1/timers/${nameOf(queue)}/${key}`))
      .status;
  }

  /**
   * Pushes a message again and again. It replaces the schedule that has the same queue and key, and an unchanged
   * timing keeps its next instant, so a program can set its schedules at every start.
   */
  async setSchedule<T>(
    queue: Queue<T>,
    key: string,
    data: Given<T>,
    options: timers.ScheduleOptions,
  ): Promise<timers.Schedule> {
    const body = await timers.scheduleBody(queue, data, options);
    const request = { method: "PUT", path: path`/api/v1/schedules/${nameOf(queue)}/${key}`, body, idempotent: true };
    return timers.scheduleOf((await this.#transport.send<timers.Schedule>(request)).json);
  }

  /** Returns a schedule, or `undefined` if there is none. */
  async getSchedule(queue: Queue, key: string): Promise<timers.Schedule | undefined> {
    try {
      return timers.scheduleOf(await this.request("GET", path`/api/v1/schedules/${nameOf(queue)}/${key}`));
    } catch (error) {
      // A wrong url also gets a 404.
      if (error instanceof NotFoundError && error.message.startsWith("Schedule not found")) return undefined;
      throw error;
    }
  }

  /** Deletes a schedule. A missing one is not an error. */
  async deleteSchedule(queue: Queue, key: string): Promise<void> {
    await this.request("DELETE", path`/api/v1/schedules/${nameOf(queue)}/${key}`, { idempotent: true });
  }

  /** Returns the value of a key, or `undefined` if there is none. */
  async getKey<T = unknown>(namespace: string, key: string): Promise<keys.KeyValue<T> | undefined> {
    const result = await keys.applyKey<T>(this.#transport, keys.getOperation(namespace, key), true);
    return result.applied ? { value: result.value, text: result.text, version: result.version } : undefined;
  }

  /** Writes a key. With `expect`, check `applied` in the result. */
  async putKey<T>(namespace: string, key: string, value: T, options: keys.PutOptions): Promise<keys.KeyResult<T>> {
    const operation = keys.putOperation(namespace, key, value, options);
    return keys.applyKey(this.#transport, operation, options.expect === undefined);
  }

  /** Adds to the number in a key. A missing key counts as 0. */
  async incrKey(namespace: string, key: string, options: keys.IncrOptions): Promise<keys.KeyResult<number>> {
    return keys.applyKey(this.#transport, keys.incrOperation(namespace, key, options), false);
  }

  /** Deletes a key. `applied` is false if there was none, or if it has another version than `expect`. */
  async deleteKey(namespace: string, key: string, options: keys.DeleteOptions = {}): Promise<keys.KeyResult> {
    return keys.applyKey(this.#transport, keys.deleteOperation(namespace, key, options), false);
  }

  /**
   * Calls any route of the API, and returns its JSON, or `undefined` for a 204. Escape the names in `path` with
   * `encodeURIComponent`.
   */
  async request<T = unknown>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
    checkOptions("request", options, ["query", "body", "idempotent", "timeout"]);
    // An empty name would select another route, for example all queues instead of one.
    if (!/^(\/[^/?#\s]+)+(\?[^#\s]*)?$/.test(path) || !/^(GET|POST|PUT|DELETE)$/i.test(method)) {
      throw new InvalidInputError(`${method} ${path} is not GET, POST, PUT or DELETE with a path of escaped names`);
    }
    const isRead = method.toUpperCase() === "GET";
    if (isRead && options.body !== undefined) throw new InvalidInputError("a GET cannot have a body; use query");
    const { json } = await this.#transport.send<T>({
      method: method.toUpperCase(),
      path,
      query: options.query,
      body: options.body === undefined ? undefined : encode(options.body),
      idempotent: options.idempotent ?? (isRead && !AUTO_ACK.test(withQuery(path, options.query))),
      timeout: checkNumber("timeout", options.timeout ?? this.#transport.timeout, 1, MAX_TIMER_MS),
    });
    return json;
  }
}

function groupPath(queue: Queue, group: string): string {
  return path`/api/v1/consumer-groups/${checkName("the group", group)}/queues/${nameOf(queue)}`;
}
