import { checkBoolean, checkName, checkNumber, checkOptions } from "./check.js";
import { InvalidInputError, UnavailableError } from "./errors.js";
import type { PushResult } from "./producer.js";
import { retryWait, type Transport } from "./transport.js";
import { Flag, now, onAbort, sleep } from "./wait.js";

/** The longest request of a wait. Proxies end one that is silent for 30 or 60 seconds. */
const MAX_REQUEST_MS = 25_000;
/** The least time between requests. A broker that is stopping ends each at once. */
const MIN_REQUEST_MS = 100;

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
  /** False if `offset` is that of an unordered message. */
  ordered?: boolean;
  /** In milliseconds, up to an hour. The default is 30 seconds, and 0 returns the present state. */
  timeout?: number | undefined;
  /** Ends the wait, which then rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
}

type WaitBody = { timeout: number; [member: string]: unknown };

/** Waits in as many requests as it takes. If the time ends in an outage, it throws, because the state is not known. */
export async function waitFor(transport: Transport, path: string, options: WaitOptions): Promise<WaitState> {
  const body = waitBody(options);
  const { signal } = options;
  if (signal != null && typeof signal.addEventListener !== "function") {
    throw new InvalidInputError("signal must be an AbortSignal");
  }
  const abort = new Flag();
  const forget = onAbort(signal, () => abort.set());
  try {
    const state = await repeatWait(transport, path, body, abort);
    if (state === undefined) throw signal!.reason;
    return state;
  } finally {
    forget();
  }
}

/** Returns nothing after an abort. */
async function repeatWait(
  transport: Transport,
  path: string,
  { timeout: total, ...target }: WaitBody,
  abort: Flag,
): Promise<WaitState | undefined> {
  const deadline = now() + total;
  // It stands for what the queue held at the first request, so that later pushes do not prolong the wait.
  let resume: string | undefined;
  for (let failures = 0; !abort.isSet;) {
    const sent = now();
    const timeout = Math.min(Math.max(Math.ceil(deadline - sent), 0), MAX_REQUEST_MS);
    try {
      const { json } = await transport.send<{ state: WaitState; resume?: string }>({
        method: "POST",
        path,
        body: JSON.stringify({ ...target, timeout, resume }),
        idempotent: true,
        attempts: 1,
        tokenAttempts: transport.maxAttempts,
        timeout: transport.timeout + timeout,
        abort,
      });
      if (json.state !== "timeout" || now() >= deadline) return json.state;
      [resume, failures] = [json.resume ?? resume, 0];
      await sleep(Math.min(sent + MIN_REQUEST_MS, deadline) - now(), abort);
    } catch (error) {
      if (abort.isSet) break;
      if (!(error instanceof UnavailableError)) throw error;
      const left = deadline - now();
      if (++failures >= transport.maxAttempts && left <= 0) throw error;
      await sleep(Math.min(retryWait(failures, error), left > 0 ? left : Infinity), abort);
    }
  }
  return undefined;
}

function waitBody(options: WaitOptions): WaitBody {
  checkOptions("waitFor", options, ["message", "partition", "offset", "ordered", "timeout", "signal"]);
  const timeout = checkNumber("timeout", options.timeout ?? 30_000, 0, 3_600_000);
  // An option that is undefined by mistake must not make it a wait for something else.
  if (!("message" in options)) {
    const partition = "partition" in options ? checkName("partition", options.partition) : undefined;
    if (!("offset" in options)) return { partition, timeout };
    const ordered = checkBoolean("ordered", options.ordered);
    return { partition, offset: checkNumber("offset", options.offset, 0), ordered, timeout };
  }
  if ("partition" in options || "offset" in options) {
    throw new InvalidInputError("waitFor takes either message, or partition and offset");
  }
  if (options.message?.partitionId === undefined) {
    throw new InvalidInputError(
      "message must be the result of a push with an offset, so neither buffered nor delayed; " +
        "to wait for a sendTx, wait for its partition after the commit",
    );
  }
  return { partitionId: options.message.partitionId, offset: options.message.offset, timeout };
}
