// The messages of one partition under one lease, and the acks that follow from their handlers' results.

import { NOT_COMMITTED } from "./acks.js";
import { Call, type Failure } from "./call.js";
import { HandlerTimeoutError, LeaseLostError } from "./errors.js";
import { asHandler } from "./handling.js";
import type { Lease } from "./lease.js";
import { type Ack, ackOf, attemptOf, Delivered, type Message, type Popped, type Source } from "./message.js";
import { GiveUp, outcomeOf, RetryAfter, Unprocessable, validated } from "./outcome.js";
import type { Settings } from "./settings.js";
import { inSpan } from "./tracing.js";
import { endOfLongTurn, Flag, now } from "./wait.js";

export class Claim implements Source {
  readonly lost = new Flag();
  paused = false;
  /** The running call. */
  call: Call | undefined;
  /** The messages before this index need no handler any more. */
  #completed = 0;
  /** An ack of the messages before this index has been sent while the claim went on. */
  #reported = 0;
  /** Handlers have completed the messages before this index themselves. */
  #committed = 0;
  /** A handler has sent an ack itself. */
  #ownAck = false;
  /** A batch has failed, so its handler gets one message at a time. */
  #singly = false;

  constructor(
    private readonly settings: Settings,
    readonly lease: Lease,
    readonly messages: [Popped, ...Popped[]],
  ) {}

  get queue(): string {
    return this.settings.queue;
  }

  get expires(): number {
    return this.lease.expires;
  }

  /** Names the claim to the broker. */
  get address(): object {
    const { leaseId, partitionId, consumerGroup } = this.messages[0];
    return { leaseId, partitionId, consumerGroup };
  }

  /** It reads the clock itself, because the renewal has not run yet after the process was suspended. */
  get mayBegin(): boolean {
    return !this.lost.isSet && !this.paused && now() < this.expires;
  }

  /** After a failed batch the claim goes on all the same, because what it hands back would fail as a batch again. */
  get tooLate(): boolean {
    return !this.#singly && this.lease.tooLate;
  }

  textOf(popped: Popped): string {
    return this.lease.textOf(popped);
  }

  noteOwnAck(popped: Popped, committed: boolean): void {
    this.#ownAck = true;
    if (this.call) this.call.ownAck = true;
    if (committed) this.#committed = Math.max(this.#committed, this.messages.indexOf(popped) + 1);
  }

  /** The next ack finds out whether this one has committed: a handler's here, or the consumer's in `AckWriter`. */
  async ackInSql(popped: Popped, run: (earlier: string | null) => Promise<string>): Promise<void> {
    const { partitionId, offset } = popped;
    const earlier = this.lease.sqlAcks.get(partitionId);
    let xid = await run(
      earlier && earlier.offset <= (this.messages[this.#completed - 1]?.offset ?? -1) ? earlier.xid : null,
    );
    if (!xid) {
      this.settings.log("error", NOT_COMMITTED, { partitionId, offset: earlier?.offset });
      this.lease.sqlAcks.delete(partitionId);
      xid = await run(null);
    }
    this.lease.sqlAcks.set(partitionId, { offset, xid });
    this.noteOwnAck(popped, false);
  }

  /** Ends a claim whose lease has ended. A handler's own ack may be the cause, so that handler is not aborted. */
  lose(): void {
    if (this.lost.isSet) return;
    this.lost.set();
    if (this.call?.ownAck) return;
    this.settings.log("warn", "a lease was lost", { partition: this.messages[0].partition });
    this.call?.abort(new LeaseLostError("the lease has ended"));
  }

  /**
   * Returns an ack for what has been completed since the last one, which limits the work that a crash repeats.
   * A handler that acknowledges by itself may hold the cursor in its transaction, so its claim has none.
   */
  takeProgress(): Ack[] {
    if (this.#ownAck || this.#completed === this.#reported) return [];
    this.#reported = this.#completed;
    return this.#afterProgress();
  }

  /**
   * Handles the messages in order until one is not completed, and returns the acks that end the claim.
   * @param mustYield tells whether to hand back the rest, given the time that the claim began and its progress.
   */
  async process(mustYield: (began: number, completed: number) => boolean): Promise<Ack[]> {
    let began = now();
    this.#singly = this.settings.batches && this.lease.rateLimited && (this.messages[0].deliveryAttempt ?? 1) > 1;
    while (this.#completed < this.messages.length) {
      for (let turn; (turn = endOfLongTurn());) await turn;
      const first = this.#completed;
      if (!this.mayBegin || mustYield(began, first)) return this.#afterProgress(this.#ack(first, "retry"));
      // A message that has failed before would probably fail its batch again.
      const together = this.settings.batches && !this.#singly && attemptOf(this.messages[first]!) === 1;
      const call = (this.call = new Call(first, together ? this.messages.length : first + 1));
      const failure = await call.run(() => asHandler(this, () => this.#invoke(call)), this.settings.handlerTimeout);
      this.call = undefined;
      const acks = this.#settle(call, failure);
      if (acks) return acks;
      // What is handed back now would return as a batch, and fail again.
      if (failure) began = now();
    }
    if (this.#ownAck || this.#reported > 0) return this.#afterProgress();
    // The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
    return this.messages.map((popped) => ackOf(popped, "completed"));
  }

  async #invoke(call: Call): Promise<void> {
    const { validate, handle } = this.settings;
    const messages: Message[] = [];
    for (const popped of this.messages.slice(call.first, call.end)) {
      // The call that failed may have changed the payloads.
      let data: unknown = this.#singly ? JSON.parse(this.textOf(popped)) : popped.data;
      try {
        if (validate) data = await validated(data, validate);
      } catch (error) {
        if (messages.length > 0) break;
        call.end = call.first + 1;
        throw error;
      }
      messages.push(new Delivered(data, popped, this));
    }
    if (call.reason) throw call.reason; // It was aborted during an asynchronous validation.
    call.end = call.first + messages.length;
    await inSpan(messages[0]!, () => handle(messages, call.context));
  }

  /** Applies the result of a call. If that ends the claim, it returns the last acks. */
  #settle(call: Call, failure: Failure): Ack[] | undefined {
    this.#completed = Math.max(failure ? call.first : call.end, this.#committed);
    if (!failure) return undefined;
    const popped = this.messages[call.first]!;
    const where = { partition: popped.partition, offset: popped.offset, attempt: attemptOf(popped) };
    const timedOut = call.reason instanceof HandlerTimeoutError;
    if (call.abandoned) {
      this.settings.log("error", "a handler ignores its signal and is left running", where);
      // A hand-back would let another consumer begin at once, while the process may be about to exit.
      if (!timedOut) return this.#afterProgress();
    }
    const { thrown } = failure;
    const deliberate = thrown instanceof RetryAfter || thrown instanceof GiveUp || thrown instanceof Unprocessable;
    const outcome = outcomeOf(timedOut && !deliberate ? call.reason : thrown, call.reason !== undefined && !timedOut);
    const divide = call.end - call.first > 1 && outcome.status !== "retry";
    if (outcome.status !== "retry") {
      let text = divide ? "a batch failed, so its messages are handled one at a time" : "a handler failed";
      if (this.#completed >= call.end) text = "a handler failed after its ack had committed";
      this.settings.log("warn", text, { ...where, error: outcome.error }, deliberate || timedOut ? undefined : thrown);
    }
    if (this.lease.rateLimited && this.#completed < call.end - 1) {
      // Only a new delivery counts against the limit. An error on the last message says that all were begun.
      const first = { ...this.#ack(this.#completed, "retry"), ...(divide ? {} : outcome) };
      return this.#afterProgress(first, { ...this.#ack(call.end - 1, "retry"), error: "its batch failed" });
    }
    this.#singly ||= divide;
    if (divide || this.#completed >= call.end) return undefined;
    const ack = { ...this.#ack(this.#completed, outcome.status), ...outcome };
    if (ack.status === "failed") ack.delayMs = this.settings.backoff(where.attempt);
    const last = this.messages.length - 1;
    // If the handler's ack did commit, the broker ignores this one, so a second releases the rest.
    return this.#afterProgress(ack, ...(call.ownAck && this.#completed < last ? [this.#ack(last, "retry")] : []));
  }

  #ack(index: number, status: Ack["status"]): Ack {
    return ackOf(this.messages[index]!, status);
  }

  /** Puts an ack before the others that keeps the completed messages from returning. */
  #afterProgress(...acks: Ack[]): Ack[] {
    return this.#completed > this.#committed ? [this.#ack(this.#completed - 1, "completed"), ...acks] : acks;
  }
}
