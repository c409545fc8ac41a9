// Sends and acks in the caller's own PostgreSQL transaction.

import { connectionOf, hasEnded, notATransaction, type SqlTransaction, type Values } from "./drivers.js";
import { describe, ForbiddenError, InvalidInputError, LeaseLostError } from "./errors.js";
import { type Message, originOf } from "./message.js";
import type { Outgoing } from "./outgoing.js";

// Every parameter is text, which all drivers pass in the same way.
const sendWith = (more: string): string => `queen.send($1::text, $2::text::jsonb, $3::text, $4::text, $5::text::jsonb,
  COALESCE(clock_timestamp() + $6::text::bigint * interval '1 millisecond', $7::text::timestamptz)${more})::text`;
// The setting names the last ack of this transaction that still stands. If that is not the earlier message in $5, the
// statement does nothing and returns "".
const ACK = `CASE WHEN $5::text <> COALESCE(current_setting('queen.last_ack', true), '') THEN ''
  ELSE queen.ack($1::text::uuid, $2::text, $3::text, $4::text::bigint)::text || set_config('queen.last_ack', $6::text, true) END`;

// A local setting ends with its transaction, so a later statement sees it only inside the same one.
const MARK = "SELECT set_config('queen.in_transaction', 'on', true) AS result";
const OUTSIDE = "outside";
const ifMarked = (expression: string): string =>
  `CASE WHEN current_setting('queen.in_transaction', true) = 'on' THEN ${expression} ELSE '${OUTSIDE}' END`;

/** The objects whose last statement saw the mark, so that the next probably will. */
const marked = new WeakSet<object>();

/** How deep ORMs nest the error of their driver. */
const MAX_WRAPPERS = 4;

type Wrapper = Record<string, unknown>;

/** Returns the SQLSTATE and the message of the server, from the error of a driver or an ORM. */
function serverError(error: unknown, depth = 0): { code: string; message: string } | undefined {
  if (typeof error !== "object" || error === null || depth > MAX_WRAPPERS) return undefined;
  const own = error as Wrapper;
  for (const member of ["meta", "driverAdapterError", "driverError", "original", "cause"]) {
    const found = serverError(own[member], depth + 1);
    if (found) return found;
  }
  const code = own.originalCode ?? own.code;
  if (typeof code !== "string" || !/^(QA001|42501|22...)$/.test(code)) return undefined;
  const text = own.originalMessage ?? own.message;
  // Knex puts the statement first, in some versions with its values.
  return { code, message: describe(text).replace(/^SELECT .* AS result - /s, "") };
}

async function call(tx: SqlTransaction, expression: string, values: Values): Promise<string | null> {
  const connection = connectionOf(tx);
  const select = async (expression: string): Promise<string | null> => {
    const rows = await connection.run(`SELECT ${expression} AS result`, values);
    // The driver may be set to rename columns.
    return Object.values(rows[0]!)[0] as string | null;
  };
  try {
    if (connection.certain) return await select(expression);
    let result = marked.has(tx) ? await select(ifMarked(expression)) : OUTSIDE;
    if (result === OUTSIDE) {
      await connection.run(MARK, []);
      result = await select(ifMarked(expression));
    }
    if (result === OUTSIDE) throw notATransaction();
    marked.add(tx);
    return result;
  } catch (cause) {
    if (hasEnded(cause)) throw notATransaction(cause);
    const { code, message } = serverError(cause) ?? {};
    if (code === undefined || message === undefined) throw cause;
    const type = { QA001: LeaseLostError, 42501: ForbiddenError }[code] ?? InvalidInputError;
    const needsHint = type === ForbiddenError && !message.includes("grant_application");
    throw new type(needsHint ? `${message}; queen.grant_application gives a role its rights` : message, {
      code,
      cause,
    });
  }
}

export function send(tx: SqlTransaction, { members, payload }: Outgoing): Promise<string | null> {
  const { queue, partition, transactionId, headers, delayMs, deliverAt } = members;
  const optional = [headers && JSON.stringify(headers), delayMs?.toString(), deliverAt].map((value) => value ?? null);
  return call(tx, sendWith(members.ordered === false ? ", ordered => false" : ""), [
    queue,
    payload,
    partition,
    transactionId,
    ...optional,
  ]);
}

export async function ack(tx: SqlTransaction, message: Message): Promise<void> {
  const { popped, source } = originOf(message);
  const values = [popped.partitionId, popped.consumerGroup, popped.leaseId, String(popped.offset)];
  const earlier = source.expectAck?.(popped);
  if (!(await call(tx, ACK, [...values, earlier?.id ?? null, popped.id])) && earlier) {
    await source.requireCommitted?.(earlier);
    await call(tx, ACK, [...values, null, popped.id]);
  }
  source.noteSqlAck?.(popped, earlier);
}
