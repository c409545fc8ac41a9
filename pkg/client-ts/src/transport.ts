// Calls of the API: the choice of a broker, the token, and the rules for what may be repeated.

import { checkFunction, checkName, checkNumber, checkOptions, MAX_TIMER_MS } from "./check.js";
import { handling } from "./context.js";
import {
  describe,
  InvalidInputError,
  OutcomeUnknownError,
  QueenError,
  UnauthenticatedError,
  UnavailableError,
} from "./errors.js";
import { Cancellation, type Fetch, Http, type TlsOptions } from "./http.js";
import { log, type Logger } from "./log.js";
import { MOVING, responseError, responseJson } from "./responses.js";
import { isBrowser, isNode, sharesWork } from "./runtime.js";
import { VERSION } from "./version.js";
import { doubling, Flag, now, Semaphore, sleep } from "./wait.js";
import { checkWorkerName, defaultWorkerName } from "./worker-name.js";

/** The options of a client. Times are in milliseconds. */
export interface QueenOptions {
  /** One broker, or several of one installation. The client keeps to one until it fails. The default is `http://localhost:6632`. */
  url?: string | readonly string[];
  /** The bearer token. A function is called for every request, so that it can renew the token. */
  token?: string | (() => string | Promise<string>);
  /** Certificates for `https` URLs. */
  tls?: TlsOptions;
  /** Added to every request, for example `x-queen-tenant`. */
  headers?: Record<string, string>;
  /** The limit of one attempt. The default is 30 seconds. */
  timeout?: number;
  /** The attempts of one call. Pushes and consumers keep trying beyond it. The default is 5. */
  maxAttempts?: number;
  /** How long a push is repeated while it fails. Keep it below the queue's dedup window. The default is 2 minutes. */
  deliveryTimeout?: number;
  /** The default is `console`. */
  logger?: Logger;
  /** Sends all requests, for example through a proxy. It excludes `tls`. */
  fetch?: Fetch;
  /** Names this process in the lists of a group's workers. The default is `HOSTNAME:PID`. */
  workerName?: string;
  /** How much memory the pushes that wait for their results may take. The default is 128 MiB. */
  maxPendingBytes?: number;
}

export type Query = Record<string, string | number | boolean | undefined>;

export interface Request {
  method: string;
  path: string;
  query?: Query;
  body?: string;
  /** It may be sent again after an attempt that may have taken effect. */
  idempotent?: boolean;
  attempts?: number;
  /** The attempts while the broker rejects the token, if they differ from `attempts`. */
  tokenAttempts?: number;
  /** The request names its worker. */
  named?: boolean;
  timeout?: number;
  abort?: Flag;
}

export interface Response<T> {
  /** Undefined for a 204. */
  json: T;
  text: string;
}

export const MAX_BACKOFF_MS = 5000;
const MIN_BACKOFF_MS = 50;
const MAX_RETRY_AFTER_MS = 60_000;

const OPTIONS =
  "url token tls headers timeout maxAttempts deliveryTimeout maxPendingBytes workerName logger fetch".split(" ");

/** Builds a path, and escapes the names in it. */
export function path(parts: TemplateStringsArray, ...names: unknown[]): string {
  return String.raw(parts, ...names.map((name) => encodeURIComponent(checkName("a name", name))));
}

/** Returns the wait after that many failures in a row. Jitter keeps clients from returning together. */
export function retryWait(failures: number, error?: unknown): number {
  const asked = error instanceof UnavailableError ? error.retryAfterMs : undefined;
  if (asked) return Math.min(asked, MAX_RETRY_AFTER_MS) * (1 + Math.random() / 4);
  return doubling(MIN_BACKOFF_MS, MAX_BACKOFF_MS, failures, 0.5, 1);
}

function baseUrl(text: unknown): string {
  const given = checkName("url", text).trim();
  const full = given.includes("://") ? given : `http://${given}`;
  const url = URL.canParse(full) ? new URL(full) : undefined;
  if (url?.username || url?.password) throw new InvalidInputError("the url has a user name; brokers take a token");
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash) {
    throw new InvalidInputError(`the url ${JSON.stringify(given)} is not of the form http(s)://host:port`);
  }
  if (/\/api\/v1\/*$/.test(url.pathname)) {
    throw new InvalidInputError(`the url ${JSON.stringify(given)} must not end in /api/v1, which the client adds`);
  }
  return url.href.replace(/\/+$/, "");
}

function headerValue(what: string, value: unknown): string {
  // A token that was read from a file often ends in a line break.
  if (typeof value === "string" && /^[ -~]*$/.test(value.trim())) return value.trim();
  throw new InvalidInputError(`${what} must be a string of printable ASCII`);
}

/**
 * Limits a client's concurrent requests to `KEY_ROUTES`. A broker serves those with a few connections, and rejects
 * what waits too long for one, so thousands of calls at once would use up their attempts.
 */
const MAX_KEY_REQUESTS = 64;
const KEY_ROUTES = /^\/api\/v1\/(kv|timers|schedules)(\/|$)/;

export class Transport {
  readonly timeout: number;
  readonly maxAttempts: number;
  readonly deliveryTimeout: number;
  readonly maxPendingBytes: number;
  readonly logger: Logger;
  /** A broker has accepted a request, so the URL, the certificates and the token have been right. */
  accepted = false;
  readonly #workerName: string | undefined;
  readonly #urls: string[];
  readonly #token: NonNullable<QueenOptions["token"]>;
  readonly #headers: Record<string, string> = { accept: "application/json" };
  readonly #http: Http;
  readonly #keyRequests = new Semaphore(sharesWork ? MAX_KEY_REQUESTS : Infinity);
  #current = 0;

  constructor(options: QueenOptions) {
    checkOptions("Queen", options, OPTIONS);
    checkOptions("tls", options.tls ?? {}, ["ca", "cert", "key", "servername"]);
    checkFunction("fetch", options.fetch);
    if (options.tls && options.fetch) throw new InvalidInputError("give either tls or fetch, not both");
    this.#urls = [options.url ?? "http://localhost:6632"].flat().map(baseUrl);
    if (this.#urls.length === 0) throw new InvalidInputError("url must name at least one broker");
    this.timeout = checkNumber("timeout", options.timeout ?? 30_000, 1, MAX_TIMER_MS);
    this.maxAttempts = checkNumber("maxAttempts", options.maxAttempts ?? Math.max(5, this.#urls.length), 1);
    this.deliveryTimeout = checkNumber("deliveryTimeout", options.deliveryTimeout ?? 120_000, 1);
    this.maxPendingBytes = checkNumber("maxPendingBytes", options.maxPendingBytes ?? 128 * 2 ** 20, 1);
    if (options.workerName != null) this.#workerName = checkWorkerName(options.workerName);
    this.logger = options.logger ?? console;
    for (const level of ["warn", "error"] as const) checkFunction(`logger.${level}`, this.logger[level] ?? null);
    this.#token = typeof options.token === "function" ? options.token : headerValue("the token", options.token ?? "");
    this.#http = new Http(options.fetch, options.tls);
    // A browser would ask the server's permission for this header.
    if (!isBrowser) this.#headers["user-agent"] = `queenmq-ts/${VERSION}`;
    for (const [name, value] of Object.entries(options.headers ?? {})) {
      if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new InvalidInputError(`${JSON.stringify(name)} is no header name`);
      this.#headers[name.toLowerCase()] = headerValue(`the header ${name}`, value);
    }
  }

  get workerName(): string {
    return this.#workerName ?? defaultWorkerName();
  }

  /** The broker that gets the next request. */
  get url(): string {
    return this.#urls[this.#current]!;
  }

  /**
   * Sends a request until it succeeds or may not be repeated. A handler's request waits out a suspension of the
   * tenant for as long as its lease lasts, because an error would fail its message.
   */
  async send<T>(request: Request): Promise<Response<T>> {
    let left = request.attempts ?? this.maxAttempts;
    const tokenAttempts = request.tokenAttempts ?? left;
    const waitsUntil = left > 1 ? (handling()?.expires ?? 0) : 0;
    for (let failures = 1; ; failures++) {
      try {
        return await (KEY_ROUTES.test(request.path) ? this.#attemptInTurn<T>(request) : this.#attempt<T>(request));
      } catch (error) {
        if (error instanceof UnauthenticatedError) {
          // While a secret is rotated, brokers and token functions learn of the new one at different times.
          if (failures >= tokenAttempts || !(this.accepted || typeof this.#token === "function")) throw error;
        } else {
          if (!(error instanceof UnavailableError)) throw error;
          if (error.inDoubt && !request.idempotent) {
            throw new OutcomeUnknownError(`the outcome is unknown: ${error.message}`, { cause: error });
          }
          if (!MOVING.includes(error.code ?? "") || now() > waitsUntil) left--;
          if (left <= 0) throw error;
        }
        await sleep(retryWait(failures, error), request.abort);
        if (request.abort?.isSet) throw error;
      }
    }
  }

  /** The wait has a timeout of its own, because a request that got only the rest of one could end in doubt. */
  async #attemptInTurn<T>(request: Request): Promise<Response<T>> {
    const expired = new Flag();
    const timer = setTimeout(() => expired.set(), Math.min(request.timeout ?? this.timeout, MAX_TIMER_MS));
    const granted = await this.#keyRequests.acquire(expired);
    clearTimeout(timer);
    if (!granted) throw new UnavailableError("earlier calls for keys and timers are still waiting");
    return this.#attempt<T>(request).finally(() => this.#keyRequests.release());
  }

  /** Sends a request once, and moves to the next broker if this one fails. */
  async #attempt<T>(request: Request): Promise<Response<T>> {
    const { method, path, body, abort, idempotent = false, timeout = this.timeout } = request;
    // A request on a connection that has just closed would have an unknown outcome.
    if (!idempotent && isNode) await this.#http.noticeClosedConnections();
    const cancellation = new Cancellation();
    const expire = (): void => cancellation.cancel(`it timed out after ${timeout} ms`);
    const timer = setTimeout(expire, Math.min(timeout, MAX_TIMER_MS));
    const forget = abort?.listen(() => cancellation.cancel("the consumer has stopped"));
    const broker = this.#current;
    const base = this.#urls[broker]!;
    let sent = false;
    try {
      const headers = { ...this.#headers };
      if (body !== undefined) headers["content-type"] = "application/json";
      if (request.named) headers["queen-worker"] = encodeURIComponent(this.workerName);
      const token = typeof this.#token === "string" ? this.#token : await askForToken(this.#token, cancellation);
      if (token) headers.authorization = `Bearer ${token}`;
      const target = withQuery(path, request.query);
      sent = true;
      const reply = await this.#http.send({ base, target, method, headers, body, timeout, cancellation });
      const warning = reply.header("queen-warning");
      if (warning && warning !== 'unknown parameter "concurrent" is ignored') {
        log(this.logger, "warn", "the broker warns about a request", { path, warning });
      }
      if (reply.status < 200 || reply.status >= 300) throw responseError(base, path, reply);
      const json = responseJson(request, reply) as T;
      this.accepted = true;
      return { json, text: reply.text };
    } catch (error) {
      if (sent && !abort?.isSet && blamesUrl(error) && this.#current === broker) {
        this.#current = (broker + 1) % this.#urls.length;
      }
      throw error;
    } finally {
      clearTimeout(timer);
      forget?.();
    }
  }
}

/** Reports whether another URL may do better. It would reject the same input, and apply the same rate limit. */
function blamesUrl(error: unknown): boolean {
  if (!(error instanceof QueenError) || error instanceof InvalidInputError || error.status === 429) return false;
  return error.foreign || error.status === undefined || error.status >= 500;
}

async function askForToken(source: () => string | Promise<string>, cancellation: Cancellation): Promise<string> {
  const token = await new Promise((resolve, reject) => {
    cancellation.listen(() => reject(cancellation.reason!));
    if (!cancellation.isSet) Promise.resolve(source()).then(resolve, reject);
  }).catch((cause: unknown) => {
    throw new UnavailableError(`the token function failed: ${describe(cause)}`, { cause });
  });
  return headerValue("the token", token);
}

export function withQuery(path: string, query: Query | undefined): string {
  if (!query) return path;
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  const search = new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)])).toString();
  return search ? `${path}${path.includes("?") ? "&" : "?"}${search}` : path;
}

/** Checks that a response has one result for each item of its request. */
export function checkResults<T>(results: T[] | undefined, count: number): T[] {
  if (Array.isArray(results) && results.length === count) return results;
  const message = `the response does not have the ${count} results of its request; check the url`;
  throw new OutcomeUnknownError(message, { foreign: true });
}
