import { checkBoolean, checkDate, checkDelay, checkName, checkOptions } from "./check.js";
import { describe, InvalidInputError } from "./errors.js";
import { isJobType, type JobType, nameOf, type Queue } from "./job.js";
import { decode, encode, randomId } from "./json.js";
import { applyValidate, isPromise } from "./validation.js";

/** Where a message goes, and what it carries beside its payload. */
export interface MessageOptions {
  /** The unit of order, such as a user or an order. The default is that of the job type, or else `Default`. */
  partition?: string | number | bigint;
  /**
   * With false, the message waits for no other and holds up none. Its partition still counts for shares, limits, pauses
   * and deduplication. The default is that of the job type, or else true.
   */
  ordered?: boolean;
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
    ordered?: false;
    transactionId: string;
    headers?: Record<string, string>;
    delayMs?: number;
    deliverAt?: string;
  };
  payload: string;
  generatedId: boolean;
  /** Exists if `validate` is asynchronous. It resolves with the error, so that it can be awaited late or never. */
  validation?: Promise<InvalidInputError | undefined>;
}

export const MESSAGE_OPTIONS = ["partition", "ordered", "transactionId", "headers"];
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

/** Checks the payload as a handler will get it, which is after JSON has turned dates into strings. */
function validate({ name, options }: JobType, payload: string): Outgoing["validation"] {
  if (!options.validate) return undefined;
  const invalid = (cause: unknown): InvalidInputError =>
    new InvalidInputError(`the payload is not valid for the queue ${JSON.stringify(name)}: ${describe(cause)}`, {
      cause,
    });
  try {
    const result = applyValidate(decode(payload), options.validate);
    return isPromise(result) ? Promise.resolve(result).then(() => undefined, invalid) : undefined;
  } catch (cause) {
    throw invalid(cause);
  }
}

export function partitionOf(queue: Queue, data: unknown): string {
  if (!isJobType(queue) || !queue.options.partition) return "Default";
  try {
    return checkName("its result", queue.options.partition(data as never));
  } catch (cause) {
    const reason = cause instanceof InvalidInputError ? cause.message : describe(cause);
    throw new InvalidInputError(`the partition function of the queue ${JSON.stringify(queue.name)} failed: ${reason}`, {
      cause,
    });
  }
}

export function isOrdered(queue: Queue, { ordered }: MessageOptions): boolean {
  return checkBoolean("ordered", ordered) ?? (!isJobType(queue) || queue.options.ordered !== false);
}

/** Throws unless the asynchronous validations of the messages succeed. */
export async function requireValid(messages: Outgoing[]): Promise<void> {
  for (const { validation } of messages) {
    const error = await validation;
    if (error) throw error;
  }
}

/** Checks a message of a call that has the `known` options, and generates its id before the first attempt. */
export function prepare(
  call: string,
  known: readonly string[],
  queue: Queue,
  data: unknown,
  options: PushOptions,
): Outgoing {
  checkOptions(call, options, known);
  const name = nameOf(queue);
  const payload = encode(data);
  const validation = isJobType(queue) ? validate(queue, payload) : undefined;
  const members: Outgoing["members"] = {
    queue: name,
    partition: checkName("partition", options.partition ?? partitionOf(queue, data)),
    transactionId: checkName("transactionId", options.transactionId ?? randomId()),
    headers: copyHeaders(options.headers),
  };
  if (!isOrdered(queue, options)) members.ordered = false;
  if (options.deliverAt != null) {
    if (options.delayMs != null) throw new InvalidInputError("give either delayMs or deliverAt, not both");
    members.deliverAt = checkDate("deliverAt", options.deliverAt);
  } else if (options.delayMs != null) {
    members.delayMs = checkDelay("delayMs", options.delayMs) || undefined;
  }
  return { members, payload, generatedId: options.transactionId == null, validation };
}
