import type { Contact } from "./contact.js";
import { describe, UnavailableError } from "./errors.js";
import type { Lease } from "./lease.js";
import type { Ack, Popped } from "./message.js";
import { isFiltered } from "./responses.js";
import type { Settings } from "./settings.js";
import { path, retryWait } from "./transport.js";
import { type Flag, now, Semaphore, sleep } from "./wait.js";

const MAX_REQUESTS = 16;
/** How long a consumer remembers whether its queue has a retry delay, and how long it waits to find out. */
const OPTIONS_TTL_MS = 10_000;
const OPTIONS_TIMEOUT_MS = 10_000;
/** After an error it asks again before a message has used its retries. */
const OPTIONS_RETRY_MS = 500;
/** A firewall that has rejected this many acks one by one rejects everything, so the rest waits for the next attempt. */
const MAX_FILTERED_ACKS = 8;
/** Firewalls reject texts that look like stack traces or SQL. */
const PLAIN_ERROR = "the handler failed and a proxy rejected the text of its error";

interface AckResult {
  success: boolean;
  code?: string;
  halted?: boolean;
  dlq?: boolean;
}

/** One attempt to write acks, which may take several requests. */
interface Attempt {
  left: Ack[];
  failure?: unknown;
  filtered: number;
}

/** Writes the acks of a consumer. */
export class AckWriter {
  readonly requests = new Semaphore(MAX_REQUESTS);
  #queueDelays = Promise.resolve(false);
  #askAt = -Infinity;

  constructor(
    private readonly contact: Contact,
    private readonly settings: Settings,
    private readonly abort: Flag,
  ) {}

  /**
   * Repeats acks that fail for a temporary reason until their lease expires, when their messages return anyway.
   * Failures of messages that the group has passed need no lease, and are repeated for as long as a new one would last.
   */
  async write(lease: Lease | undefined, acks: Ack[]): Promise<void> {
    const began = now();
    const failed = acks.filter((ack) => ack.status === "failed");
    if (lease && this.settings.defersToQueue && failed.length > 0 && (await this.#queueHasDelay())) {
      for (const ack of failed) delete ack.delayMs;
    }
    for (let failures = 1; acks.length > 0; failures++) {
      const attempt: Attempt = { left: [], filtered: 0 };
      await this.#attempt(lease, acks, attempt);
      const { failure } = attempt;
      if ((acks = attempt.left).length === 0) return;
      if (now() > (lease?.expires ?? began + this.settings.leaseMs) || this.abort.isSet) {
        const values = { acks: acks.length, error: describe(failure ?? "the database failed") };
        const effect = lease ? "may be delivered again" : "may count as completed";
        return this.settings.log("warn", `acks were not written, so their messages ${effect}`, values);
      }
      await sleep(retryWait(failures, failure), this.abort);
    }
  }

  /** Sends acks, and divides a request that a firewall rejects until the ack that it objects to is alone. */
  async #attempt(lease: Lease | undefined, acks: Ack[], attempt: Attempt): Promise<void> {
    const hasFailed = attempt.failure !== undefined && !isFiltered(attempt.failure);
    if (hasFailed || attempt.filtered >= MAX_FILTERED_ACKS) return void (attempt.left = attempt.left.concat(acks));
    try {
      const results = await this.send(acks);
      attempt.left = attempt.left.concat(acks.filter((ack, i) => this.#mustRepeat(lease, ack, results[i]!)));
    } catch (error) {
      if (!this.contact.isTemporary(error)) throw error;
      const [first] = acks as [Ack];
      if (isFiltered(error) && acks.length > 1) {
        const half = Math.ceil(acks.length / 2);
        await this.#attempt(lease, acks.slice(0, half), attempt);
        return this.#attempt(lease, acks.slice(half), attempt);
      }
      if (isFiltered(error) && (first.error ?? PLAIN_ERROR) !== PLAIN_ERROR) {
        return this.#attempt(lease, [{ ...first, error: PLAIN_ERROR }], attempt);
      }
      attempt.left = attempt.left.concat(acks);
      attempt.failure = error;
      if (isFiltered(error)) attempt.filtered++;
    }
  }

  /** Sends acks once. */
  async send(acks: Ack[]): Promise<AckResult[]> {
    if (!(await this.requests.acquire(this.abort))) throw new UnavailableError("the consumer has stopped");
    try {
      const body = JSON.stringify({ consumerGroup: this.settings.group, acknowledgments: acks });
      const request = { method: "POST", path: "/api/v1/ack/batch", body, idempotent: true, abort: this.abort };
      // A second attempt reaches the next broker even if the lease seems to have expired.
      const isValid = (json: unknown): boolean => Array.isArray(json) && json.length === acks.length;
      return (await this.contact.send<AckResult[]>({ ...request, attempts: 2 }, isValid)).json;
    } finally {
      this.requests.release();
    }
  }

  /** Reports whether the group has passed a message. Only the cursor shows a rollback to a savepoint. */
  async hasPassed({ consumerGroup, partition, ordered, offset }: Popped): Promise<boolean> {
    const { json } = await this.contact.transport.send<{ state: string }>({
      method: "POST",
      path: path`/api/v1/consumer-groups/${consumerGroup}/queues/${this.settings.queue}/wait`,
      body: JSON.stringify({ partition, ordered, offset, timeout: 0 }),
      idempotent: true,
      attempts: 2,
      abort: this.abort,
    });
    return json.state === "completed" || json.state === "skipped";
  }

  /** A rejected ack also has the status 200. */
  #mustRepeat(lease: Lease | undefined, { partitionId, transactionId, offset }: Ack, result: AckResult): boolean {
    if (result.halted || result.dlq) {
      const text = result.halted ? "a partition has halted" : "a message has become a dead letter";
      this.settings.log("error", text, { transactionId, offset });
    }
    if (result.success) return false;
    if (result.code === "unavailable") return true;
    // Before the expiry, the usual cause is a handler's own ack, or a repeat after a lost response.
    if (lease && now() > lease.expires && !lease.reportedLate) {
      lease.reportedLate = true;
      this.settings.log("warn", "an ack came too late, so its message may be delivered again", { partitionId, offset });
    }
    return false;
  }

  #queueHasDelay(): Promise<boolean> {
    if (now() >= this.#askAt) this.#queueDelays = this.#askQueue(this.#queueDelays);
    return this.#queueDelays;
  }

  async #askQueue(known: Promise<boolean>): Promise<boolean> {
    this.#askAt = Infinity;
    try {
      const { json } = await this.contact.transport.send<{ options: { retryDelay: number } }>({
        method: "GET",
        path: path`/api/v1/resources/queues/${this.settings.queue}`,
        query: { includePartitions: false },
        idempotent: true,
        attempts: 2,
        timeout: OPTIONS_TIMEOUT_MS,
        abort: this.abort,
      });
      this.#askAt = now() + OPTIONS_TTL_MS;
      return json.options.retryDelay > 0;
    } catch {
      this.#askAt = now() + OPTIONS_RETRY_MS;
      return known;
    }
  }
}
