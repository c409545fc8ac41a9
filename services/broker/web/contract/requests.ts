// Requests that the generated types must accept, and mistakes that they must catch.
import type { RequestOf, ResponseOf } from "./worker";

const ids = { transactionId: "order-17", partitionId: "0199aa10-1111-7abc-8def-000000000001" };

// Each request has only the members that the broker requires.
({ acknowledgments: [ids] }) satisfies RequestOf<"ackBatch">;
({ entries: [{ queue: "orders", offset: 0 }] }) satisfies RequestOf<"fetch">;
({ query_id: "q", partition_id: "p", ack: { leaseId: "l" } }) satisfies RequestOf<"streamCycle">;
({ queue: "cursors", options: { ttlSeconds: 5 } }) satisfies RequestOf<"ephemeralConfigure">;
({
  operations: [
    { type: "push", queue: "invoices", payload: 1 },
    { type: "ack", ...ids },
  ],
  kv: [{ op: "delete", ns: "locks", key: "a" }],
  timers: [{ op: "schedule", queue: "reminders", timerKey: "a", delayMs: 5, payload: { order: 17 } }],
}) satisfies RequestOf<"transaction">;

// @ts-expect-error: the status is "completed"
({ ...ids, status: "complete" }) satisfies RequestOf<"ack">;
// @ts-expect-error: an ack needs its partition
({ transactionId: "order-17" }) satisfies RequestOf<"ack">;
// @ts-expect-error: the option is a number
({ queue: "orders", options: { leaseTime: "45s" } }) satisfies RequestOf<"configure">;
// @ts-expect-error: there is no such option
({ queue: "orders", options: { leaseTimeout: 45 } }) satisfies RequestOf<"configure">;

type Message = ResponseOf<"popQueue">["messages"][number];
// @ts-expect-error: a popped message has "data"
"payload" satisfies keyof Message;
// @ts-expect-error: an offset is a number
"0" satisfies Message["offset"];

// @ts-expect-error: there is no such code
"lease_expired" satisfies ResponseOf<"ack">[number]["code"];
// @ts-expect-error: there is no such reason
"ack_failed" satisfies Extract<ResponseOf<"transaction">, { success: false }>["reason"];
