import { describe, UnavailableError } from "./errors.js";
import type { Lease } from "./lease.js";
import type { Ack } from "./message.js";
import type { Settings } from "./settings.js";
import { checkResults, path, retryWait, type Transport } from "./transport.js";
import { type Flag, now, Semaphore, sleep } from "./wait.js";

const MAX_REQUESTS = 16;
/** How long a consumer remembers whether its queue has a retry delay, and how long it waits to find out. */
const OPTIONS_TTL_MS = 10_000;
const OPTIONS_TIMEOUT_MS = 10_000;
/** After an error it asks again before a message has used its retries. */
const OPTIONS_RETRY_MS = 500;

export const NOT_COMMITTED =
  "a handler returned although its SQL transaction had not committed; returning completes its message anyway";

interface AckResult {
  success: boolean;
  code?: string;
  error?: string;
  detail?: string;
  noop?: boolean;
  halted?: boolean;
  dlq?: boolean;
}

/** Writes the acks of a consumer. */
export class AckWriter {
  readonly requests = new Semaphore(MAX_REQUESTS);
  #queueDelays = Promise.resolve(false);
  #askAt = -Infinity;

  constructor(
    private readonly transport: Transport,
    private readonly settings: Settings,
    private readonly abort: Flag,
  ) {}

  /** Repeats acks that fail for a temporary reason until their lease expires, when their messages return anyway. */
  async write(lease: Lease, acks: Ack[]): Promise<void> {
    if (this.settings.defersToQueue && acks.some((ack) => ack.status === "failed") && (await this.#queueHasDelay())) {
      for (const ack of acks) if (ack.status === "failed") delete ack.delayMs;
    }
    for (let failures = 1; acks.length > 0; failures++) {
      let failure: unknown;
      try {
        const results = await this.send(acks);
        acks = acks.filter((ack, i) => this.#mustRepeat(lease, ack, results[i]!));
        if (acks.length === 0) return;
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        failure = error;
      }
      if (now() > lease.expires || this.abort.isSet) {
        const values = { acks: acks.length, error: describe(failure ?? "the database failed") };
        return this.settings.log("warn", "acks were not written, so their messages may be delivered again", values);
      }
      await sleep(retryWait(failures, failure), this.abort);
    }
  }

  /** Sends acks once. */
  async send(acks: Ack[]): Promise<AckResult[]> {
    if (!(await this.requests.acquire(this.abort))) throw new UnavailableError("the consumer has stopped");
    try {
      const body = JSON.stringify({ consumerGroup: this.settings.group, acknowledgments: acks });
      const request = { method: "POST", path: "/api/v1/ack/batch", body, idempotent: true, abort: this.abort };
      // A second attempt reaches the next broker even if the lease seems to have expired.
      return checkResults((await this.transport.send<AckResult[]>({ ...request, attempts: 2 })).json, acks.length);
    } finally {
      this.requests.release();
    }
  }

  /** A rejected ack also has the status 200. */
  #mustRepeat(lease: Lease, { partitionId, transactionId, offset, status }: Ack, result: AckResult): boolean {
    if (result.halted || result.dlq) {
      const text = result.halted ? "a partition has halted" : "a message has become a dead letter";
      this.settings.log("error", text, { transactionId, offset });
    }
    if (result.success && !result.noop && status === "completed" && lease.sqlAcks.get(partitionId)?.offset === offset) {
      this.settings.log("error", NOT_COMMITTED, { partitionId, offset });
    }
    if (result.success) return false;
    // Earlier releases send no code, and give a failure of the database a detail.
    if (result.code ? result.code === "unavailable" : result.detail) return true;
    // Before the expiry, the usual cause is a handler's own ack, or a repeat after a lost response.
    if (now() > lease.expires && !lease.reportedLate) {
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
      const { json } = await this.transport.send<{ options: { retryDelayActive?: boolean } }>({
        method: "GET",
        path: path`/api/v1/resources/queues/${this.settings.queue}`,
        query: { includePartitions: false },
        idempotent: true,
        attempts: 2,
        timeout: OPTIONS_TIMEOUT_MS,
        abort: this.abort,
      });
      this.#askAt = now() + OPTIONS_TTL_MS;
      return json.options.retryDelayActive === true;
    } catch {
      this.#askAt = now() + OPTIONS_RETRY_MS;
      return known;
    }
  }
}
