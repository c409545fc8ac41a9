// Lets timers that are set together share requests.

import { OutcomeUnknownError, QueenError } from "./errors.js";
import type { Timer } from "./timers.js";
import { checkResults, type Transport } from "./transport.js";

/** A broker's default limit of operations in one request. */
const MAX_TIMERS = 256;
/** Keeps a shared request below the usual size limits of proxies. */
const MAX_LENGTH = 256 * 1024;

interface Result {
  ok: boolean;
  status: Timer["status"];
  deliverAt: string;
}

interface Call {
  /** The queue and the key. A request may have only one operation for each. */
  name: string;
  text: string;
  /** Without a result, the caller sends its timer alone. */
  resolve: (result?: Result) => void;
  reject: (error: unknown) => void;
}

/** Gathers calls for one microtask only, so a lone call does not wait, and none serves another request of an edge runtime. */
export class TimerSender {
  readonly #gathered: Call[] = [];

  constructor(private readonly transport: Transport) {}

  async set(queue: string, key: string, text: string): Promise<Timer> {
    const shared = await new Promise<Result | undefined>((resolve, reject) => {
      if (this.#gathered.push({ name: JSON.stringify([queue, key]), text, resolve, reject }) > 1) return;
      void Promise.resolve().then(() => this.#share(this.#gathered.splice(0)));
    });
    const { ok, status, deliverAt } = shared ?? (await this.#send([text]))[0]!;
    if (!ok) throw new QueenError(`the timer was not set: ${status}`, { code: status });
    return { status, deliverAt: new Date(deliverAt) };
  }

  /** Sends one request after another, because those with the same keys would only wait for each other's locks. */
  async #share(calls: Call[]): Promise<void> {
    for (const batch of batches(calls)) {
      try {
        const results = batch.length > 1 ? await this.#send(batch.map(({ text }) => text)) : [];
        batch.forEach((call, i) => call.resolve(results[i]));
      } catch (error) {
        if (error instanceof OutcomeUnknownError) batch.forEach((call) => call.reject(error));
        // Alone, each open call gets its own error, and in an outage none waits for the attempts of the others.
        return calls.forEach((call) => call.resolve());
      }
    }
  }

  async #send(texts: string[]): Promise<Result[]> {
    const body = `{"operations":[${texts.join()}]}`;
    const { json } = await this.transport.send<{ results: Result[] }>({ method: "POST", path: "/api/v1/timers", body });
    return checkResults(json.results, texts.length);
  }
}

function* batches(calls: Call[]): Generator<Call[]> {
  const batch = new Map<string, Call>();
  let length = 0;
  for (const call of calls) {
    if (batch.size === MAX_TIMERS || batch.has(call.name) || length + call.text.length > MAX_LENGTH) {
      yield [...batch.values()];
      batch.clear();
      length = 0;
    }
    batch.set(call.name, call);
    length += call.text.length;
  }
  yield [...batch.values()];
}
