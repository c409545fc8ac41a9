// Combines the pushes of all callers into requests. A partition is in at most one request at a time, and its
// messages stay queued until they have a result, so a retry cannot reorder them. An unordered message counts as a partition of its own.

import { PushBuffer, sizeOf } from "./buffer.js";
import { detached } from "./context.js";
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
import { isFiltered } from "./responses.js";
import { sending } from "./telemetry.js";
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

const MAX_REQUESTS_PER_QUEUE = 4;
const MAX_REQUESTS = 64;
/** Up to this many queues get requests of their own, so that a slow one holds up no other. More share requests. */
const MAX_SEPARATE_QUEUES = 16;
const MAX_BATCH_MESSAGES = 1000;
const MAX_BATCH_LENGTH = 1 << 20;
/** The least time between two warnings about pushes that keep failing. */
const WARNING_INTERVAL_MS = 10_000;

interface Pending {
  item: string;
  size: number;
  transactionId: string;
  partition: Partition;
  deadline: number;
  resolve: (result: PushResult) => void;
  reject: (error: unknown) => void;
  settled?: boolean;
  next?: Pending;
}

/** The pushes to one queue. */
interface Backlog {
  queue: string;
  partitions: Map<Partition["name"], Partition>;
  /** The partitions that wait for a request. */
  ready: Set<Partition>;
  /** The partitions that wait for room, while the queue is full. */
  full?: Partition[];
  /** For each partition, the end of the asynchronous validations that later pushes must not overtake. */
  validating?: Map<Partition["name"], Promise<unknown>>;
  requests: number;
  bytes: number;
  /** Returns the memory of a push that has its result. */
  free: (size: number) => void;
}

interface Partition {
  name: string | symbol;
  backlog: Backlog;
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
  readonly buffer: PushBuffer;
  readonly #backlogs = new Map<string, Backlog>();
  /** The queues that have ready partitions and may have another request. */
  readonly #ready = new Set<Backlog>();
  #senders = 0;
  #starting = false;
  #warnedAt = -Infinity;

  constructor(private readonly transport: Transport) {
    this.buffer = new PushBuffer(transport.maxPendingBytes);
  }

  /** Returns how much of the buffer the pushes to a queue take. */
  heldBy(queue: string): number {
    return this.#backlogs.get(queue)?.bytes ?? 0;
  }

  push(message: Outgoing): Promise<PushResult> {
    const { queue, ordered } = message.members;
    const partition = ordered === false ? Symbol() : message.members.partition;
    const size = sizeOf(message);
    if (!this.buffer.fits(size, this.heldBy(queue))) return Promise.reject(this.buffer.rejection());
    const backlog = this.#backlogs.get(queue) ?? this.#open(queue);
    backlog.bytes += size;
    this.buffer.used += size;
    const enqueue = (): Promise<PushResult> =>
      sending(this.transport, [message], () => this.#enqueue(backlog, partition, message, size));
    const earlier = backlog.validating?.get(partition);
    if (!earlier && !message.validation) return enqueue();

    const validating = (backlog.validating ??= new Map<Partition["name"], Promise<unknown>>());
    const checked = Promise.all([message.validation, earlier]).then(([error]) => error);
    validating.set(partition, checked);
    return checked.then((error) => {
      if (validating.get(partition) === checked) validating.delete(partition);
      if (!error) return enqueue();
      backlog.free(size);
      throw error;
    });
  }

  #enqueue(
    backlog: Backlog,
    name: Partition["name"],
    { members, payload }: Outgoing,
    size: number,
  ): Promise<PushResult> {
    const { transactionId } = members;
    let partition = backlog.partitions.get(name);
    if (!partition) {
      backlog.partitions.set(name, (partition = { name, backlog, failures: 0 }));
      this.#makeReady([partition]);
    }
    return new Promise((resolve, reject) => {
      const deadline = now() + this.transport.deliveryTimeout;
      const item = withMember(members, "payload", payload);
      const pending = { item, size, transactionId, partition, deadline, resolve, reject };
      if (partition.last) partition.last.next = pending;
      partition.first ??= pending;
      partition.last = pending;
    });
  }

  #open(queue: string): Backlog {
    const free = (size: number): void => {
      if ((backlog.bytes -= size) === 0) this.#backlogs.delete(queue);
      this.buffer.release(size);
    };
    const backlog: Backlog = { queue, partitions: new Map(), ready: new Set(), requests: 0, bytes: 0, free };
    this.#backlogs.set(queue, backlog);
    return backlog;
  }

  #makeReady(partitions: Partition[]): void {
    for (const partition of partitions) {
      partition.backlog.ready.add(partition);
      this.#update(partition.backlog);
    }
    if (this.#ready.size === 0 || this.#starting || this.#senders >= MAX_REQUESTS) return;
    this.#starting = true;
    this.#senders++;
    // The request serves many callers, so it has the context of none.
    void detached(() => this.#send());
  }

  #update(backlog: Backlog): void {
    if (backlog.ready.size > 0 && backlog.requests < MAX_REQUESTS_PER_QUEUE) this.#ready.add(backlog);
    else this.#ready.delete(backlog);
  }

  async #send(): Promise<void> {
    // The pushes that the caller makes before its next await join this request.
    await Promise.resolve();
    this.#starting = false;
    const [batch, backlogs] = this.#take();
    this.#makeReady([]);
    const outage = await this.#attempt(batch);
    const failed = this.#release(new Set(batch.map((pending) => pending.partition)), outage !== undefined);
    if (outage && failed[0]) {
      // The sender waits itself, so a broker that is down gets few attempts however many partitions wait.
      await sleep(waitOf(failed[0]));
      for (const { ready } of backlogs) for (const each of ready) if (!this.#trim(each, outage)) ready.delete(each);
    }
    for (const backlog of backlogs) {
      backlog.requests--;
      this.#update(backlog);
    }
    this.#senders--;
    this.#makeReady(failed);
  }

  /** Returns the messages of the next request, and their queues. */
  #take(): [Pending[], Backlog[]] {
    const batch: Pending[] = [];
    const backlogs: Backlog[] = [];
    let length = 0;
    const fits = ({ item }: Pending): boolean =>
      batch.length === 0 || (batch.length < MAX_BATCH_MESSAGES && length + item.length <= MAX_BATCH_LENGTH);
    const combines = this.#ready.size > MAX_SEPARATE_QUEUES;
    for (const backlog of this.#ready) {
      const [next] = backlog.ready;
      if ((backlogs.length > 0 && !combines) || !fits(next!.first!)) break;
      backlogs.push(backlog);
      for (const partition of backlog.ready) {
        if (!fits(partition.first!)) break;
        backlog.ready.delete(partition);
        partition.error = undefined;
        if (backlog.full?.push(partition)) continue;
        for (let pending = partition.first; pending && fits(pending); pending = pending.next) {
          batch.push(pending);
          length += pending.item.length;
        }
      }
    }
    for (const backlog of backlogs) {
      backlog.requests++;
      // What remains of it goes behind the other queues.
      this.#ready.delete(backlog);
      this.#update(backlog);
    }
    return [batch, backlogs];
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
        tokenAttempts: this.transport.maxAttempts,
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
      const { error } = partition;
      partition.failures = error ? partition.failures + 1 : 0;
      if (!this.#trim(partition, error)) continue;
      if (error) this.#warn(partition.backlog.queue, error);
      if (!error) this.#makeReady([partition]);
      else if (outage) failed.push(partition);
      else if (error instanceof QueueFullError) this.#awaitRoom(partition, error);
      else setTimeout(() => this.#makeReady([partition]), waitOf(partition));
    }
    return failed;
  }

  #awaitRoom(partition: Partition, error: QueueFullError): void {
    const { backlog } = partition;
    if (backlog.full?.push(partition)) return;
    const waiting = (backlog.full = [partition]);
    setTimeout(() => {
      backlog.full = undefined;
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
    partition.backlog.partitions.delete(partition.name);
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

/** The room is free before the caller goes on, so a loop that awaits each push is never rejected. */
function settle(pending: Pending): void {
  pending.settled = true;
  pending.partition.backlog.free(pending.size);
}

function fail(pending: Pending, error: unknown): void {
  settle(pending);
  pending.reject(error);
}

/** Divides a request that was rejected as a whole because of some of its messages. */
function divide(batch: Pending[], error: unknown): [Pending[], Pending[]] {
  if (error instanceof InvalidInputError || isFiltered(error)) {
    const half = Math.ceil(batch.length / 2);
    return [batch.slice(0, half), batch.slice(half)];
  }
  if (!(error instanceof QueueFullError || error instanceof ForbiddenError)) return [batch, []];
  const queues = [...new Set(batch.map((pending) => pending.partition.backlog))];
  const head = new Set(queues.slice(0, Math.ceil(queues.length / 2)));
  return [batch.filter((p) => head.has(p.partition.backlog)), batch.filter((p) => !head.has(p.partition.backlog))];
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
      settle(pending);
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
