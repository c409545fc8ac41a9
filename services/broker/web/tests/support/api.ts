// Prepares and inspects data through the broker without authentication, or through SQL.
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { stack } from "./stack";

export interface Popped {
  partition: string;
  partitionId: string;
  transactionId: string;
  leaseId: string;
  consumerGroup: string;
  offset: number;
  data: unknown;
}

/** Returns a name that no other test uses. */
export function unique(prefix: string): string {
  return `${prefix}-${randomBytes(4).toString("hex")}`;
}

/** Calls a route and throws unless it succeeds. A string body is sent as it is, which keeps large integers exact. */
export async function call<T = unknown>(method: string, path: string, body?: unknown): Promise<T> {
  const sent = body === undefined ? null : typeof body === "string" ? body : JSON.stringify(body);
  const response = await fetch(stack().url + path, { method, body: sent });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: status ${String(response.status)}: ${text}`);
  return (text ? JSON.parse(text) : undefined) as T;
}

export const get = <T = unknown>(path: string) => call<T>("GET", path);
export const post = <T = unknown>(path: string, body?: unknown) => call<T>("POST", path, body);

/** Creates a queue, or changes the given options. */
export async function configure(queue: string, options: Record<string, unknown> = {}): Promise<void> {
  await post("/api/v1/configure", { queue, mode: "merge", options });
}

export async function push(queue: string, partition: string, payloads: unknown[]): Promise<void> {
  const results = await post<{ status: string }[]>("/api/v1/push", {
    items: payloads.map((payload) => ({ queue, partition, payload })),
  });
  if (results.some((result) => result.status !== "queued")) throw new Error(`push to ${queue}: ${JSON.stringify(results)}`);
}

/** Waits for messages of one partition and leases them. */
export async function pop(queue: string, partition: string, group: string, batch = 1): Promise<[Popped, ...Popped[]]> {
  const query = new URLSearchParams({ consumerGroup: group, batch: String(batch), wait: "true" });
  const path = `/api/v1/pop/queue/${encodeURIComponent(queue)}/partition/${encodeURIComponent(partition)}?${query.toString()}`;
  const popped = await get<{ messages: [Popped, ...Popped[]] } | undefined>(path);
  if (!popped) throw new Error(`${queue} delivered nothing from ${partition} to ${group}`);
  return popped.messages;
}

export async function ack(message: Popped, outcome: { status?: string; error?: string; delayMs?: number } = {}): Promise<void> {
  const { partitionId, transactionId, leaseId, consumerGroup } = message;
  const results = await post<{ success: boolean }[]>("/api/v1/ack", {
    partitionId,
    transactionId,
    leaseId,
    consumerGroup,
    ...outcome,
  });
  if (!results[0]?.success) throw new Error(`ack of ${transactionId}: ${JSON.stringify(results)}`);
}

/** Halts a group at the next message of a partition. The queue then has no retries. */
export async function halt(queue: string, partition: string, group: string, error: string): Promise<Popped> {
  await configure(queue, { onExhausted: "halt", retryLimit: 0 });
  const [message] = await pop(queue, partition, group);
  await ack(message, { status: "failed", error });
  return message;
}

/** Pushes a message into a partition without a backlog, and dead-letters it. */
export async function deadLetter(
  queue: string,
  partition: string,
  group: string,
  error: string,
  payload: unknown = {},
): Promise<Popped> {
  await push(queue, partition, [payload]);
  const [message] = await pop(queue, partition, group);
  await ack(message, { status: "dlq", error });
  return message;
}

/** Brings the statistics of all queues up to date. */
export async function refreshStats(): Promise<void> {
  await post("/api/v1/stats/refresh");
}

/** Runs statements with psql. They refer to a value as `:'name'`. */
export function sql(statements: string, values: Record<string, string> = {}): void {
  const variables = Object.entries({ ...values, ON_ERROR_STOP: "1" }).map(([name, value]) => `--set=${name}=${value}`);
  execFileSync("psql", ["--no-psqlrc", "--quiet", ...variables, stack().database], { input: statements });
}
