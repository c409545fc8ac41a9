// What a claim waits for before its handler begins: a place under its queue's limit, the gates, and a place of the pool.

import type { Claim } from "./claim.js";
import { describe } from "./errors.js";
import { type Entrants, processGate, QueueGate } from "./gate.js";
import type { Share } from "./pool.js";
import type { Settings } from "./settings.js";
import type { Transport } from "./transport.js";
import { Flag, now, Semaphore } from "./wait.js";
import { applyState } from "./watch.js";

/** A claim that cannot begin within this time is handed back, so that an idle worker can take it. */
export const BEGIN_WITHIN_MS = 1000;
/**
 * A crash can leave thousands of suspects, and most crashes are no message's fault. After this much time on
 * suspects without a crash, only those that have been delivered this often still run alone.
 */
const ISOLATION_BUDGET_MS = 30_000;
const REPEATED_DELIVERY = 3;
/** A suspect's wait for another queue is logged after this time. */
const LONG_WAIT_MS = 3000;

/** What a claim holds. */
export class Permit {
  /** The claim has a handler. */
  granted = false;
  /** When it got its place of the pool. */
  placedAt = 0;
  /** It has waited at a gate, which does not count towards the time in which it must begin. */
  excused = false;
  /** It is a suspect that holds nothing while it waits for other queues. */
  standsBack = false;
  readonly entered: Entrants[] = [];
  /** Ends an isolation. It is set when the claim's acks have been sent, because a crash counts until then. */
  isolation: Flag | undefined;
  readonly #releases: (() => void)[] = [];

  /** A suspect waits for this claim. */
  get mustLeave(): boolean {
    return this.entered.some((entrants) => entrants.mustLeave);
  }

  hold(release: () => void): void {
    this.#releases.push(release);
  }

  standBack(): void {
    this.standsBack = true;
    this.release();
    this.isolation?.set();
  }

  release(): void {
    for (const entrants of this.entered.splice(0)) entrants.leave();
    for (const release of this.#releases.splice(0).reverse()) release();
  }
}

export class Admission {
  readonly #own: Semaphore;
  readonly #gate = new QueueGate();
  #isolatingMs = 0;
  /** A wait for another queue has been logged since a suspect of this one last began. */
  #waitLogged = false;

  constructor(
    private readonly transport: Transport,
    private readonly settings: Settings,
    private readonly share: Share,
    private readonly stopping: Flag,
  ) {
    this.#own = new Semaphore(settings.concurrency);
  }

  /** Returns how many handlers could begin now, with the places of the pool that the caller holds. */
  free(held = 0): number {
    return Math.min(this.#own.free, this.share.free + held);
  }

  /**
   * Waits until a further claim could begin. Waiters are served in order, so that includes the claims that are queued.
   * The result frees a place of the pool.
   */
  async awaitPlace(): Promise<(() => void) | undefined> {
    if (await this.#own.acquire(this.stopping)) this.#own.release();
    await this.#gate.wait(false, this.stopping);
    return (await this.share.acquire(this.stopping)) ? () => this.share.release() : undefined;
  }

  /** Waits until the claim may begin, or is to be handed back. `overdue` is set at its time limit, and by a stop. */
  async admit(claim: Claim, overdue: Flag): Promise<Permit> {
    const permit = new Permit();
    if (!(await this.#takeOwn(permit, overdue))) return permit;
    permit.granted =
      (this.#needsIsolation(claim) ? await this.#isolate(claim, permit) : undefined) ??
      (await this.#enter(claim, permit, overdue));
    return permit;
  }

  async #takeOwn(permit: Permit, unless: Flag): Promise<boolean> {
    if (!(await this.#own.acquire(unless))) return false;
    permit.hold(() => this.#own.release());
    return true;
  }

  async #enter(claim: Claim, permit: Permit, overdue: Flag): Promise<boolean> {
    const isSuspect = claim.delivery === "suspect";
    permit.entered.push(this.#gate.enter());
    const opening = this.#gate.wait(isSuspect, isSuspect ? this.stopping : overdue);
    if (opening) await opening;
    permit.excused ||= isSuspect;
    return (permit.excused || !overdue.isSet) && this.#enterProcess(claim, permit, overdue);
  }

  async #enterProcess(claim: Claim, permit: Permit, overdue: Flag): Promise<boolean> {
    // The next suspect may close the gate before this claim has its turn, and only a first delivery may then go on.
    for (let opening; !this.stopping.isSet && (opening = processGate.wait(claim.delivery, this.stopping));) {
      permit.excused = true;
      await opening;
      if (claim.delivery === "first") break;
    }
    permit.entered.push(processGate.enter());
    if (claim.delivery !== "first") permit.hold(processGate.noteRisky(this.#gate));
    return this.#takePlace(permit, overdue);
  }

  async #takePlace(permit: Permit, overdue: Flag): Promise<boolean> {
    const limit = permit.excused ? timeLimit(BEGIN_WITHIN_MS, this.stopping) : overdue;
    const placed = await this.share.acquire(limit);
    if (permit.excused) limit.set();
    if (!placed) return false;
    permit.placedAt = now();
    this.share.noteBegin();
    permit.hold(() => this.share.release());
    return true;
  }

  #needsIsolation({ messages: [{ suspect = false, deliveryAttempt = 1 }] }: Claim): boolean {
    return suspect && (deliveryAttempt >= REPEATED_DELIVERY || this.#isolatingMs < ISOLATION_BUDGET_MS);
  }

  /** Waits until a suspect can run alone, and tells the broker. It returns nothing if the claim is to run like any. */
  async #isolate(claim: Claim, permit: Permit): Promise<boolean | undefined> {
    permit.excused = true;
    const unless = new Flag();
    const forget = [this.stopping, claim.lost].map((flag) => flag.listen(() => unless.set()));
    const timer = setInterval(() => permit.standsBack && this.#logWait(claim), LONG_WAIT_MS);
    try {
      const opening = (): Promise<void> | undefined => processGate.wait("suspect", unless);
      const placed = await this.#drain(claim, permit, unless, opening, () => this.#enterProcess(claim, permit, unless));
      return placed && (await this.#mark(claim, true)) ? await this.#isolateInProcess(claim, permit, unless) : placed;
    } finally {
      clearInterval(timer);
      for (const each of forget) each();
      this.#waitLogged = false;
    }
  }

  async #isolateInProcess(claim: Claim, permit: Permit, unless: Flag): Promise<boolean | undefined> {
    permit.standBack();
    if (!(await processGate.turn.acquire(unless))) return false;
    const begin = async (): Promise<boolean> => {
      permit.hold(processGate.noteRisky(this.#gate));
      await processGate.close(unless);
      return this.#takePlace(permit, unless);
    };
    const placed =
      (await this.#takeOwn(permit, unless)) &&
      (await this.#drain(claim, permit, unless, processGate.waiterForRisky(this.#gate, unless), begin));
    // If it has not closed its queue again, the earlier isolation has ended, and so the turn ends now.
    permit.isolation!.listen(() => processGate.open());
    if (placed) await this.#mark(claim, false);
    return placed;
  }

  /**
   * Closes the queue's gate, waits for its handlers, and calls `begin` at a moment when no other queue is in the way.
   * @param otherQueues returns a promise while one is. The suspect then waits without holding up its own queue.
   */
  async #drain(
    claim: Claim,
    permit: Permit,
    unless: Flag,
    otherQueues: () => Promise<void> | undefined,
    begin: () => Promise<boolean>,
  ): Promise<boolean | undefined> {
    do {
      permit.standsBack = false;
      if (!(await this.#gate.turn.acquire(unless))) return false;
      // The suspects before it may have spent the budget.
      if (!this.#needsIsolation(claim)) return void this.#gate.turn.release();
      const [began, ended] = [now(), (permit.isolation = new Flag())];
      ended.listen(() => {
        this.#isolatingMs += now() - began;
        this.#gate.open();
      });
      let waiting = otherQueues();
      if (!waiting) {
        await this.#gate.close(unless);
        waiting = otherQueues();
      }
      if (!waiting) {
        claim.lost.listen(() => ended.set());
        return begin();
      }
      permit.standBack();
      await waiting;
    } while (await this.#takeOwn(permit, unless));
    return false;
  }

  #logWait({ messages: [{ partition }] }: Claim): void {
    if (this.#waitLogged || !processGate.hasRiskyBeside(this.#gate)) return;
    this.#waitLogged = true;
    this.settings.log("warn", "a suspect waits for a handler of another queue, because it must run alone", {
      partition,
    });
  }

  /** Makes a crash count against the suspect. It reports whether the broker requires the whole process for that. */
  async #mark(claim: Claim, shared: boolean): Promise<boolean> {
    if (!claim.mayBegin || this.stopping.isSet) return false;
    claim.isolated = true; // The response may be lost.
    try {
      const { json } = await this.transport.send<{ state: string; mustRunAlone?: boolean }>({
        method: "POST",
        path: "/api/v1/leases/isolate",
        body: JSON.stringify({ ...claim.address, shared: shared || undefined }),
        idempotent: true,
        abort: this.stopping,
      });
      applyState(claim, json.state);
      return json.mustRunAlone === true;
    } catch (error) {
      const values = { partition: claim.messages[0].partition, error: describe(error) };
      this.settings.log("warn", "a suspect was not isolated, so a crash will not count against it", values);
      return false;
    }
  }
}

/** Returns a flag that is set after that time, or by the other flag. Setting it ends its timer. */
export function timeLimit(ms: number, other: Flag): Flag {
  const flag = new Flag();
  const timer = setTimeout(() => flag.set(), ms);
  const forget = other.listen(() => flag.set());
  flag.listen(() => {
    clearTimeout(timer);
    forget();
  });
  return flag;
}
