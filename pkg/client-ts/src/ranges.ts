// The broker leases unordered messages in ranges, which a consumer handles like the batches of partitions. Each range
// costs two row updates, so quick messages share one.

import { now } from "./wait.js";

/** How long after its pop a range gives away the messages that have not begun. */
export const MAX_RANGE_MS = 400;
/** How long ranges have one message after that, so that those messages meet no second slow one. */
const SINGLE_RANGES_MS = 1000;
/** How long the handlers of a range should take together. */
const TARGET_MS = 40;
/** The weight that earlier ranges keep when another ends. */
const MEMORY = 0.95;
/** How many ranges should share a failure, because the messages behind it are popped twice. */
const RANGES_PER_FAILURE = 3;

/** Learns how many messages a range should have. */
export class RangeSizer {
  /** An unordered message has arrived. */
  seen = false;
  /** These are sums over the latest ranges. */
  #messages = 0;
  #failures = 0;
  #ms = 0;
  #singleUntil = -Infinity;

  /** Records a range whose handlers have ended. */
  note(completed: number, failed: boolean, ms: number): void {
    this.#messages = this.#messages * MEMORY + completed;
    this.#failures = this.#failures * MEMORY + Number(failed);
    this.#ms = this.#ms * MEMORY + Math.min(ms, MAX_RANGE_MS);
  }

  /** Forgets how quick the handlers were. */
  startOver(): void {
    this.#messages = this.#failures = this.#ms = 0;
    this.#singleUntil = now() + SINGLE_RANGES_MS;
  }

  size(batch: number, batches: boolean, limited: boolean): number {
    if (now() < this.#singleUntil) return 1;
    if (batches) return batch;
    if (limited) return 1;
    // One more failure than was seen keeps a few quick messages from allowing a long range.
    const size = this.#messages * Math.min(TARGET_MS / this.#ms, 1 / (RANGES_PER_FAILURE * (this.#failures + 1)));
    return Math.max(Math.min(Math.floor(size), batch), 1);
  }
}
