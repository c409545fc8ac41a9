// Combines the pushes of all callers into requests. A partition is in at most one request at a time, and its
// messages stay queued until they have a result, so a retry cannot reorder them.

import {
  DeliveryTimeoutError,
  ForbiddenError,
  InvalidInputError,
  QueenError,
  QueueFullError,
  UnavailableError,
} from "./errors.js";
import { withMember } from "./json.js";
import { log } from "./log.js";
import type { Outgoing } from "./outgoing.js";
import { checkResults, retryWait, type Transport } from "./transport.js";
import { now, sleep } from "./wait.js";

/** The result of a stored message. */
export interface PushResult {
  /**
   * `duplicate` means that the partition already had the transaction id, perhaps from an attempt whose response was
   * lost. `buffered` means that the message is in the broker's spool.
   */
  status: "queued" | "duplicate" | "buffered";
  id: string;
  transactionId: string;
  /** Where the message or its original is stored, unless it is buffered or delayed. */
  partitionId?: string;
  offset?: number;
}

/** Some messages of `pushMany` failed. The others are stored. */
export class PushManyError extends QueenError {
  override name = "PushManyError";

  constructor(
    /** The result or the error of each message, in the order of the call. */
    readonly results: (PushResult | QueenError)[],
  ) {
    const errors = results.filter((result) => result instanceof QueenError);
    super(`${errors.length} of ${results.length} messages failed: ${errors[0]?.message}`, { cause: errors[0] });
  }
}

const MAX_REQUESTS = 4;
const MAX_BATCH_MESSAGES = 1000;
const MAX_BATCH_LENGTH = 1 << 20;
/** The least time between two warnings about pushes that keep failing. */
const WARNING_INTERVAL_MS = 10_000;

interface Pending {
  item: string;
  transactionId: string;
  partition: Partition;
  deadline: number;
  resolve: (result: PushResult) => void;
  reject: (error: unknown) => void;
  settled?: boolean;
  next?: Pending;
}

interface Partition {
  key: string;
  queue: string;
  first?: Pending;
  last?: Pending;
  failures: number;
  /** Why the current attempt failed. Nothing later of the partition may be sent until the next one. */
  error?: UnavailableError;
}

interface ItemResult {
  status: PushResult["status"] | "failed";
  message_id: string;
  partitionId?: string;
  offset: number;
  error?: string;
  detail?: string;
}

export class Producer {
  readonly #partitions = new Map<string, Partition>();
  readonly #ready = new Set<Partition>();
  /** The partitions that wait for room in each full queue. */
  readonly #full = new Map<string, Partition[]>();
  #senders = 0;
  #starting = false;
  #warnedAt = -Infinity;

  constructor(private readonly transport: Transport) {}

  push({ members, payload }: Outgoing): Promise<PushResult> {
    const { queue, transactionId } = members;
    const key = `${queue.length}:${queue}${members.partition}`;
    let partition = this.#partitions.get(key);
    if (!partition) {
      this.#partitions.set(key, (partition = { key, queue, failures: 0 }));
      this.#makeReady([partition]);
    }
    return new Promise((resolve, reject) => {
      const deadline = now() + this.transport.deliveryTimeout;
      const item = withMember(members, "payload", payload);
      const pending = { item, transactionId, partition, deadline, resolve, reject };
      if (partition.last) partition.last.next = pending;
      partition.first ??= pending;
      partition.last = pending;
    });
  }

  #makeReady(partitions: Partition[]): void {
    for (const partition of partitions) this.#ready.add(partition);
    if (this.#ready.size === 0 || this.#starting || this.#senders >= MAX_REQUESTS) return;
    this.#starting = true;
    this.#senders++;
    void this.#send();
  }

  async #send(): Promise<void> {
    // The pushes that the caller makes before its next await join this request.
    await Promise.resolve();
    this.#starting = false;
    const batch = this.#take();
    this.#makeReady([]);
    const outage = await this.#attempt(batch);
    const failed = this.#release(new Set(batch.map((pending) => pending.partition)), outage !== undefined);
    if (outage && failed[0]) {
      // The sender waits itself, so a broker that is down gets few attempts however many partitions wait.
      await sleep(waitOf(failed[0]));
      for (const partition of this.#ready) if (!this.#trim(partition, outage)) this.#ready.delete(partition);
    }
    this.#senders--;
    this.#makeReady(failed);
  }

  #take(): Pending[] {
    const batch: Pending[] = [];
    let length = 0;
    const fits = ({ item }: Pending): boolean =>
      batch.length === 0 || (batch.length < MAX_BATCH_MESSAGES && length + item.length <= MAX_BATCH_LENGTH);
    for (const partition of this.#ready) {
      if (!fits(partition.first!)) break;
      this.#ready.delete(partition);
      partition.error = undefined;
      if (this.#full.get(partition.queue)?.push(partition)) continue;
      for (let pending = partition.first; pending && fits(pending); pending = pending.next) {
        batch.push(pending);
        length += pending.item.length;
      }
    }
    return batch;
  }

  /** Settles each message or sets the error of its partition. It returns an error that concerns all queues. */
  async #attempt(messages: Pending[]): Promise<UnavailableError | undefined> {
    const batch = messages.filter((pending) => !pending.partition.error);
    if (batch.length === 0) return undefined;
    try {
      const { json } = await this.transport.send<ItemResult[]>({
        method: "POST",
        path: "/api/v1/push",
        body: `{"items":[${batch.map((pending) => pending.item).join()}]}`,
        idempotent: true,
        attempts: 1,
        timeout: Math.min(this.transport.timeout, this.transport.deliveryTimeout),
      });
      applyResults(batch, checkResults(json, batch.length));
    } catch (error) {
      const [head, tail] = divide(batch, error);
      if (tail.length > 0) {
        const outage = await this.#attempt(head);
        if (outage) for (const { partition } of tail) partition.error ??= outage;
        return outage ?? this.#attempt(tail);
      }
      for (const pending of batch) {
        if (error instanceof UnavailableError) pending.partition.error = error;
        else fail(pending, error);
      }
      if (error instanceof UnavailableError && !(error instanceof QueueFullError)) return error;
    }
    return undefined;
  }

  /** Schedules what remains of a batch's partitions. After an outage, it returns those that failed instead. */
  #release(partitions: Set<Partition>, outage: boolean): Partition[] {
    const failed: Partition[] = [];
    for (const partition of partitions) {
      const { error, queue } = partition;
      partition.failures = error ? partition.failures + 1 : 0;
      if (!this.#trim(partition, error)) continue;
      if (error) this.#warn(queue, error);
      if (!error) this.#makeReady([partition]);
      else if (outage) failed.push(partition);
      else if (error instanceof QueueFullError) this.#awaitRoom(partition, error);
      else setTimeout(() => this.#makeReady([partition]), waitOf(partition));
    }
    return failed;
  }

  #awaitRoom(partition: Partition, error: QueueFullError): void {
    if (this.#full.get(partition.queue)?.push(partition)) return;
    const waiting = [partition];
    this.#full.set(partition.queue, waiting);
    setTimeout(() => {
      this.#full.delete(partition.queue);
      this.#makeReady(waiting.filter((each) => this.#trim(each, error)));
    }, waitOf(partition));
  }

  /**
   * Drops the settled messages of a partition, and reports whether it has others. Messages time out only after
   * a failure, so that a long backlog does not fail while the broker takes it.
   */
  #trim(partition: Partition, failure: Error | undefined): boolean {
    for (let pending; (pending = partition.first); partition.first = pending.next) {
      if (pending.settled) continue;
      if (!failure || now() < pending.deadline) return true;
      fail(pending, new DeliveryTimeoutError(pending.transactionId, failure));
    }
    this.#partitions.delete(partition.key);
    return false;
  }

  #warn(queue: string, error: Error): void {
    if (now() - this.#warnedAt < WARNING_INTERVAL_MS) return;
    this.#warnedAt = now();
    log(this.transport.logger, "warn", "a push failed and will be repeated", { queue, error: error.message });
  }
}

function waitOf(partition: Partition): number {
  return Math.min(retryWait(partition.failures, partition.error), partition.first!.deadline - now());
}

function fail(pending: Pending, error: unknown): void {
  pending.settled = true;
  pending.reject(error);
}

/** Divides a request that was rejected as a whole because of some of its messages. */
function divide(batch: Pending[], error: unknown): [Pending[], Pending[]] {
  if (error instanceof InvalidInputError) {
    const half = Math.ceil(batch.length / 2);
    return [batch.slice(0, half), batch.slice(half)];
  }
  if (!(error instanceof QueueFullError || error instanceof ForbiddenError)) return [batch, []];
  const queues = [...new Set(batch.map((pending) => pending.partition.queue))];
  const head = new Set(queues.slice(0, Math.ceil(queues.length / 2)));
  return [batch.filter((p) => head.has(p.partition.queue)), batch.filter((p) => !head.has(p.partition.queue))];
}

/** Settles each partition's messages up to its first failed one. The rest is sent again. */
function applyResults(batch: Pending[], results: ItemResult[]): void {
  const lastStored = new Map<Partition, number>();
  results.forEach(({ status }, i) => {
    if (status === "queued" || status === "buffered") lastStored.set(batch[i]!.partition, i);
  });
  results.forEach(({ status, message_id: id, partitionId, offset, error, detail }, i) => {
    const pending = batch[i]!;
    if (pending.partition.error) return;
    if (status === "queued" || status === "buffered" || status === "duplicate") {
      pending.settled = true;
      return pending.resolve({
        status,
        id,
        transactionId: pending.transactionId,
        ...(partitionId && { partitionId, offset }),
      });
    }
    const message = [error ?? "the message was not stored", detail].filter(Boolean).join(": ");
    // If a later message is stored, a retry would put this one behind it.
    if ((lastStored.get(pending.partition) ?? -1) > i) fail(pending, new QueenError(message));
    else pending.partition.error = new UnavailableError(message);
  });
}
