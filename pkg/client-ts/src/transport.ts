// Calls of the API: the choice of a broker, the token, and the rules for what may be repeated.

import { checkFunction, checkName, checkNumber, checkOptions, MAX_TIMER_MS } from "./check.js";
import {
  describe,
  ForbiddenError,
  InvalidInputError,
  NotFoundError,
  OutcomeUnknownError,
  QueenError,
  QueueFullError,
  UnauthenticatedError,
  UnavailableError,
} from "./errors.js";
import { decode } from "./json.js";
import { handling } from "./handling.js";
import { connectionError, type Fetch, Http, type TlsOptions } from "./http.js";
import { log, type Logger } from "./log.js";
import { doubling, type Flag, now, sleep } from "./wait.js";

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
  /** Replaces the global `fetch`, for example to use a proxy. It excludes `tls`. */
  fetch?: Fetch;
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

/** The codes that a tenant gets while it moves to another cell. */
const MOVING = ["tenant_suspended", "cell_unavailable"];
/** The codes of a 503 for a request that no broker has run. */
const WITHOUT_EFFECT = [...MOVING, "jwks_unavailable", "owner_moved", "ephemeral_disabled"];

const ERRORS: Record<number, typeof QueenError> = {
  400: InvalidInputError,
  401: UnauthenticatedError,
  403: ForbiddenError,
  404: NotFoundError,
  413: InvalidInputError,
};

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

function responseError(url: string, status: number, header: (name: string) => string | null, text: string): QueenError {
  let body: { error?: string; code?: string; detail?: string } | undefined;
  try {
    // A failed push or ack keeps its array of results.
    [body] = [JSON.parse(text) as typeof body].flat();
  } catch {
    // The response of a proxy need not be JSON.
  }
  const location = header("location");
  const parts = [body?.error ?? "the request failed", body?.detail ?? (location && `it redirects to ${location}`)];
  const message = `${[...new Set(parts)].filter(Boolean).join(": ")} (HTTP ${status}${status === 404 ? ` from ${url}` : ""})`;
  const code = body?.code;
  if (status < 500 && status !== 408 && status !== 429) {
    return new (ERRORS[status] ?? QueenError)(message, { status, code });
  }
  const after = header("retry-after") ?? "";
  const wait = /^\d+$/.test(after) ? Number(after) * 1000 : Date.parse(after) - Date.now();
  const inDoubt = status >= 500 && !WITHOUT_EFFECT.includes(code ?? "");
  const details = { status, code, retryAfterMs: wait > 0 ? wait : undefined, inDoubt };
  return new (code === "queue_full" ? QueueFullError : UnavailableError)(message, details);
}

export class Transport {
  readonly timeout: number;
  readonly maxAttempts: number;
  readonly deliveryTimeout: number;
  readonly logger: Logger;
  readonly #urls: string[];
  readonly #token: NonNullable<QueenOptions["token"]>;
  readonly #headers: Record<string, string> = {};
  readonly #http: Http;
  #current = 0;

  constructor(options: QueenOptions) {
    const known = ["url", "token", "tls", "headers", "timeout", "maxAttempts", "deliveryTimeout", "logger", "fetch"];
    checkOptions("Queen", options, known);
    checkOptions("tls", options.tls ?? {}, ["ca", "cert", "key", "servername"]);
    checkFunction("fetch", options.fetch);
    if (options.tls && options.fetch) throw new InvalidInputError("give either tls or fetch, not both");
    this.#urls = [options.url ?? "http://localhost:6632"].flat().map(baseUrl);
    if (this.#urls.length === 0) throw new InvalidInputError("url must name at least one broker");
    this.timeout = checkNumber("timeout", options.timeout ?? 30_000, 1, MAX_TIMER_MS);
    this.maxAttempts = checkNumber("maxAttempts", options.maxAttempts ?? Math.max(5, this.#urls.length), 1);
    this.deliveryTimeout = checkNumber("deliveryTimeout", options.deliveryTimeout ?? 120_000, 1);
    this.logger = options.logger ?? console;
    for (const level of ["warn", "error"] as const) checkFunction(`logger.${level}`, this.logger[level] ?? null);
    this.#token = typeof options.token === "function" ? options.token : headerValue("the token", options.token ?? "");
    this.#http = new Http(options.fetch, options.tls);
    for (const [name, value] of Object.entries(options.headers ?? {})) {
      if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new InvalidInputError(`${JSON.stringify(name)} is no header name`);
      this.#headers[name.toLowerCase()] = headerValue(`the header ${name}`, value);
    }
  }

  /**
   * Sends a request until it succeeds or may not be repeated. A handler's request waits out a suspension of the
   * tenant for as long as its lease lasts, because an error would fail its message.
   */
  async send<T>(request: Request): Promise<Response<T>> {
    let left = request.attempts ?? this.maxAttempts;
    const waitsUntil = left > 1 ? (handling()?.expires ?? 0) : 0;
    for (let failures = 1; ; failures++) {
      try {
        return await this.#attempt<T>(request);
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        if (error.inDoubt && !request.idempotent) {
          throw new OutcomeUnknownError(`the outcome is unknown: ${error.message}`, { cause: error });
        }
        if (!MOVING.includes(error.code ?? "") || now() > waitsUntil) left--;
        if (left <= 0) throw error;
        await sleep(retryWait(failures, error), request.abort);
        if (request.abort?.isSet) throw error;
      }
    }
  }

  async #attempt<T>(request: Request): Promise<Response<T>> {
    const { base, status, headers, text } = await this.#exchange(request);
    const warning = headers.get("queen-warning");
    if (warning && warning !== 'unknown parameter "concurrent" is ignored') {
      log(this.logger, "warn", "the broker warns about a request", { path: request.path, warning });
    }
    if (status < 200 || status >= 300)
      throw responseError(base + request.path, status, (name) => headers.get(name), text);
    return { json: (status === 204 ? undefined : parse(request, headers.get("content-type"), text)) as T, text };
  }

  /** Sends a request once, and moves to the next broker if this one fails. */
  async #exchange({ method, path, query, body, abort, timeout = this.timeout }: Request) {
    const controller = new AbortController();
    const expire = (): void => controller.abort(new Error(`it timed out after ${timeout} ms`));
    const timer = setTimeout(expire, Math.min(timeout, MAX_TIMER_MS));
    const forget = abort?.listen(() => controller.abort(new Error("the consumer has stopped")));
    const broker = this.#current;
    const base = this.#urls[broker]!;
    let failed = false;
    try {
      const headers = { ...this.#headers };
      if (body !== undefined) headers["content-type"] = "application/json";
      const token = await this.#currentToken(controller.signal);
      if (token) headers.authorization = `Bearer ${token}`;
      const request = { method, headers, body, redirect: "manual" as const, signal: controller.signal };
      const response = await this.#http.send(base, withQuery(path, query), request, timeout);
      failed = response.status >= 500;
      return { base, status: response.status, headers: response.headers, text: await response.text() };
    } catch (error) {
      if (error instanceof QueenError) throw error; // Nothing was sent.
      failed = !abort?.isSet;
      throw connectionError(base, error);
    } finally {
      clearTimeout(timer);
      forget?.();
      if (failed && this.#current === broker) this.#current = (broker + 1) % this.#urls.length;
    }
  }

  async #currentToken(signal: AbortSignal): Promise<string> {
    const source = this.#token;
    if (typeof source === "string") return source;
    const token = await new Promise((resolve, reject) => {
      signal.throwIfAborted();
      signal.addEventListener("abort", () => reject(signal.reason as Error));
      Promise.resolve(source()).then(resolve, reject);
    }).catch((cause: unknown) => {
      throw new UnavailableError(`the token function failed: ${describe(cause)}`, { cause });
    });
    return headerValue("the token", token);
  }
}

export function withQuery(path: string, query: Query = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  const search = new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)])).toString();
  return search ? `${path}${path.includes("?") ? "&" : "?"}${search}` : path;
}

/** Only the metrics and the API's description are not JSON. Other text comes from something that is no broker. */
function parse(request: Request, contentType: string | null, text: string): unknown {
  if (!request.path.startsWith("/api/") && !contentType?.includes("json")) return text;
  try {
    return decode(text);
  } catch (cause) {
    const message = `the response to ${request.method} ${request.path} is not JSON; check the url`;
    throw new (request.idempotent ? QueenError : OutcomeUnknownError)(message, { cause });
  }
}

/** Checks that a response has one result for each item of its request. */
export function checkResults<T>(results: T[] | undefined, count: number): T[] {
  if (Array.isArray(results) && results.length === count) return results;
  throw new OutcomeUnknownError(`the response does not have the ${count} results of its request; check the url`);
}
