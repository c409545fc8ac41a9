// Sends and acks in the caller's own PostgreSQL transaction.

import { describe, ForbiddenError, InvalidInputError, LeaseLostError } from "./errors.js";
import { Delivered, type Message } from "./message.js";
import type { Outgoing } from "./outgoing.js";

type Values = (string | null)[];
type Row = Record<string, unknown>;

/** A client of node-postgres after `BEGIN`, or the argument of `sql.begin` in postgres.js. */
export type SqlTransaction =
  | { query(text: string, values: Values): PromiseLike<{ rows: Row[] }> }
  | { unsafe(text: string, values: Values): PromiseLike<readonly Row[]> };

// Every parameter is text, which all drivers pass in the same way.
const SEND = `SELECT queen.send($1::text, $2::text::jsonb, $3::text, $4::text, $5::text::jsonb,
  COALESCE(clock_timestamp() + $6::text::bigint * interval '1 millisecond', $7::text::timestamptz))::text`;
// The setting names the last ack of this transaction that still stands. If that is not the earlier message in $5, the
// statement does nothing and returns "".
const ACK = `SELECT CASE WHEN $5::text <> COALESCE(current_setting('queen.last_ack', true), '') THEN ''
  ELSE queen.ack($1::text::uuid, $2::text, $3::text, $4::text::bigint)::text || set_config('queen.last_ack', $6::text, true) END`;

function query(tx: SqlTransaction, text: string, values: Values): PromiseLike<readonly Row[]> {
  const connection = Object(tx) as SqlTransaction & { getTransactionStatus?(): string | null };
  // A pool, or a client before BEGIN, would commit the statement at once.
  const isPool = "idleCount" in connection || ("begin" in connection && "end" in connection);
  const isOpen = !isPool && connection.getTransactionStatus?.() !== "I";
  if (isOpen && "unsafe" in connection) return connection.unsafe(text, values);
  if (isOpen && "query" in connection) return connection.query(text, values).then((result) => result.rows);
  throw new InvalidInputError(
    "pass an open transaction: a client of node-postgres after BEGIN, or the argument of sql.begin; not a pool",
  );
}

async function call(tx: SqlTransaction, text: string, values: Values): Promise<string | null> {
  try {
    // The driver may be set to rename columns.
    return Object.values((await query(tx, text, values))[0]!)[0] as string | null;
  } catch (cause) {
    const code = String((cause as { code?: unknown } | undefined)?.code);
    if (code === "QA001") throw new LeaseLostError(describe(cause), { code, cause });
    if (code === "42501") throw new ForbiddenError(describe(cause), { code, cause });
    throw code.startsWith("22") ? new InvalidInputError(describe(cause), { code, cause }) : cause;
  }
}

export function send(tx: SqlTransaction, { members, payload }: Outgoing): Promise<string | null> {
  const { queue, partition, transactionId, headers, delayMs, deliverAt } = members;
  const optional = [headers && JSON.stringify(headers), delayMs?.toString(), deliverAt].map((value) => value ?? null);
  return call(tx, SEND, [queue, payload, partition, transactionId, ...optional]);
}

export async function ack(tx: SqlTransaction, message: Message): Promise<void> {
  const { popped, source } = Delivered.origin(message);
  const values = [popped.partitionId, popped.consumerGroup, popped.leaseId, String(popped.offset)];
  const earlier = source.expectAck?.(popped);
  if (!(await call(tx, ACK, [...values, earlier?.id ?? null, popped.id])) && earlier) {
    await source.requireCommitted?.(earlier);
    await call(tx, ACK, [...values, null, popped.id]);
  }
  source.noteSqlAck?.(popped, earlier);
}
