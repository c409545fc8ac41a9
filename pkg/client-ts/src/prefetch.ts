// How much a consumer's next pop asks for.

import { RangeSizer } from "./ranges.js";
import type { Settings } from "./settings.js";
import { now } from "./wait.js";

/** A pop asks for a partition for each handler, up to this many. */
const USUAL_PARTITIONS = 64;
/**
 * While the handlers finish all partitions of a pop this soon, the next asks for twice as many, up to the limit.
 * Partitions with few messages would otherwise need a pop and an ack for every few dozen messages.
 */
const QUICK_POP_MS = 50;
const MAX_GROWTH = 8;
/** After a hand-back, this many claims in a row must end this soon before pops ask for more than can begin. */
const QUICK_CLAIMS = 8;
const QUICK_CLAIM_MS = 100;

export const MAX_POLLERS = 8;

export class Prefetch {
  readonly ranges = new RangeSizer();
  /** The last pop counted against a rate limit, under which further partitions would be handed back. */
  rateLimited = false;
  #batch = { limit: 0, until: -Infinity };
  /** The quick claims that it still takes to forget the last hand-back. */
  #quickNeeded = 0;
  #singly = false;
  #growth = 1;

  constructor(private readonly settings: Settings) {}

  /** Claims have been handed back because they could not begin. */
  get isCautious(): boolean {
    return this.#quickNeeded > 0;
  }

  /**
   * Only the first poller may pop, because several would each ask for all free handlers. Under a limit, an unordered
   * message that waits for one keeps another worker from running it.
   */
  get pollsAlone(): boolean {
    return this.isCautious || (this.rateLimited && this.ranges.seen);
  }

  query(freeHandlers: number): { batch: number; partitions: number; unorderedBatch: number | undefined } {
    const { batchSize, batches } = this.settings;
    const { seen } = this.ranges;
    const batch = now() < this.#batch.until ? Math.min(this.#batch.limit, batchSize) : batchSize;
    const most =
      this.isCautious && this.#singly ? 1 : Math.min(Math.max(freeHandlers, 1), seen ? batch : USUAL_PARTITIONS);
    const unorderedBatch = seen ? this.ranges.size(batch, batches, this.rateLimited) : undefined;
    return { batch, partitions: this.isCautious || this.rateLimited ? most : this.#partitions, unorderedBatch };
  }

  get #partitions(): number {
    const { concurrency } = this.settings;
    // A low concurrency is also meant to limit what a consumer holds.
    if (concurrency < USUAL_PARTITIONS) return concurrency;
    // The broker makes the claims of one partition one after the other, so many handlers need large pops.
    return Math.max(USUAL_PARTITIONS * this.#growth, this.ranges.seen ? Math.floor(concurrency / MAX_POLLERS) : 0);
  }

  /** Notes that all partitions of a pop have ended, that long after it. */
  notePop(partitions: number, ms: number): void {
    if (ms > 4 * QUICK_POP_MS) this.#growth = 1;
    else if (ms < QUICK_POP_MS && partitions >= this.#partitions) this.#growth = Math.min(2 * this.#growth, MAX_GROWTH);
  }

  /** @param handlerWasFree shows that handlers keep the event loop busy, so that their number says nothing. */
  noteHandBack(handlerWasFree: boolean): void {
    [this.#quickNeeded, this.#singly, this.#growth] = [QUICK_CLAIMS, handlerWasFree, 1];
  }

  noteClaim(ms: number): void {
    if (this.isCautious) this.#quickNeeded = ms < QUICK_CLAIM_MS ? this.#quickNeeded - 1 : QUICK_CLAIMS;
  }

  limitBatch(limit: number, ms: number): void {
    this.#batch = { limit, until: now() + ms };
  }
}
