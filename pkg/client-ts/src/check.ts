// Checks of arguments. Programs in JavaScript have no compiler to find these mistakes.

import { kindOf } from "./brand.js";
import { InvalidInputError } from "./errors.js";

/** The longest delay of `setTimeout`, which treats a longer one as zero. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Matches half of a surrogate pair, which has no form in UTF-8. */
export const LONE_SURROGATE = /\p{Surrogate}/u;

function show(value: unknown): string {
  return typeof value === "string" ? JSON.stringify(value) : typeof value === "number" ? String(value) : typeof value;
}

/** Rejects options that the call does not have, because a misspelled one would have no effect. */
export function checkOptions(call: string, options: unknown, known: readonly string[]): void {
  if (typeof options !== "object" || options === null) {
    throw new InvalidInputError(`the options of ${call} must be an object, and are ${show(options)}`);
  }
  for (const name in options) {
    if (!known.includes(name)) {
      throw new InvalidInputError(`${call} has no option ${show(name)}; its options are ${known.join(", ")}`);
    }
  }
}

/** Returns a name as text. The id of a row is a usual name, so integers are accepted too. */
export function checkName(what: string, name: unknown): string {
  if (typeof name === "bigint" || Number.isSafeInteger(name)) return String(name);
  if (typeof name !== "string" || name === "" || LONE_SURROGATE.test(name)) {
    throw new InvalidInputError(`${what} must be valid Unicode text that is not empty, and is ${show(name)}`);
  }
  return name;
}

/** Returns a number in the given range, rounded up to an integer. */
export function checkNumber(what: string, value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value !== "number" || !(value >= min && value <= max)) {
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new InvalidInputError(`${what} must be a finite number ${range}, and is ${show(value)}`);
  }
  return Math.ceil(value);
}

/** Returns a delay in whole milliseconds. One that has already passed means none. */
export function checkDelay(what: string, value: unknown): number {
  return checkNumber(what, typeof value === "number" ? Math.max(value, 0) : value, 0);
}

/** Returns a time as the API takes it. */
export function checkDate(what: string, value: unknown): string {
  if (kindOf(value) !== "Date" || Number.isNaN((value as Date).getTime())) {
    throw new InvalidInputError(`${what} must be a valid Date, and is ${show(value)}`);
  }
  return (value as Date).toISOString();
}

/** Rejects a value that is given and is not a boolean. */
export function checkBoolean(what: string, value: unknown): boolean | undefined {
  if (value == null || typeof value === "boolean") return value ?? undefined;
  throw new InvalidInputError(`${what} must be true or false, and is ${show(value)}`);
}

/** Rejects a value that is given and is not a function. */
export function checkFunction(what: string, value: unknown): void {
  if (value !== undefined && typeof value !== "function") {
    throw new InvalidInputError(`${what} must be a function, and is ${show(value)}`);
  }
}
