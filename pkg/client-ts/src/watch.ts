// What a consumer does for the claims that take long.

import type { AckWriter } from "./acks.js";
import type { Claim } from "./claim.js";
import type { Contact } from "./contact.js";
import { UnavailableError } from "./errors.js";
import { type Lease, LeaseTime } from "./lease.js";
import { MAX_RANGE_MS, type RangeSizer } from "./ranges.js";
import type { Settings } from "./settings.js";
import { type Flag, now, sleep } from "./wait.js";

/** Claims younger than half of it are left out, so fast handlers cause no request. */
const INTERVAL_MS = 1000;
/** A stop that lasts for this many intervals is logged, because it would look like a hang. */
const LONG_STOP_TICKS = 3;
const CHECK_TIMEOUT_MS = 5000;
/** The broker's limit for one request. */
const MAX_CHECKED_LEASES = 1000;
/** A blocked event loop is logged from this time on, or from a third of the lease. */
const LONG_BLOCK_MS = 5000;

/** Applies what the broker says about a claim's lease. A pause lets the running handler finish. */
export function applyState(claim: Claim, state: string | undefined): void {
  claim.paused = state === "paused";
  if (state === "ended") claim.lose();
}

export class Watcher {
  /** The broker cannot check leases, so only the next pop notices a pause. */
  unchecked = false;
  readonly leaseTime: LeaseTime;
  claimEndedAt = -Infinity;

  constructor(
    private readonly contact: Contact,
    private readonly settings: Settings,
    private readonly acks: AckWriter,
    private readonly claims: Set<Claim>,
    private readonly allBusy: () => boolean,
  ) {
    this.leaseTime = new LeaseTime(settings.leaseMs);
  }

  async run(stopping: Flag, until: Flag): Promise<void> {
    await Promise.all([this.#watchClaims(stopping, until), this.#watchEventLoop(until)]);
  }

  async #watchClaims(stopping: Flag, until: Flag): Promise<void> {
    for (let stopTicks = 0; !until.isSet;) {
      await sleep(INTERVAL_MS, until);
      const old = [...this.claims].filter((claim) => now() - claim.lease.received >= INTERVAL_MS / 2);
      for (const claim of old) this.#reportSlowHandler(claim);
      const live = old.filter((claim) => !claim.lost.isSet);
      for (const claim of live) if (stopping.isSet && claim.isolated) this.#reportStop(claim, until);
      if (stopping.isSet && ++stopTicks === LONG_STOP_TICKS && old.length > 0) {
        this.settings.log("warn", "the stop waits for running handlers", { handlers: old.length });
      }
      const progress = live.flatMap((claim) => claim.takeProgress());
      // The last acks of each claim cover these too, so a failure needs no repeat.
      if (progress.length > 0) this.acks.send(progress).catch(() => {});
      // While other queues have all handlers, no pop would show that a broker is back.
      if (live.length === 0 && this.contact.problem && this.allBusy()) await this.#check([], until);
      while (live.length > 0) await this.#check(live.splice(0, MAX_CHECKED_LEASES), until);
    }
  }

  async #watchEventLoop(until: Flag): Promise<void> {
    const limit = Math.min(LONG_BLOCK_MS, this.settings.leaseMs / 3);
    while (!until.isSet) {
      const due = now() + limit / 2;
      await sleep(limit / 2, until);
      const blockedMs = Math.round(now() - due);
      if (blockedMs < limit) continue;
      // A process that was suspended while it was idle needs no longer lease. The block may have begun before `due`.
      if (this.claims.size > 0 || this.claimEndedAt > due) this.leaseTime.noteBlock(blockedMs + limit / 2);
      const advice = "move such work to a worker thread, or raise leaseSeconds";
      const values = { blockedMs, nextLeaseSeconds: this.leaseTime.ms / 1000 };
      this.settings.log("warn", `the event loop was blocked, so no lease could be renewed; ${advice}`, values);
    }
  }

  /** Warns when a handler has outlasted both the lease and its timeout, and whenever that time has doubled. */
  #reportSlowHandler({ call, messages }: Claim): void {
    const { leaseMs, handlerTimeout = 0 } = this.settings;
    if (!call || now() - call.began < Math.max(leaseMs, handlerTimeout) * 2 ** call.warnings) return;
    call.warnings++;
    const { partition, offset } = messages[call.first]!;
    const values = { partition, offset, runningMs: Math.round(now() - call.began) };
    this.settings.log(
      "warn",
      "a handler is still running and holds up its partition; handlerTimeout limits that",
      values,
    );
  }

  /** A process that is killed during its stop has not crashed. After a failure, the next interval repeats this. */
  #reportStop(claim: Claim, abort: Flag): void {
    const body = JSON.stringify({ ...claim.address, stopping: true });
    claim.isolated = false;
    this.contact.transport
      .send({ method: "POST", path: "/api/v1/leases/isolate", body, idempotent: true, attempts: 1, abort })
      .catch(() => (claim.isolated = true));
  }

  /** Shortens the unfinished ranges of a lease until it ends. If that fails, each hands back what it has dropped. */
  async shorten(lease: Lease, claims: Claim[], ranges: RangeSizer): Promise<void> {
    let open = claims.filter((claim) => claim.isRange && claim.messages.length > 1);
    while (open.length > 0) {
      await sleep(MAX_RANGE_MS, lease.ended);
      open = open.filter((claim) => this.claims.has(claim));
      const cut = open.map((claim) => ({ claim, last: claim.cut() })).filter(({ last }) => last);
      if (cut.length === 0) continue;
      ranges.startOver();
      const leases = cut.map(({ claim, last }) => ({ ...claim.address, offset: last!.offset }));
      const states = await this.#states("shorten", leases, lease.ended).catch(() => undefined);
      if (states) cut.forEach(({ claim }, i) => (claim.shortened = states[i] !== "locked"));
    }
  }

  /** Lets the broker notice the places of a limit that acks in SQL have freed. Otherwise that takes up to a second. */
  async reportFreed(claims: Claim[], abort: Flag): Promise<void> {
    const leases = claims.filter((claim) => claim.lease.rateLimited && claim.ackedInSql).map((claim) => claim.address);
    if (leases.length > 0) await this.#states("check", leases, abort).catch(() => {});
  }

  async #states(action: "check" | "shorten", leases: object[], abort: Flag): Promise<string[]> {
    const body = JSON.stringify({ leases });
    const request = { method: "POST", path: `/api/v1/leases/${action}`, body, idempotent: true, attempts: 1, abort };
    const { json } = await this.contact.send<{ states: string[] }>({ ...request, timeout: CHECK_TIMEOUT_MS }, (json) =>
      Array.isArray(json?.states),
    );
    return json.states;
  }

  async #check(claims: Claim[], abort: Flag): Promise<void> {
    try {
      const states = await this.#states(
        "check",
        claims.map((claim) => claim.address),
        abort,
      );
      // The ack of a claim that has finished meanwhile may be what ended its lease.
      claims.forEach((claim, i) => this.claims.has(claim) && applyState(claim, states[i]));
      this.unchecked = false;
    } catch (error) {
      // Pops and renewals report outages. Other errors come from a proxy that does not pass the route on.
      this.unchecked = !(error instanceof UnavailableError) || (error.foreign && error.status! < 500);
    }
  }
}
