// The key/value store.

import { checkName, checkNumber, checkOptions } from "./check.js";
import { InvalidInputError } from "./errors.js";
import { decode, encode, memberText, split, withMember } from "./json.js";
import { checkResults, type Transport } from "./transport.js";

/** The value of a key. */
export interface KeyValue<T = unknown> {
  value: T;
  /** The value's JSON text, for decimals that `value` has rounded. */
  text: string;
  /** Changes with every write. Compare it only for equality. A key that does not exist has version 0. */
  version: number;
}

/** The result of a write. It has the key's current value even if the write was not applied. */
export interface KeyResult<T = unknown> extends KeyValue<T> {
  applied: boolean;
  /** Why the write was not applied. */
  reason?: "exists" | "absent" | "version" | "limit" | "type";
}

/** Every write of a key says how long the key lives. */
export type Lifetime = { ttlSeconds: number; forever?: never } | { forever: true; ttlSeconds?: never };

/** `expect` writes only if the key has this version, and 0 only if it does not exist. */
export type PutOptions = Lifetime & { expect?: number };

/** `by` defaults to 1. A result beyond `min` or `max` is not applied. The lifetime applies only to a new key. */
export type IncrOptions = Lifetime & { by?: number | bigint; min?: number | bigint; max?: number | bigint };

/** `expect` deletes only if the key has this version. */
export interface DeleteOptions {
  expect?: number;
}

/**
 * In a transaction, `required` rolls everything back unless this write is applied. That is the default for a write with
 * a condition beside other operations, and `false` lets the rest commit without it.
 */
export interface Requirement {
  required?: boolean;
}

function address(op: string, namespace: string, key: string): object {
  return { op, ns: checkName("the namespace", namespace), key: checkName("the key", key) };
}

function lifetime({ ttlSeconds, forever }: Lifetime): object {
  if ((ttlSeconds !== undefined) === (forever === true)) {
    throw new InvalidInputError("a write of a key needs either ttlSeconds or forever: true");
  }
  return forever ? { forever } : { ttlSeconds: checkNumber("ttlSeconds", ttlSeconds, 0.001) };
}

function condition({ expect, required }: DeleteOptions & Requirement): object {
  return { expect: expect === undefined ? undefined : checkNumber("expect", expect, 0), required };
}

export function getOperation(namespace: string, key: string): string {
  return encode(address("get", namespace, key));
}

export function putOperation(namespace: string, key: string, value: unknown, options: PutOptions, more: string[] = []) {
  checkOptions("putKey", options, ["ttlSeconds", "forever", "expect", ...more]);
  const members = { ...address("put", namespace, key), ...lifetime(options), ...condition(options) };
  return withMember(members, "value", encode(value));
}

export function incrOperation(namespace: string, key: string, options: IncrOptions & Requirement, more: string[] = []) {
  checkOptions("incrKey", options, ["ttlSeconds", "forever", "by", "min", "max", ...more]);
  const { by: delta = 1, min, max, required } = options;
  return encode({ ...address("incr", namespace, key), ...lifetime(options), delta, min, max, required });
}

export function deleteOperation(namespace: string, key: string, options: DeleteOptions, more: string[] = []): string {
  checkOptions("deleteKey", options, ["expect", ...more]);
  return encode({ ...address("delete", namespace, key), ...condition(options) });
}

/** Reads the text of one result. For a read, `applied` says that the key exists. */
export function keyResult<T>(text: string): KeyResult<T> {
  const { value = null, version = 0, applied, found, reason } = decode(text) as KeyResult & { found?: boolean };
  return { value: value as T, text: memberText(text, "value"), version, applied: found ?? applied, reason };
}

export async function applyKey<T>(transport: Transport, operation: string, idempotent: boolean): Promise<KeyResult<T>> {
  const body = `{"operations":[${operation}]}`;
  const { text } = await transport.send({ method: "POST", path: "/api/v1/kv", body, idempotent });
  return keyResult(checkResults(split(memberText(text, "results")), 1)[0]!);
}
