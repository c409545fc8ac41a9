import type { Contact } from "./contact.js";
import { memberText, split } from "./json.js";
import type { Popped } from "./message.js";
import { path, retryWait } from "./transport.js";
import { Flag, now, sleep } from "./wait.js";

/**
 * How long after its pop a message that counts against a rate limit may begin. The limit spaces the deliveries, so
 * messages that waited longer would begin together.
 */
const BEGIN_WITHIN_MS = 100;

/** The longest lease that a blocked event loop brings about, and how long after the block it applies. */
const MAX_RAISED_MS = 3_600_000;

/**
 * How long new leases last. No lease is renewed while the event loop is blocked, so a job that blocks it for longer than
 * its lease would succeed and return without end.
 */
export class LeaseTime {
  #raised = { ms: 0, until: -Infinity };

  constructor(private readonly leastMs: number) {}

  get ms(): number {
    return now() < this.#raised.until ? this.#raised.ms : this.leastMs;
  }

  /** A lease has two thirds left when it is renewed, so one of twice the block's length outlasts it. */
  noteBlock(blockedMs: number): void {
    const ms = 1000 * Math.ceil(Math.min(2 * blockedMs, MAX_RAISED_MS) / 1000);
    if (ms > this.leastMs) this.#raised = { ms: Math.max(ms, this.ms), until: now() + MAX_RAISED_MS };
  }
}

/** The partitions of one pop, which are renewed together. */
export class Lease {
  readonly received = now();
  /** Set when no claim needs the lease any more. */
  readonly ended = new Flag();
  /** A late ack has been logged. */
  reportedLate = false;
  #texts: Map<Popped, string> | undefined;

  constructor(
    private readonly messages: Popped[],
    private readonly body: string,
    /** By this machine's clock, because the database's may differ. */
    public expires: number,
    readonly rateLimited = false,
  ) {}

  /** Whether a rate limit requires the messages that have not begun to be handed back. */
  get tooLate(): boolean {
    return this.rateLimited && now() - this.received > BEGIN_WITHIN_MS;
  }

  /** The response is scanned only if a handler asks for a payload's text. */
  textOf(popped: Popped): string {
    this.#texts ??= new Map(split(memberText(this.body, "messages")).map((text, i) => [this.messages[i]!, text]));
    return memberText(this.#texts.get(popped)!, "data");
  }

  /** Extends the lease whenever a third of it has passed. It returns when the lease has ended or is lost. */
  async renew(contact: Contact, leaseMs: number): Promise<void> {
    for (let failures = 0, wait = this.expires - now() - (leaseMs * 2) / 3; ;) {
      await sleep(wait, this.ended);
      const sent = now();
      if (this.ended.isSet || sent >= this.expires) return;
      try {
        const { json } = await contact.send<{ success: boolean }>(
          {
            method: "POST",
            path: path`/api/v1/lease/${this.messages[0]!.leaseId}/extend`,
            body: JSON.stringify({ seconds: leaseMs / 1000 }),
            idempotent: true,
            attempts: 1,
            // A broker that does not respond must leave time for the next one.
            timeout: Math.ceil(Math.min(contact.transport.timeout, Math.max(leaseMs / 4, 1000), this.expires - sent)),
            abort: this.ended,
          },
          (json) => typeof json?.success === "boolean",
        );
        if (!json.success) return;
        this.expires = sent + leaseMs;
        failures = 0;
        wait = sent + leaseMs / 3 - now();
      } catch (error) {
        if (!contact.isTemporary(error)) throw error;
        wait = Math.min(retryWait(++failures, error), leaseMs / 6, this.expires - now());
      }
    }
  }
}
