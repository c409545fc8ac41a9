import { checkDate, checkDelay, checkName, checkOptions } from "./check.js";
import { InvalidInputError } from "./errors.js";
import { encode, randomId } from "./json.js";
import { withTrace } from "./tracing.js";

/** Where a message goes, and what it carries beside its payload. */
export interface MessageOptions {
  /** The unit of order, such as a user or an order. The default is `Default`. */
  partition?: string | number | bigint;
  /** A second message with this id in the same partition is a duplicate. By default one is generated. */
  transactionId?: string | number | bigint;
  headers?: Record<string, string>;
}

/** The options of a push. A delayed message holds up no other, and needs a running sweeper. */
export interface PushOptions extends MessageOptions {
  /** Delivers the message after this many milliseconds. */
  delayMs?: number;
  /** Delivers the message at this time. */
  deliverAt?: Date;
}

/** One message of `pushMany`. */
export interface PushItem<T = unknown> extends PushOptions {
  data: T;
}

/** A checked message with its id. It shares nothing with the caller, who may change the arguments afterwards. */
export interface Outgoing {
  members: {
    queue: string;
    partition: string;
    transactionId: string;
    headers?: Record<string, string>;
    delayMs?: number;
    deliverAt?: string;
  };
  payload: string;
  generatedId: boolean;
}

export const MESSAGE_OPTIONS = ["partition", "transactionId", "headers"];
export const PUSH_OPTIONS = [...MESSAGE_OPTIONS, "delayMs", "deliverAt"];

function copyHeaders(headers: Record<string, string> | undefined): Record<string, string> | undefined {
  if (headers == null) return undefined;
  if (typeof headers !== "object" || Symbol.iterator in headers) {
    throw new InvalidInputError("headers must be a plain object of strings");
  }
  const entries = Object.entries(headers).filter(([, value]) => value !== undefined);
  const wrong = entries.find(([, value]) => typeof value !== "string");
  if (wrong) throw new InvalidInputError(`the header ${JSON.stringify(wrong[0])} must be a string`);
  return Object.fromEntries(entries);
}

/** Checks a message of a call that has the `known` options, and generates its id before the first attempt. */
export function prepare(
  call: string,
  known: readonly string[],
  queue: string,
  data: unknown,
  options: PushOptions,
  traced = true,
): Outgoing {
  checkOptions(call, options, known);
  const headers = copyHeaders(options.headers);
  const members: Outgoing["members"] = {
    queue: checkName("the queue", queue),
    partition: checkName("partition", options.partition ?? "Default"),
    transactionId: checkName("transactionId", options.transactionId ?? randomId()),
    headers: traced ? withTrace(headers) : headers,
  };
  if (options.deliverAt != null) {
    if (options.delayMs != null) throw new InvalidInputError("give either delayMs or deliverAt, not both");
    members.deliverAt = checkDate("deliverAt", options.deliverAt);
  } else if (options.delayMs != null) {
    members.delayMs = checkDelay("delayMs", options.delayMs) || undefined;
  }
  return { members, payload: encode(data), generatedId: options.transactionId == null };
}
