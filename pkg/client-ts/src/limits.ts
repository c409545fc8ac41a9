import { checkOptions } from "./check.js";
import { InvalidInputError } from "./errors.js";

/** The limits of a group in a queue. They hold over all brokers and consumers, and count redeliveries. */
export interface Limits {
  /** The messages per second for the whole group. It may be a fraction, down to one a day. */
  ratePerSecond?: number | undefined;
  /** How many of them may come at once. The default is one second's worth, and at least 1. */
  burst?: number | undefined;
  /** The messages per second for each partition by itself. */
  partitionRatePerSecond?: number | undefined;
  partitionBurst?: number | undefined;
  /** The messages per second for each share: the prefix before the queue's `fairnessSeparator`, or else the partition. */
  shareRatePerSecond?: number | undefined;
  shareBurst?: number | undefined;
  /** The most messages in handlers at once, up to 10,000. */
  maxRunning?: number | undefined;
  /** The same for each share. */
  shareMaxRunning?: number | undefined;
}

const NAMES = [
  "ratePerSecond",
  "burst",
  "partitionRatePerSecond",
  "partitionBurst",
  "shareRatePerSecond",
  "shareBurst",
  "maxRunning",
  "shareMaxRunning",
] as const;

export function checkLimits(limits: Limits): Limits {
  checkOptions("setLimits", limits, NAMES);
  // JSON would turn it into null, which means no limit.
  const bad = NAMES.find((name) => typeof limits[name] === "number" && !Number.isFinite(limits[name]));
  if (bad) throw new InvalidInputError(`${bad} must be a finite number, and is ${limits[bad]}`);
  return limits;
}

export function limitsOf(response: Record<string, number | null>): Limits {
  return Object.fromEntries(NAMES.flatMap((name) => (response[name] == null ? [] : [[name, response[name]]])));
}
