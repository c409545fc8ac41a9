// Timers and schedules.

import { checkDelay, checkName, checkNumber } from "./check.js";
import { InvalidInputError } from "./errors.js";
import type { Queue } from "./job.js";
import { withMember } from "./json.js";
import { MESSAGE_OPTIONS, type MessageOptions, type Outgoing, prepare, requireValid } from "./outgoing.js";

/** The options of a timer. Deduplication does not apply to its message. */
export interface TimerOptions extends MessageOptions {
  /** Counts from now by the database's clock. */
  delayMs: number;
}

/** A timer that was set. */
export interface Timer {
  /** `rescheduled` means that it has replaced an earlier timer with this key. */
  status: "scheduled" | "rescheduled";
  deliverAt: Date;
}

/** `absent` means that the timer has fired or never existed, and `too_late` that it is being fired. */
export type CancelResult = "cancelled" | "absent" | "too_late";

/** The options of a schedule, which needs either `cron` or `everyMs`. */
export interface ScheduleOptions extends Omit<MessageOptions, "transactionId"> {
  /** Five fields, or a name such as `@daily`. */
  cron?: string;
  /** An IANA time zone for `cron`. The default is UTC. */
  timezone?: string;
  /** An interval of at least a second. */
  everyMs?: number;
  paused?: boolean;
}

/** A stored schedule. */
export interface Schedule {
  cron: string | null;
  timezone: string | null;
  everyMs: number | null;
  partition: string;
  ordered: boolean;
  paused: boolean;
  /** Null while the schedule is paused. */
  nextAt: Date | null;
  /** Null before the first message. */
  lastAt: Date | null;
  /** Why the instant that is due cannot be fired. */
  lastError: string | null;
}

/** A checked timer. Its text is made last, because tracing adds to the headers of its message. */
export interface TimerOperation {
  message?: Outgoing;
  text: () => string;
}

export function timerOperation(
  queue: Queue,
  key: string,
  data: unknown,
  options: TimerOptions,
): Required<TimerOperation> {
  const message = prepare("setTimer", [...MESSAGE_OPTIONS, "delayMs"], queue, data, options);
  const { members, payload } = message;
  const operation = {
    op: "schedule",
    queue: members.queue,
    timerKey: checkName("the key", key),
    partition: members.partition,
    ordered: members.ordered,
    txn: members.transactionId,
    delayMs: checkDelay("delayMs", options.delayMs),
  };
  return { message, text: () => withMember({ ...operation, headers: members.headers }, "payloadJson", payload) };
}

/** The messages of a schedule do not belong to the trace in which it was set, so they get no trace headers. */
export async function scheduleBody(queue: Queue, data: unknown, options: ScheduleOptions): Promise<string> {
  const known = ["cron", "timezone", "everyMs", "paused", "partition", "ordered", "headers"];
  const message = prepare("setSchedule", known, queue, data, options);
  const { members, payload } = message;
  const { cron, timezone, paused } = options;
  if ((cron === undefined) === (options.everyMs === undefined)) {
    throw new InvalidInputError("a schedule needs either cron or everyMs");
  }
  const everyMs = cron === undefined ? checkNumber("everyMs", options.everyMs, 1000) : undefined;
  const { partition, ordered, headers } = members;
  await requireValid([message]);
  return withMember({ cron, timezone, everyMs, paused, partition, ordered, headers }, "payload", payload);
}

export function scheduleOf(row: Schedule): Schedule {
  const { cron, timezone, everyMs, partition, paused, lastError } = row;
  const [nextAt, lastAt] = [row.nextAt && new Date(row.nextAt), row.lastAt && new Date(row.lastAt)];
  return { cron, timezone, everyMs, partition, ordered: row.ordered !== false, paused, nextAt, lastAt, lastError };
}
