import { checkName, checkNumber, checkOptions } from "./check.js";
import { InvalidInputError } from "./errors.js";
import type { PushResult } from "./producer.js";

/**
 * `skipped` means that the group has passed the messages, but is not known to have completed all. With `halted` and
 * `paused` it needs an operator first.
 */
export type WaitState = "completed" | "skipped" | "halted" | "paused" | "timeout";

/** What to wait for. Without `message` and `partition`, that is all that the queue holds now. */
export interface WaitOptions {
  /** The result of a push. */
  message?: PushResult;
  /** All that this partition holds now or, with `offset`, one message. */
  partition?: string | number | bigint;
  offset?: number;
  /** In milliseconds, up to an hour. The default is 30 seconds, and 0 returns the present state. */
  timeout?: number | undefined;
}

export function waitBody(options: WaitOptions): { timeout: number; [member: string]: unknown } {
  checkOptions("waitFor", options, ["message", "partition", "offset", "timeout"]);
  const timeout = checkNumber("timeout", options.timeout ?? 30_000, 0, 3_600_000);
  // An option that is undefined by mistake must not make it a wait for something else.
  if (!("message" in options)) {
    const partition = "partition" in options ? checkName("partition", options.partition) : undefined;
    return { partition, offset: "offset" in options ? checkNumber("offset", options.offset, 0) : undefined, timeout };
  }
  if ("partition" in options || "offset" in options) {
    throw new InvalidInputError("waitFor takes either message, or partition and offset");
  }
  if (options.message?.partitionId === undefined) {
    throw new InvalidInputError("message must be the result of a push with an offset, so neither buffered nor delayed");
  }
  return { partitionId: options.message.partitionId, offset: options.message.offset, timeout };
}
