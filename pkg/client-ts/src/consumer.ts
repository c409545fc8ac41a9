// Pops, and gives each claim a handler.

import { AckWriter } from "./acks.js";
import { GRACE_MS } from "./call.js";
import { checkNumber } from "./check.js";
import { Claim } from "./claim.js";
import { describe, QueenError, UnavailableError } from "./errors.js";
import { gate } from "./gate.js";
import { trackHandlers } from "./handling.js";
import { Lease } from "./lease.js";
import type { Ack, Popped } from "./message.js";
import type { Settings } from "./settings.js";
import { path, retryWait, type Transport } from "./transport.js";
import { Flag, now, Semaphore, sleep } from "./wait.js";
import { applyState, Watcher } from "./watch.js";

/** A running consumer. It keeps the process alive until it has stopped. */
export interface Consumer {
  /**
   * Resolves after a stop, when all results are written. It rejects if the broker refuses the consumer for good,
   * as with an invalid token. Outages are waited out.
   */
  readonly done: Promise<void>;

  /**
   * Pops no more, lets running handlers finish, and hands back the messages that were not begun. It resolves when
   * that is done and never rejects. A handler may call it, but must not wait for it.
   *
   * After `timeout` milliseconds, the signals of running handlers abort, and they get 5 more seconds.
   */
  readonly stop: (options?: { timeout?: number }) => Promise<void>;
}

/** A stop waits for the pops under way, because one that is interrupted could leave its messages leased. */
const POP_WAIT_MS = 1000;
/** The least time between empty pops. A broker in maintenance responds at once. */
const MIN_EMPTY_POP_MS = 250;
const MAX_PARTITIONS_PER_POP = 64;
const HANDLERS_PER_POLLER = 16;
const MAX_POLLERS = 8;
/** How long the acks of a finished partition wait for the other partitions of their pop. */
const ACK_LINGER_MS = 5;
/** How long a partition keeps its handler while none is free, and the fewest messages of the pops after that. */
const TIME_SLICE_MS = 1000;
const MIN_LIMITED_BATCH = 16;
/**
 * A crash can leave thousands of suspects, and most crashes are no message's fault. After this much time on
 * suspects without a crash, only those that have been delivered this often still run alone.
 */
const ISOLATION_BUDGET_MS = 30_000;
const REPEATED_DELIVERY = 3;

interface PopResponse {
  messages?: Popped[];
  errors?: object[];
  rateLimited?: boolean;
}

/** The end of a claim. `written` must be called when its acks have been sent. */
interface Result {
  acks: Ack[];
  written?: () => void;
}

export class RunningConsumer implements Consumer {
  readonly done: Promise<void>;
  readonly #ended: Promise<void>;
  readonly #transport: Transport;
  readonly #settings: Settings;
  readonly #handlers: Semaphore;
  readonly #acks: AckWriter;
  readonly #watcher: Watcher;
  readonly #claims = new Set<Claim>();
  /** The newest claim of each partition id, and its end. */
  readonly #newest = new Map<string, [Claim, Promise<unknown>]>();
  readonly #tasks = new Set<Promise<void>>();
  readonly #stopping = new Flag();
  readonly #abortPops = new Flag();
  readonly #abortAcks = new Flag();
  readonly #finished = new Flag();
  /** Wakes the pollers that rest while the queue is empty. */
  #found = new Flag();
  #failure: { error: unknown } | undefined;
  #allBusyAt = -Infinity;
  #limit = { batch: 0, until: -Infinity };
  #isolatingMs = 0;
  #rateLimited = false;

  constructor(transport: Transport, settings: Settings) {
    this.#transport = transport;
    this.#settings = settings;
    this.#handlers = new Semaphore(settings.concurrency);
    this.#acks = new AckWriter(transport, settings, this.#abortAcks);
    this.#watcher = new Watcher(transport, settings, this.#acks, this.#claims);
    this.#ended = this.#run();
    this.done = this.#ended.then(() => {
      if (this.#failure) throw this.#failure.error;
    });
  }

  readonly stop = (options?: { timeout?: number }): Promise<void> => {
    if (options?.timeout != null) void this.#abortAfter(checkNumber("the timeout of stop", options.timeout, 0));
    this.#stopping.set();
    return this.#ended;
  };

  async #run(): Promise<void> {
    const pollers = Math.min(Math.floor(this.#settings.concurrency / HANDLERS_PER_POLLER), MAX_POLLERS);
    for (let i = 0; i < Math.max(pollers, 1); i++) this.#spawn(this.#poll(i === 0));
    const watching = this.#watcher.run(this.#finished);
    await sleep(Infinity, this.#stopping);
    void sleep(POP_WAIT_MS + GRACE_MS, this.#finished).then(() => this.#abortPops.set());
    while (this.#tasks.size > 0) await Promise.all(this.#tasks);
    this.#finished.set();
    await watching;
  }

  async #abortAfter(timeout: number): Promise<void> {
    await sleep(timeout, this.#finished);
    for (const { call } of this.#claims) call?.abort(new QueenError("the consumer is stopping"));
    await sleep(GRACE_MS, this.#finished);
    for (const { call } of this.#claims) call?.abandon();
    await sleep(GRACE_MS, this.#finished);
    this.#abortAcks.set();
  }

  /** Has the stop wait for a task. */
  #spawn(task: Promise<void>): void {
    const tracked = task.catch((error: unknown) => this.#fail(error)).then(() => void this.#tasks.delete(tracked));
    this.#tasks.add(tracked);
  }

  #fail(error: unknown): void {
    if (!this.#failure) this.#settings.log("error", "the consumer stops after an error", { error: describe(error) });
    this.#failure ??= { error };
    this.#stopping.set();
  }

  /** While there are no messages or no broker, only the first poller goes on. */
  async #poll(isFirst: boolean): Promise<void> {
    if (isFirst) await trackHandlers();
    for (let found = false, failures = 0; ;) {
      if (!isFirst && !found) await sleep(Infinity, this.#found, this.#stopping);
      // Waiters are served in order, so this also waits for the claims and acks that are queued.
      for (const places of [this.#handlers, this.#acks.requests]) {
        if (await places.acquire(this.#stopping)) places.release();
      }
      if (this.#stopping.isSet) return;
      const sent = now();
      try {
        found = await this.#pop();
        if (failures > 0 && isFirst) this.#settings.log("warn", "pops succeed again", {});
        failures = 0;
        if (!found) await sleep(sent + MIN_EMPTY_POP_MS - now(), this.#stopping);
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        found = false;
        if (this.#stopping.isSet) return;
        this.#settings.log("warn", "a pop failed and will be repeated", { error: error.message });
        await sleep(retryWait(++failures, error), this.#stopping);
      }
    }
  }

  /** Pops once, starts the work, and reports whether there was any. */
  async #pop(): Promise<boolean> {
    const { queue, popQuery, batchSize, leaseMs } = this.#settings;
    const sent = now();
    const batch = sent < this.#limit.until ? Math.min(this.#limit.batch, batchSize) : batchSize;
    // Under a rate limit, further partitions would be handed back.
    const most = this.#rateLimited ? Math.max(this.#handlers.free, 1) : this.#settings.concurrency;
    const { json, text } = await this.#transport.send<PopResponse | undefined>({
      method: "GET",
      path: path`/api/v1/pop/queue/${queue}`,
      query: {
        ...popQuery,
        batch,
        partitions: Math.min(most, MAX_PARTITIONS_PER_POP),
        wait: true,
        timeout: POP_WAIT_MS,
      },
      idempotent: true,
      attempts: 1,
      timeout: this.#transport.timeout + POP_WAIT_MS,
      abort: this.#abortPops,
    });
    for (const damage of json?.errors ?? []) this.#settings.log("error", "a partition cannot be read", damage);
    if (!json?.messages?.length) return false;
    this.#rateLimited = json.rateLimited === true;
    this.#found.set();
    this.#found = new Flag();
    // The response may have been delayed, but the broker granted the lease before its wait ended.
    const lease = new Lease(json.messages, text, Math.min(now(), sent + POP_WAIT_MS) + leaseMs, this.#rateLimited);
    const claims = new Map<string, Claim>();
    for (const popped of json.messages) {
      const claim = claims.get(popped.partitionId);
      if (claim) claim.messages.push(popped);
      else claims.set(popped.partitionId, new Claim(this.#settings, this.#acks, lease, [popped]));
    }
    this.#start(lease, [...claims.values()]);
    this.#spawn(this.#renew(lease, [...claims.values()]));
    return true;
  }

  async #renew(lease: Lease, claims: Claim[]): Promise<void> {
    await lease.renew(this.#transport, this.#settings.leaseMs).catch((error: unknown) => {
      this.#fail(error);
      return sleep(lease.expires - now(), lease.ended);
    });
    for (const claim of claims) if (this.#claims.has(claim)) claim.lose();
  }

  /** Serves the claims of a lease. If their handlers are fast, one request acknowledges them all. */
  #start(lease: Lease, claims: Claim[]): void {
    let open = claims.length;
    let results: Result[] = [];
    let linger: ReturnType<typeof setTimeout> | undefined;
    const flush = (): void => {
      clearTimeout(linger);
      const ended = results;
      [results, linger] = [[], undefined];
      const acks = ended.flatMap((result) => result.acks);
      this.#spawn(this.#acks.write(lease, acks).finally(() => ended.forEach((result) => result.written?.())));
    };
    for (const claim of claims) {
      const { partitionId } = claim.messages[0];
      this.#claims.add(claim);
      const served = this.#serve(claim, this.#newest.get(partitionId)).then((result) => {
        this.#claims.delete(claim);
        if (this.#newest.get(partitionId)?.[0] === claim) this.#newest.delete(partitionId);
        results.push(result);
        if (--open > 0) return void (linger ??= setTimeout(flush, ACK_LINGER_MS));
        lease.ended.set();
        flush();
      });
      this.#newest.set(partitionId, [claim, served]);
      this.#spawn(served);
    }
  }

  async #serve(claim: Claim, earlier: [Claim, Promise<unknown>] | undefined): Promise<Result> {
    if (earlier) {
      // A handler still runs on the partition under a lease that has ended, and must not be overtaken.
      earlier[0].lose();
      await earlier[1];
    }
    const hasHandler = await this.#handlers.acquire(this.#stopping);
    // A suspect has to wait for the others anyway.
    const late = claim.tooLate && !claim.messages[0].suspect;
    const written = this.#needsIsolation(claim) ? await this.#isolate(claim) : undefined;
    const entrants = written ? undefined : await gate.enter(claim.messages[0].suspect === true, this.#stopping);
    const acks = await claim.process(
      (began, completed) =>
        this.#stopping.isSet ||
        late ||
        (completed > 0 && (entrants?.left !== undefined || this.#sliceEnded(claim, began, completed))),
    );
    entrants?.leave();
    if (hasHandler) this.#handlers.release();
    return { acks, written };
  }

  /** Reports whether a partition must make room. While a handler is free, none waits, so it may go on. */
  #sliceEnded(claim: Claim, began: number, completed: number): boolean {
    const time = now();
    if (!claim.tooLate) {
      if (time - began < TIME_SLICE_MS) return false;
      if (this.#handlers.free === 0) this.#allBusyAt = time;
      // Slices often end together, and the handler that the first one freed is still waiting for its pop.
      if (time - this.#allBusyAt >= TIME_SLICE_MS / 2 && !this.#watcher.unchecked) return false;
    }
    // Otherwise each slice would fetch a full batch and hand most of it back.
    this.#limit = { batch: Math.max(2 * completed, MIN_LIMITED_BATCH), until: time + 2 * TIME_SLICE_MS };
    return true;
  }

  #needsIsolation({ messages: [{ suspect = false, deliveryAttempt = 1 }] }: Claim): boolean {
    return suspect && (deliveryAttempt >= REPEATED_DELIVERY || this.#isolatingMs < ISOLATION_BUDGET_MS);
  }

  /** Waits until a suspect can run alone, and tells the broker. The result lets other handlers run again. */
  async #isolate(claim: Claim): Promise<(() => void) | undefined> {
    if (!(await gate.turn.acquire(this.#stopping))) return undefined;
    // The suspects before it may have spent the budget.
    if (!this.#needsIsolation(claim)) return void gate.turn.release();
    const began = now();
    const open = await gate.close(this.#stopping);
    const released = new Flag();
    released.listen(() => {
      this.#isolatingMs += now() - began;
      open();
    });
    claim.lost.listen(() => released.set());
    try {
      const request = { method: "POST", path: "/api/v1/leases/isolate", idempotent: true, abort: this.#stopping };
      if (claim.mayBegin && !this.#stopping.isSet) {
        const body = JSON.stringify(claim.address);
        applyState(claim, (await this.#transport.send<{ state: string }>({ ...request, body })).json.state);
      }
    } catch (error) {
      const values = { partition: claim.messages[0].partition, error: describe(error) };
      this.#settings.log("warn", "a suspect was not isolated, so a crash will not count against it", values);
    }
    return () => released.set();
  }
}
