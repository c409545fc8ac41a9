// Pops from one queue, and gives each claim a handler.

import { AckWriter } from "./acks.js";
import { Admission, BEGIN_WITHIN_MS, timeLimit } from "./admission.js";
import { GRACE_MS } from "./call.js";
import { Claim } from "./claim.js";
import { configureRequest, type Configured, logWarnings } from "./configure.js";
import { Contact } from "./contact.js";
import { describe, QueenError } from "./errors.js";
import { Lease } from "./lease.js";
import type { Ack, Popped } from "./message.js";
import type { Share } from "./pool.js";
import { MAX_POLLERS, Prefetch } from "./prefetch.js";
import { holdHandlers, MAX_ACK_WAIT_MS } from "./progress.js";
import type { Settings } from "./settings.js";
import { path, retryWait, type Transport } from "./transport.js";
import { Flag, now, sleep } from "./wait.js";
import { Watcher } from "./watch.js";

/** A stop waits for the pops under way, because one that is interrupted could leave its messages leased. */
const POP_WAIT_MS = 1000;
/** The least time between empty pops. A broker in maintenance responds at once. */
const MIN_EMPTY_POP_MS = 250;
const HANDLERS_PER_POLLER = 16;
/** How long the acks of a finished partition wait for the other partitions of their pop. */
const ACK_LINGER_MS = 5;
/** The same under a limit, for which a message counts as running until its ack. */
const LIMITED_ACK_LINGER_MS = 1;
/** How long a partition keeps its handler while none is free, and the fewest messages of the pops after that. */
const TIME_SLICE_MS = 1000;
const MIN_LIMITED_BATCH = 16;
/** A claim that gets its place just in time may take this much longer to begin. */
const MIN_BLOCK_MS = 100;
/** The least time between two warnings about requests that keep failing. */
const WARNING_INTERVAL_MS = 10_000;

interface PopResponse {
  messages?: Popped[];
  errors?: object[];
  rateLimited?: boolean;
}

/** The end of a claim. `written` must be called when its acks have been sent. */
interface Result {
  claim: Claim;
  acks: Ack[];
  written?: () => void;
  /** Handlers wait for the acks, so they do not linger. */
  urgent?: boolean;
}

export class QueueConsumer {
  readonly #contact: Contact;
  readonly #admission: Admission;
  readonly #prefetch: Prefetch;
  readonly #acks: AckWriter;
  readonly #watcher: Watcher;
  readonly #claims = new Set<Claim>();
  /** The newest claim of each key, and its end. */
  readonly #newest = new Map<string, [Claim, Promise<unknown>]>();
  readonly #tasks = new Set<Promise<void>>();
  readonly #abortPops = new Flag();
  readonly #abortAcks = new Flag();
  readonly #finished = new Flag();
  /** Wakes the pollers that rest while the queue is empty. */
  #found = new Flag();
  #failed = false;
  #allBusyAt = -Infinity;
  #warnedAt = -Infinity;

  /** @param onFailure must set `stopping`. */
  constructor(
    private readonly transport: Transport,
    private readonly settings: Settings,
    share: Share,
    private readonly stopping: Flag,
    private readonly onFailure: (error: unknown) => void,
  ) {
    this.#contact = new Contact(transport);
    this.#admission = new Admission(transport, settings, share, stopping);
    this.#prefetch = new Prefetch(settings);
    this.#acks = new AckWriter(this.#contact, settings, this.#abortAcks);
    this.#watcher = new Watcher(this.#contact, settings, this.#acks, this.#claims, () => this.#admission.free() === 0);
  }

  get running(): number {
    return [...this.#claims].filter((claim) => claim.call).length;
  }

  get problem(): string | undefined {
    const { problem } = this.#contact;
    return problem && `queue ${JSON.stringify(this.settings.queue)}: ${problem}`;
  }

  /** Resolves after the stop, when all results are written. */
  async run(): Promise<void> {
    this.#spawn(this.#begin());
    const watching = this.#watcher.run(this.stopping, this.#finished);
    await sleep(Infinity, this.stopping);
    void sleep(POP_WAIT_MS + GRACE_MS, this.#finished).then(() => this.#abortPops.set());
    while (this.#tasks.size > 0) await Promise.all(this.#tasks);
    this.#finished.set();
    await watching;
  }

  async abortAfter(timeout: number): Promise<void> {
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
    if (!this.#failed) this.settings.log("error", "the consumer stops after an error", { error: describe(error) });
    this.#failed = true;
    this.onFailure(error);
  }

  async #begin(): Promise<void> {
    if (Object.keys(this.settings.queueOptions).length > 0) await this.#configure();
    const pollers = Math.min(Math.floor(this.settings.concurrency / HANDLERS_PER_POLLER), MAX_POLLERS);
    for (let i = 0; i < Math.max(pollers, 1); i++) this.#spawn(this.#poll(i === 0));
  }

  async #configure(): Promise<void> {
    const { queue, queueOptions } = this.settings;
    const request = { ...configureRequest(queue, queueOptions), attempts: 1, abort: this.stopping };
    for (let failures = 1; !this.stopping.isSet; failures++) {
      try {
        const { json } = await this.#contact.send<Configured>(request, (json) => json?.options !== undefined);
        return logWarnings(this.transport.logger, queue, json);
      } catch (error) {
        await this.#waitOut("the queue's options were not set, which will be repeated", error, failures);
      }
    }
  }

  async #waitOut(text: string, error: unknown, failures: number): Promise<void> {
    if (this.stopping.isSet) return;
    if (!this.#contact.isTemporary(error)) throw error;
    if (now() - this.#warnedAt >= WARNING_INTERVAL_MS) {
      this.#warnedAt = now();
      this.settings.log("warn", text, { error: error.message });
    }
    await sleep(retryWait(failures, error), this.stopping);
  }

  /** While there are no messages or no broker, and after a hand-back, only the first poller goes on. */
  async #poll(isFirst: boolean): Promise<void> {
    for (let found = false, failures = 0; ;) {
      if (!isFirst && !found) await sleep(Infinity, this.#found, this.stopping);
      if (await this.#acks.requests.acquire(this.stopping)) this.#acks.requests.release();
      const release = await this.#admission.awaitPlace();
      if (!release) return;
      const { isCautious, pollsAlone } = this.#prefetch;
      // Another queue could take the place during each pop, and this one would hand back without end.
      const holdsPlace: boolean = isCautious && isFirst && found;
      if (!holdsPlace) release();
      found = false;
      if (pollsAlone && !isFirst) continue;
      const sent = now();
      try {
        found = await this.#pop(holdsPlace).finally(() => holdsPlace && setTimeout(release));
        if (failures > 0 && isFirst) {
          this.#warnedAt = -Infinity;
          this.settings.log("warn", "pops succeed again", {});
        }
        failures = 0;
        if (!found && !holdsPlace) await sleep(sent + MIN_EMPTY_POP_MS - now(), this.stopping);
      } catch (error) {
        await this.#waitOut("a pop failed and will be repeated", error, ++failures);
      }
    }
  }

  /** Pops once, starts the work, and reports whether there was any. A pop that holds a place does not wait. */
  async #pop(holdsPlace: boolean): Promise<boolean> {
    const { queue, popQuery } = this.settings;
    const leaseMs = this.#watcher.leaseTime.ms;
    if (this.stopping.isSet) return false;
    const sent = now();
    const size = this.#prefetch.query(this.#admission.free(holdsPlace ? 1 : 0));
    const { json, text } = await this.#contact.send<PopResponse | undefined>(
      {
        method: "GET",
        path: path`/api/v1/pop/queue/${queue}`,
        query: { ...popQuery, ...size, leaseSeconds: leaseMs / 1000, wait: !holdsPlace, timeout: POP_WAIT_MS },
        idempotent: true,
        named: true,
        attempts: 1,
        timeout: this.transport.timeout + POP_WAIT_MS,
        abort: this.#abortPops,
      },
      (json) => json === undefined || Array.isArray(json?.messages),
      POP_WAIT_MS,
    );
    this.#contact.popped = true;
    for (const damage of json?.errors ?? []) this.settings.log("error", "a partition cannot be read", damage);
    if (!json?.messages?.length) return false;
    const rateLimited = (this.#prefetch.rateLimited = json.rateLimited === true);
    this.#prefetch.ranges.seen ||= json.messages.some((popped) => popped.ordered === false);
    this.#found.set();
    this.#found = new Flag();
    // The response may have been delayed, but the broker granted the lease before its wait ended.
    const lease = new Lease(json.messages, text, Math.min(now(), sent + POP_WAIT_MS) + leaseMs, rateLimited);
    const claims = new Map<string, Claim>();
    for (const popped of json.messages) {
      const claim = claims.get(popped.partitionId);
      if (claim) claim.messages.push(popped);
      else
        claims.set(
          popped.partitionId,
          new Claim(this.transport, this.settings, this.#acks, this.stopping, lease, [popped]),
        );
    }
    this.#start(lease, [...claims.values()]);
    this.#spawn(this.#renew(lease, leaseMs, [...claims.values()]));
    this.#spawn(this.#watcher.shorten(lease, [...claims.values()], this.#prefetch.ranges));
    return true;
  }

  async #renew(lease: Lease, leaseMs: number, claims: Claim[]): Promise<void> {
    await lease.renew(this.#contact, leaseMs).catch((error: unknown) => {
      this.#fail(error);
      return sleep(lease.expires - now(), lease.ended);
    });
    for (const claim of claims) if (this.#claims.has(claim)) claim.lose();
  }

  /** Serves the claims of a lease. If their handlers are fast, one request acknowledges them all. */
  #start(lease: Lease, claims: Claim[]): void {
    const overdue = timeLimit(BEGIN_WITHIN_MS, this.stopping);
    const lingerMs = lease.rateLimited ? LIMITED_ACK_LINGER_MS : ACK_LINGER_MS;
    let open = claims.length;
    let results: Result[] = [];
    let linger: ReturnType<typeof setTimeout> | undefined;
    const flush = (): void => {
      clearTimeout(linger);
      const ended = results;
      [results, linger] = [[], undefined];
      const acks = ended.flatMap((result) => result.acks);
      this.#spawn(this.#acks.write(lease, acks).finally(() => ended.forEach((result) => result.written?.())));
      this.#spawn(
        this.#watcher.reportFreed(
          ended.map((result) => result.claim),
          this.#abortAcks,
        ),
      );
    };
    for (const claim of claims) {
      const { key } = claim;
      this.#claims.add(claim);
      const served = this.#serve(claim, this.#newest.get(key), overdue).then((result) => {
        this.#claims.delete(claim);
        this.#watcher.claimEndedAt = now();
        if (this.#newest.get(key)?.[0] === claim) this.#newest.delete(key);
        results.push(result);
        if (--open > 0) return result.urgent ? flush() : void (linger ??= setTimeout(flush, lingerMs));
        lease.ended.set();
        overdue.set();
        this.#prefetch.notePop(claims.length, now() - lease.received);
        flush();
      });
      this.#newest.set(key, [claim, served]);
      this.#spawn(served);
    }
  }

  async #serve(claim: Claim, earlier: [Claim, Promise<unknown>] | undefined, overdue: Flag): Promise<Result> {
    if (earlier) {
      // A handler still runs on the partition under a lease that has ended, and must not be overtaken.
      earlier[0].lose();
      await earlier[1];
      overdue = timeLimit(BEGIN_WITHIN_MS, this.stopping);
    }
    const permit = await this.#admission.admit(claim, overdue);
    if (earlier) overdue.set();
    // A suspect has to wait for the others anyway.
    const late = claim.tooLate && claim.delivery !== "suspect";
    const ready = now();
    const since = earlier || permit.excused ? permit.placedAt : claim.lease.received;
    const deadline = Math.max(since + BEGIN_WITHIN_MS, permit.placedAt + MIN_BLOCK_MS);
    let handedBack = !permit.granted;
    const acks = await claim.process((began, completed) => {
      if (this.stopping.isSet || late || handedBack) return true;
      if (completed > 0) return permit.mustLeave || this.#sliceEnded(claim, began, completed);
      // Handlers that compute have kept it from beginning, although it had a place.
      return (handedBack = !claim.hasBegun && now() > deadline + (claim.waitedForAcks ? MAX_ACK_WAIT_MS : 0));
    });
    if (handedBack) this.#prefetch.noteHandBack(permit.granted);
    else if (claim.hasBegun) this.#prefetch.noteClaim(now() - ready);
    claim.noteIn(this.#prefetch.ranges);
    const urgent = claim.hasBegun && claim.delivery !== "first";
    const resume = urgent ? holdHandlers() : undefined;
    permit.release();
    const written = (): void => {
      resume?.();
      permit.isolation?.set();
    };
    return { claim, acks, written, urgent };
  }

  /** Reports whether a partition must make room. While a handler is free, none waits, so it may go on. */
  #sliceEnded(claim: Claim, began: number, completed: number): boolean {
    const time = now();
    if (!claim.tooLate) {
      if (time - began < TIME_SLICE_MS) return false;
      if (this.#admission.free() === 0) this.#allBusyAt = time;
      // Slices often end together, and the handler that the first one freed is still waiting for its pop.
      if (time - this.#allBusyAt >= TIME_SLICE_MS / 2 && !this.#watcher.unchecked) return false;
    }
    // Otherwise each slice would fetch a full batch and hand most of it back.
    this.#prefetch.limitBatch(Math.max(2 * completed, MIN_LIMITED_BATCH), 2 * TIME_SLICE_MS);
    return true;
  }
}
