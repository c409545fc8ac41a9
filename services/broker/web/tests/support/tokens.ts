import { createHmac } from "node:crypto";
import { stack } from "./stack";

export type Role = "admin" | "read-write" | "read-only" | "write-only";

/** Returns a token for the broker at secureUrl. With a negative lifetime it has already expired. */
export function token(role: Role, { subject = "ada", seconds = 3600, queues = ["*"] } = {}): string {
  const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const signed = `${encode({ alg: "HS256", typ: "JWT" })}.${encode({ sub: subject, role, queues, exp: Math.floor(Date.now() / 1000) + seconds })}`;
  return `${signed}.${createHmac("sha256", stack().secret).update(signed).digest("base64url")}`;
}
