// The messages of one partition or range under one lease, and the acks that follow from their handlers' results.

import type { AckWriter } from "./acks.js";
import { Call, type Failure } from "./call.js";
import { asHandler } from "./context.js";
import { HandlerTimeoutError, LeaseLostError, QueenError } from "./errors.js";
import type { Delivery } from "./gate.js";
import { decode } from "./json.js";
import type { Lease } from "./lease.js";
import { type Ack, ackOf, attemptOf, Delivered, type Message, type Popped, type Source } from "./message.js";
import { deliberateIn, MAX_DELAY_MS, type Outcome, RetryAfter } from "./outcome.js";
import { holdHandlers, openAcks } from "./progress.js";
import type { RangeSizer } from "./ranges.js";
import type { Settings } from "./settings.js";
import { type Client, processing, recordCall } from "./telemetry.js";
import { validated } from "./validation.js";
import { endOfLongTurn, Flag, nextTurn, now } from "./wait.js";

const NOT_COMMITTED = "the handler's own ack has not committed: its transaction was rolled back or is still open";
const UNKNOWN = "the broker did not say whether the handler's own ack has committed";
const ABANDONED = "the worker stopped, and left the handler running because it ignored its signal";
const PASSED = "a handler failed, so messages that may have been passed without their own ack are reported as failed";

/** A redelivery writes its progress after each of this many messages, and then whenever their number has doubled. */
const ACKED_SINGLY = 16;

export class Claim implements Source {
  readonly lost = new Flag();
  paused = false;
  /** An expiry of its lease would count towards `maxDeliveries`. */
  isolated = false;
  readonly delivery: Delivery;
  /** It has waited for the acks of redeliveries, which extends the time in which it must begin. */
  waitedForAcks = false;
  /** The running call. */
  call: Call | undefined;
  /** A handler has called `ackTx`. */
  ackedInSql = false;
  /** The broker has taken back the messages that `cut` has dropped. */
  shortened = false;
  /** The time of its calls, without the waits for the event loop between them. */
  #inCallsMs = 0;
  /** No message from this index on may begin. */
  #kept = Infinity;
  /** The messages before this index have been given to a handler. */
  #begun = 0;
  /** The messages before this index need no handler any more. */
  #completed = 0;
  /** An ack of the messages before this index has been sent while the claim went on. */
  #reported = 0;
  /** Handlers have completed the messages before this index themselves. */
  #committed = 0;
  /** The messages that a committed ack of a handler has named, and those of its latest SQL transaction. */
  readonly #named = new Set<Popped>();
  #inSql: Popped[] = [];
  /** The end and the error of the failed call that reaches furthest. */
  #failed = { end: 0, error: "" };
  /** A handler has sent an ack itself. */
  #ownAck = false;
  /** A batch has failed, so its handler gets one message at a time. */
  #singly = false;

  constructor(
    private readonly client: Client,
    private readonly settings: Settings,
    private readonly acks: AckWriter,
    private readonly stopping: Flag,
    readonly lease: Lease,
    readonly messages: [Popped, ...Popped[]],
  ) {
    const { suspect, deliveryAttempt = 1 } = messages[0];
    // An unordered message returns alone after a failure, so its attempts account for the deliveries without a crash.
    const explained = this.isRange ? attemptOf(messages[0]) : 1;
    this.delivery = suspect ? "suspect" : deliveryAttempt > explained ? "repeated" : "first";
  }

  /** Its messages are unordered. */
  get isRange(): boolean {
    return this.messages[0].ordered === false;
  }

  /**
   * It is the same for two claims if the later shows that the lease of the earlier has ended. The broker uses the id of
   * a range again as soon as a handler's own ack has finished it.
   */
  get key(): string {
    const { partitionId, offset } = this.messages[0];
    return this.isRange ? `${partitionId} ${offset}` : partitionId;
  }

  /** Drops the messages behind the running one. It returns the last that is kept, if the broker must be told. */
  cut(): Popped | undefined {
    const begun = this.call?.end ?? this.#completed;
    const mayCut = Math.max(begun, 1) < this.messages.length && (begun > 0 || !this.settings.batches);
    if (mayCut) this.#kept = Math.min(this.#kept, Math.max(begun, 1));
    return this.shortened || this.lost.isSet ? undefined : this.messages[this.#kept - 1];
  }

  /** Lets the sizes of ranges follow this one, which has ended. */
  noteIn(ranges: RangeSizer): void {
    if (!this.isRange || !this.hasBegun || this.settings.batches) return;
    // A handler's transaction locks the range, which then cannot be shortened.
    if (this.#ownAck) ranges.startOver();
    else ranges.note(this.#completed, this.#failed.end > 0, this.#inCallsMs);
  }

  get hasBegun(): boolean {
    return this.#begun > 0;
  }

  get queue(): string {
    return this.settings.queue;
  }

  /** Names the claim to the broker. */
  get address(): object {
    const { leaseId, partitionId, consumerGroup } = this.messages[0];
    return { leaseId, partitionId, consumerGroup };
  }

  /** It reads the clock itself, because the renewal has not run yet after the process was suspended. */
  get mayBegin(): boolean {
    return !this.lost.isSet && !this.paused && now() < this.lease.expires;
  }

  /** After a failed batch the claim goes on all the same, because what it hands back would fail as a batch again. */
  get tooLate(): boolean {
    return !this.#singly && this.lease.tooLate;
  }

  textOf(popped: Popped): string {
    return this.lease.textOf(popped);
  }

  noteOwnAck(popped: Popped, committed: boolean): void {
    this.#inSql = [];
    if (committed) this.#named.add(popped);
    this.#record(popped, committed);
  }

  noteSqlAck(popped: Popped, earlier: Popped | undefined): void {
    if (earlier !== this.#inSql.at(-1)) this.#inSql = [];
    this.#inSql.push(popped);
    this.ackedInSql = true;
    this.#record(popped, false);
  }

  #record(popped: Popped, committed: boolean): void {
    this.#ownAck = true;
    if (this.call) this.call.ownAck = true;
    if (committed) this.#committed = Math.max(this.#committed, this.messages.indexOf(popped) + 1);
  }

  expectAck(popped: Popped): Popped | undefined {
    const { call } = this;
    const end = this.messages.indexOf(popped) + 1;
    if (!call || end <= call.first) return undefined;
    const { tried } = call;
    [call.expected, call.tried] = [Math.max(call.expected, end), end];
    return tried < end && tried > this.#committed ? this.messages[tried - 1] : undefined;
  }

  async requireCommitted(popped: Popped): Promise<void> {
    const passed = await this.acks.hasPassed(popped).catch((cause: unknown) => {
      throw new RetryAfter(0, UNKNOWN, { cause });
    });
    if (!passed) throw new QueenError(NOT_COMMITTED, { code: "not_committed" });
    // That proves the commit of its own ack only if no other ack has followed that.
    if (popped === this.#inSql.at(-1)) for (const each of this.#inSql.splice(0)) this.#named.add(each);
    this.#record(popped, true);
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
      for (let since: number | undefined, wait; (wait = endOfLongTurn() ?? this.#openAcks((since ??= now())));)
        await wait;
      const first = this.#completed;
      if (first >= this.#kept) return this.shortened ? this.#afterProgress() : this.#endWith();
      if (!this.mayBegin || mustYield(began, first)) return this.#endWith();
      // A message that has failed before would probably fail its batch again.
      const together = this.settings.batches && !this.#singly && attemptOf(this.messages[first]!) === 1;
      const call = (this.call = new Call(first, together ? Math.min(this.messages.length, this.#kept) : first + 1));
      // A call that ends without I/O must be seen to have ended before the next handler can block.
      if (this.delivery !== "first") void nextTurn().then(holdHandlers());
      const result = await call.run(
        () => asHandler(this.lease, () => this.#invoke(call)),
        this.settings.handlerTimeout,
      );
      this.#inCallsMs += now() - call.began;
      const unconfirmed = call.expected > this.#committed && !call.abandoned ? await this.#confirm(call) : undefined;
      const failure = result ?? unconfirmed;
      this.call = undefined;
      // After a stop, an error probably comes from the end of the process: a closed pool, or a child that was killed.
      const outcome = failure && call.outcomeOf(failure.thrown, this.stopping.isSet);
      const messages = Math.max(call.end - this.#begun, 0);
      this.#begun += messages;
      recordCall(this.settings, () => {
        const thrown = call.reason instanceof HandlerTimeoutError ? call.reason : failure?.thrown;
        return { messages, ms: now() - call.began, status: outcome?.status ?? "completed", thrown };
      });
      // If the ack of a later message has committed, a failure of the first would make a dead letter.
      if (!result && unconfirmed?.thrown instanceof RetryAfter && call.expected - 1 > first) {
        this.settings.log("warn", `a batch waits for its lease to end, because ${UNKNOWN}`, {
          partition: this.messages[0].partition,
        });
        return this.#afterProgress();
      }
      const acks = this.#settle(call, failure?.thrown, outcome);
      const passed = this.#passed(result ? first : call.end);
      if (passed.length > 0) await this.acks.write(undefined, passed);
      if (acks) return acks;
      // What is handed back now would return as a batch, and fail again.
      if (failure) began = now();
      if (this.delivery !== "first") await this.#writeProgress();
    }
    if (this.#ownAck || this.#reported > 0) return this.#afterProgress();
    // The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
    return this.messages.map((popped) => ackOf(popped, "completed"));
  }

  #openAcks(since: number): Promise<void> | undefined {
    const written = openAcks(since);
    this.waitedForAcks ||= written !== undefined;
    return written;
  }

  /** Keeps a later handler that blocks or crashes from having this claim's finished messages repeated again. */
  async #writeProgress(): Promise<void> {
    const isDue = this.#completed <= ACKED_SINGLY || this.#completed >= 2 * this.#reported;
    const acks = isDue && this.#completed < this.messages.length ? this.takeProgress() : [];
    if (acks.length === 0) return;
    const resume = holdHandlers();
    // The last acks of the claim cover these too, so a failure needs no repeat.
    await this.acks.send(acks).then(resume, resume);
  }

  /** Returns a failure unless the handler's own acks have committed. */
  async #confirm(call: Call): Promise<Failure> {
    try {
      await this.requireCommitted(this.messages[call.expected - 1]!);
      return undefined;
    } catch (thrown) {
      // The last SQL ack may have committed although a later one was refused.
      const last = this.messages.indexOf(this.#inSql.at(-1)!);
      if (last >= this.#committed && last < call.expected - 1) {
        await this.requireCommitted(this.messages[last]!).catch(() => {});
      }
      return { thrown };
    }
  }

  /**
   * Returns failures for the messages from `first` on that handlers' acks have passed without naming them. They cannot
   * come again, so the broker makes them dead letters.
   */
  #passed(first: number): Ack[] {
    const { error } = this.#failed;
    const passed = this.messages.slice(first, this.#committed).filter((popped) => !this.#named.has(popped));
    if (passed.length > 0) {
      const values = { partition: this.messages[0].partition, messages: passed.length, error };
      this.settings.log("warn", PASSED, values);
    }
    return passed.map((popped) => ({ ...ackOf(popped, "failed"), error }));
  }

  async #invoke(call: Call): Promise<void> {
    const { validate, handle } = this.settings;
    const messages: Message[] = [];
    for (const popped of this.messages.slice(call.first, call.end)) {
      // The call that failed may have changed the payloads.
      let data: unknown = this.#singly ? decode(this.textOf(popped)) : popped.data;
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
    await processing(this.client, messages, this.settings.batches, () => handle(messages, call.context));
  }

  /** Applies the result of a call, which has an outcome if it failed. If that ends the claim, it returns the last acks. */
  #settle(call: Call, thrown: unknown, outcome: Outcome | undefined): Ack[] | undefined {
    this.#completed = Math.max(outcome ? call.first : call.end, this.#committed);
    if (!outcome) return undefined;
    const popped = this.messages[call.first]!;
    const where = { partition: popped.partition, offset: popped.offset, attempt: attemptOf(popped) };
    const timedOut = call.reason instanceof HandlerTimeoutError;
    const deliberate = deliberateIn(thrown) !== undefined;
    if (call.end >= this.#failed.end) this.#failed = { end: call.end, error: outcome.error ?? "" };
    if (call.abandoned) {
      this.settings.log("error", "a handler ignores its signal and is left running", where);
      if (!timedOut) return this.#endAbandoned(call);
    }
    const divide = call.end - call.first > 1 && outcome.status !== "retry";
    if (outcome.status !== "retry") {
      let text = divide ? "a batch failed, so its messages are handled one at a time" : "a handler failed";
      if (this.#completed >= call.end) text = "a handler failed after the group had passed its messages";
      this.settings.log("warn", text, { ...where, error: outcome.error }, deliberate || timedOut ? undefined : thrown);
    } else if (!deliberate && !call.reason) {
      this.settings.log(
        "warn",
        "a handler failed during the stop, which uses no retry",
        { ...where, error: outcome.error },
        thrown,
      );
    }
    if (this.lease.rateLimited && this.#completed < call.end - 1) {
      return this.#endWith(divide ? undefined : outcome); // Only a new delivery counts against the limit.
    }
    this.#singly ||= divide;
    if (divide || this.#completed >= call.end) return undefined;
    if (outcome.status === "failed") outcome.delayMs = this.settings.backoff(where.attempt);
    const acks = this.#endWith(outcome);
    // If the handler's ack did commit, the broker ignores these, so a further one releases the rest.
    if (call.ownAck && this.#failed.end < this.messages.length) acks.push(this.#ack(this.messages.length - 1, "retry"));
    return acks;
  }

  /**
   * Returns the acks for a handler that a stop leaves running. An expired lease would count as a crash, so the claim is
   * handed back, for the time at which its lease would end. That also keeps an ack that is not confirmed from passing
   * messages that have not been handled.
   */
  #endAbandoned({ expected }: Call): Ack[] {
    const last = this.messages.length - 1;
    if (this.#completed > last) return this.#afterProgress();
    const delayMs = Math.min(Math.max(Math.ceil(this.lease.expires - now()), 0), MAX_DELAY_MS);
    const acks = this.#endWith({ status: "retry", error: ABANDONED, delayMs });
    if (expected <= this.#completed) return acks;
    // If the handler's ack did commit, the broker ignores those that it has passed, so the later ones need the delay too.
    if (this.#failed.end <= last) acks.push(this.#ack(last, "retry"));
    return acks.map((ack) => (ack.status === "retry" ? { ...ack, delayMs } : ack));
  }

  /**
   * Returns the acks that end the claim with the outcome of its next message, by default a hand-back. They name the
   * rest of a batch that has failed, because an ack of its handler may still pass those, and the broker keeps only what
   * is reported. Their errors also tell a rate limit that they were begun.
   */
  #endWith(outcome?: Outcome): Ack[] {
    const rest = this.messages.slice(this.#completed + 1, this.#failed.end);
    return this.#afterProgress({ ...this.#ack(this.#completed, "retry"), ...outcome }).concat(
      rest.map((popped) => ({ ...ackOf(popped, "retry"), error: "its batch failed" })),
    );
  }

  #ack(index: number, status: Ack["status"]): Ack {
    return ackOf(this.messages[index]!, status);
  }

  /** Puts an ack before the others that keeps the completed messages from returning. */
  #afterProgress(...acks: Ack[]): Ack[] {
    return this.#completed > this.#committed ? [this.#ack(this.#completed - 1, "completed"), ...acks] : acks;
  }
}
