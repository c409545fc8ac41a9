// A client for tests, which responds to its own requests.

import { checkOptions } from "./check.js";
import type { Fetch } from "./http.js";
import { type Given, nameOf, type Queue } from "./job.js";
import { decode, encode, randomId } from "./json.js";
import { type Message, originOf } from "./message.js";
import { PUSH_OPTIONS, type PushOptions } from "./outgoing.js";
import { Queen } from "./queen.js";

/** A message that a `Recorder` was given. */
export interface Recorded<T = unknown> {
  queue: string;
  partition: string;
  ordered?: false;
  transactionId: string;
  data: T;
  headers?: Record<string, string>;
  delayMs?: number;
  deliverAt?: Date;
}

interface Item extends Omit<Recorded, "data" | "deliverAt"> {
  type?: string;
  payload: unknown;
  deliverAt?: string;
}

type Operation = Record<string, unknown>;
type KeyOperation = Operation & Partial<Record<"expect" | "delta" | "min" | "max", number>>;
type Keys = Map<string, { value: unknown; version: number }>;
type Body = Operation & { items: Item[]; operations: (Item & KeyOperation)[]; kv: KeyOperation[]; timers: Operation[] };

class Rejection {
  constructor(
    readonly status: number,
    readonly error: string,
  ) {}
}

const addressOf = ({ queue, partition, ordered, transactionId }: Item) =>
  JSON.stringify([queue, partition, ordered, transactionId]);

const NO_SCHEDULE = { cron: null, timezone: null, everyMs: null, paused: false, nextAt: null, lastAt: null };

/**
 * A client that needs no broker and no database. It keeps the messages of `push`, `pushMany`, `sendTx` and
 * transactions, and accepts acks. Keys, timers and schedules are kept in memory, where they neither expire nor fire.
 * Its workers get no messages, `waitFor` returns `completed` at once, and `configure` has no effect. Any other call
 * throws an `InvalidInputError`.
 */
export class Recorder extends Queen {
  readonly messages: Recorded[] = [];
  /** The writes of keys, timers and schedules, in the JSON of the API. A timer's payload is decoded. */
  readonly operations: Operation[] = [];
  #keys: Keys = new Map();
  #version = 0;
  /** Where each message is stored, by its address. */
  readonly #stored = new Map<string, { messageId: string; partitionId?: string; offset?: number }>();
  readonly #partitions = new Map<string, { partitionId: string; length: number }>();
  readonly #timers = new Set<string>();
  readonly #schedules = new Map<string, object>();

  constructor() {
    const fetch: Fetch = (url, { method, body = "{}" }) => {
      const route = url.split("?")[0]!.split("/").slice(5).map(decodeURIComponent);
      const response = this.#respond(method, route, decode(body) as Body);
      // Jest's jsdom environment has no Response.
      const status = response instanceof Rejection ? response.status : 200;
      return Promise.resolve({ status, headers: { get: () => null }, text: () => Promise.resolve(encode(response)) });
    };
    // Its calls wait for no timer, which a test may have replaced.
    super({ fetch: Object.assign(fetch, { inMemory: true }) });
  }

  /** Returns the messages of one queue. Their data has gone through JSON. */
  sent<T>(queue: Queue<T>): Recorded<T>[] {
    return this.messages.filter((message) => message.queue === nameOf(queue)) as Recorded<T>[];
  }

  override async sendTx<T>(
    _tx: unknown,
    queue: Queue<T>,
    data: Given<T>,
    options: PushOptions = {},
  ): Promise<string | null> {
    checkOptions("sendTx", options, PUSH_OPTIONS);
    const { id, status } = await this.push(queue, data, options);
    return status === "duplicate" && (options.delayMs || options.deliverAt) ? null : id;
  }

  override ackTx(_tx: unknown, message: Message): Promise<void> {
    return Promise.resolve().then(() => void originOf(message));
  }

  #respond(method: string, [route, queue, key, , action]: string[], body: Body): object {
    if (route === "pop") return { messages: [] };
    if (route === "configure") return { options: body.options };
    if (route === "consumer-groups" && action === "wait") return { state: "completed" };
    if (route === "push") return body.items.map((item) => this.#record(item));
    if (route === "transaction") return this.#commit(body);
    if (route === "kv" && !queue) return this.#commit({ operations: [], kv: body.operations, timers: [] });
    if (route === "timers" && method === "POST") return { results: body.operations.map((op) => this.#timer(op)) };
    if (route === "timers" && method === "DELETE") return this.#timer({ op: "cancel", queue, timerKey: key });
    if (route === "schedules" && key) return this.#schedule(method, { queue, key }, body);
    const error = "a Recorder takes only pushes, pops, waits, transactions, keys, timers and schedules";
    return new Rejection(400, error);
  }

  #commit({ operations, kv, timers }: Pick<Body, "operations" | "kv" | "timers">): object {
    const names = kv.map(({ ns, key }) => JSON.stringify([ns, key]));
    if (new Set(names).size < names.length) return { reason: "bad_request", error: "kv_duplicate_key_in_call" };
    if (operations.some((item) => item.type === "push" && this.#stored.has(addressOf(item))))
      return { reason: "duplicate" };
    const keys = new Map(this.#keys);
    const written = kv.map((operation) => this.#key(keys, operation));
    const beside = operations.length + timers.length > 0;
    const required = kv.map(
      ({ op, expect, required }) => required ?? (beside && (op === "incr" || expect !== undefined)),
    );
    if (written.some(({ applied }, i) => required[i] && !applied)) return { reason: "kv_precondition" };
    this.#keys = keys;
    this.operations.push(...kv.filter(({ op }) => op !== "get"));
    const pushed = operations.map((item) => (item.type === "push" ? this.#record(item) : {}));
    return { success: true, results: [...pushed, ...written, ...timers.map((timer) => this.#timer(timer))] };
  }

  #key(keys: Keys, { op, ns, key, value, expect, delta = 0, min = -Infinity, max = Infinity }: KeyOperation) {
    const name = JSON.stringify([ns, key]);
    const current = keys.get(name);
    const refused = (reason?: string) => ({ ...current, applied: false, reason });
    if (op === "get") return { ...current, applied: current !== undefined };
    if (!current && (expect || op === "delete")) return refused("absent");
    if (current && expect !== undefined && expect !== current.version) return refused(expect ? "version" : "exists");
    if (op === "delete") return { ...current, applied: keys.delete(name) };
    if (op === "incr") {
      const before = current ? current.value : 0;
      if (typeof before !== "number" && typeof before !== "bigint") return { ...refused("type"), value: 0 };
      const whole = [before, delta].every((term) => typeof term === "bigint" || Number.isInteger(term));
      const sum = whole ? BigInt(before) + BigInt(delta) : Number(before) + Number(delta);
      if (sum < min || sum > max) return { ...refused("limit"), value: before };
      value = sum;
    }
    return { ...keys.set(name, { value, version: ++this.#version }).get(name), applied: true };
  }

  #timer(timer: Operation): object {
    const name = JSON.stringify([timer.queue, timer.timerKey]);
    const existed = this.#timers.delete(name);
    if (timer.op === "cancel") {
      this.operations.push(timer);
      return { status: existed ? "cancelled" : "absent" };
    }
    const { payloadJson, ...members } = timer;
    this.operations.push({ ...members, payload: payloadJson });
    this.#timers.add(name);
    const deliverAt = new Date(Date.now() + Number(timer.delayMs));
    return { ok: true, status: existed ? "rescheduled" : "scheduled", deliverAt };
  }

  #schedule(method: string, address: object, body: Operation): object {
    const name = JSON.stringify(address);
    if (method !== "GET") this.operations.push({ op: `${method.toLowerCase()}Schedule`, ...address, ...body });
    if (method === "DELETE") return { deleted: this.#schedules.delete(name) };
    if (method === "PUT") this.#schedules.set(name, { ...NO_SCHEDULE, lastError: null, ...body });
    return this.#schedules.get(name) ?? new Rejection(404, "Schedule not found");
  }

  #record(item: Item) {
    const { queue, partition, transactionId, payload, headers, delayMs, deliverAt } = item;
    const known = this.#stored.get(addressOf(item));
    const stored = known ?? { messageId: randomId(), ...(delayMs || deliverAt ? {} : this.#append(item)) };
    const recorded: Recorded = { queue, partition, transactionId, data: payload };
    if (item.ordered === false) recorded.ordered = false;
    if (headers) recorded.headers = headers;
    if (delayMs) recorded.delayMs = delayMs;
    if (deliverAt) recorded.deliverAt = new Date(deliverAt);
    if (!known) this.messages.push(recorded);
    this.#stored.set(addressOf(item), stored);
    return {
      status: known ? "duplicate" : "queued",
      duplicate: Boolean(known),
      message_id: stored.messageId,
      transactionId,
      ...stored,
    };
  }

  #append({ queue, partition, ordered }: Item) {
    const name = JSON.stringify([queue, partition, ordered]);
    const { partitionId, length } = this.#partitions.get(name) ?? { partitionId: randomId(), length: 0 };
    this.#partitions.set(name, { partitionId, length: length + 1 });
    return { partitionId, offset: length };
  }
}
