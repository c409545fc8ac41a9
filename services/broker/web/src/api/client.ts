// Typed calls of the broker's public API. The types come from openapi.yaml.

import type { PathsWithMethod, SuccessResponseJSON, OperationRequestBodyContent } from "openapi-typescript-helpers";
import { Store } from "../app/store";
import { parseExact, parseKeepingText, stringify } from "./json";
import type { components, paths } from "./schema";
import { token, tokenState } from "./token";

export type Schema<Name extends keyof components["schemas"]> = components["schemas"][Name];

type Method = "get" | "post" | "put" | "delete";
type Operation<M extends Method, P extends keyof paths> = NonNullable<paths[P][M]>;
type Parameters<O, In extends string> = O extends { parameters: { [K in In]?: infer T } } ? NonNullable<T> : never;

/** The body of a successful response, such as `Result<"get", "/api/v1/dlq">`. */
export type Result<M extends Method, P extends keyof paths> = SuccessResponseJSON<Operation<M, P> & Record<string, unknown>>;

interface Options<O> {
  path?: Parameters<O, "path">;
  /** Parameters that are undefined or empty are left out. */
  query?: Parameters<O, "query">;
  body?: OperationRequestBodyContent<O>;
  /** Keeps the digits of numbers that a float would change. Every call that returns payloads needs it. */
  exact?: boolean;
  /** A member of the response to return as JsonText, so that it can be written back unchanged. */
  keepText?: string;
}

/** A failed call. The status is 0 if no response arrived. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly body = "",
  ) {
    super(message);
  }

  /** The machine-readable code of the response, if it has one. */
  get code(): unknown {
    return errorBody(this.body).code;
  }
}

/** The rejection of a call because the caller's tenant is suspended. */
export class SuspendedError extends ApiError {}

/** Set by the first such rejection. */
export const tenantSuspended = new Store(false);
tokenState.subscribe(() => tenantSuspended.set(false));

/** The broker limits reads to 15 s. Changes such as a purge can take much longer, so they have no limit. */
const readTimeoutMs = 30_000;

/** A broker runs four management calls at once for all viewers, so one tab takes at most two of them. */
const maxConcurrentReads = 2;
let reads = 0;
const waitingReads: (() => void)[] = [];

async function inTurn<T>(read: () => Promise<T>): Promise<T> {
  if (reads < maxConcurrentReads) reads++;
  else await new Promise<void>((start) => waitingReads.push(start));
  try {
    return await read();
  } finally {
    const next = waitingReads.shift();
    if (next) next();
    else reads--;
  }
}

type Values = Record<string, string | number | boolean | null | undefined>;

function address(template: string, path: Values = {}, query: Values = {}): string {
  const route = template.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = String(path[name]);
    // A browser resolves these as relative paths, even when they are escaped.
    if (value === "." || value === "..") throw new ApiError(0, `A browser cannot address the name "${value}". Use curl.`);
    return encodeURIComponent(value);
  });
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined && value !== null && value !== "") search.set(name, String(value));
  }
  return "." + route + (search.size > 0 ? "?" + search.toString() : "");
}

function errorBody(text: string): { error?: unknown; detail?: unknown; code?: unknown } {
  try {
    return (JSON.parse(text) as object | null) ?? {};
  } catch {
    // A proxy may respond with a page of its own.
    return {};
  }
}

function errorText(response: Response, text: string): string {
  const { error, detail } = errorBody(text);
  const parts = [error, detail].filter((part) => typeof part === "string");
  return parts.length > 0 ? parts.join(": ") : `The response has status ${response.status}.`;
}

async function send(method: Method, template: string, options: Options<unknown> = {}): Promise<unknown> {
  const url = address(template, options.path, options.query);
  const sent = tokenState.value;
  const { value: bearer, tenant } = sent;
  const headers = new Headers(bearer ? { Authorization: `Bearer ${bearer}` } : {});
  if (tenant !== null) headers.set("x-queen-tenant", tenant);
  if (options.body !== undefined) headers.set("Content-Type", "application/json");
  let response: Response, text: string;
  try {
    response = await fetch(url, {
      method: method.toUpperCase(),
      headers,
      body: stringify(options.body),
      cache: "no-store",
      // Without TLS, only the Referer shows a broker without tokens that the request is the dashboard's own.
      referrerPolicy: "same-origin",
      signal: method === "get" ? AbortSignal.timeout(readTimeoutMs) : null,
    });
    text = await response.text();
  } catch {
    throw new ApiError(0, "The broker did not respond." + (method === "get" ? "" : " The change may have been made."));
  }
  if (response.status === 401 && bearer !== null && bearer === token.get()) token.clear(errorText(response, text));
  if (response.status === 503 && errorBody(text).code === "tenant_suspended") {
    if (sent === tokenState.value) tenantSuspended.set(true);
    throw new SuspendedError(response.status, errorText(response, text), text);
  }
  if (!response.ok) throw new ApiError(response.status, errorText(response, text), text);
  if (text === "") return undefined;
  if (options.keepText) return parseKeepingText(text, options.keepText);
  return options.exact ? parseExact(text) : JSON.parse(text);
}

type Call<M extends Method> = <P extends PathsWithMethod<paths, M>>(
  path: P,
  options?: Options<Operation<M, P>>,
) => Promise<Result<M, P>>;

// Only callers are checked against a route's types. Checking this body against all routes exceeds a limit of the compiler.
function method<M extends Method>(name: M): Call<M> {
  const call: unknown = (path: string, options?: Options<unknown>) =>
    name === "get" ? inTurn(() => send(name, path, options)) : send(name, path, options);
  return call as Call<M>;
}

export const api = { get: method("get"), post: method("post"), put: method("put"), delete: method("delete") };

/** The broker's address as this page reaches it, without a trailing slash, for commands to copy. */
export const brokerUrl = new URL(".", location.href).href.slice(0, -1);
