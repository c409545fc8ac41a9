// A worker as a user would write it, against the types that openapi-typescript generates with its default
// settings. It is only compiled, by `npm run contract`.
import type { components, operations } from "./api.gen";

type Schemas = components["schemas"];
type JSONOf<T> = T extends { content: { "application/json": infer Body } } ? Body : never;
export type RequestOf<Op extends keyof operations> = JSONOf<NonNullable<operations[Op]["requestBody"]>>;
export type ResponseOf<Op extends keyof operations> = JSONOf<
  operations[Op]["responses"][keyof operations[Op]["responses"] & (200 | 201)]
>;

const broker = "http://localhost:6632/api/v1";

async function post<Op extends keyof operations>(path: string, body: RequestOf<Op>): Promise<ResponseOf<Op>> {
  const response = await fetch(broker + path, { method: "POST", body: JSON.stringify(body) });
  return (await response.json()) as ResponseOf<Op>;
}

export async function work(handle: (partition: string, offset: number, data: unknown) => boolean): Promise<void> {
  await post<"configure">("/configure", { queue: "orders", options: { leaseTime: 45 } });
  await post<"push">("/push", { items: [{ queue: "orders", payload: { item: "book" } }] });

  const response = await fetch(`${broker}/pop/queue/orders?wait=true`);
  if (response.status === 204) return;
  const popped = (await response.json()) as ResponseOf<"popQueue">;

  for (const message of popped.messages) {
    const { transactionId, partitionId, leaseId } = message;
    const status = handle(message.partition, message.offset, message.data) ? "completed" : "failed";
    for (let again = true; again;) {
      const [result] = await post<"ack">("/ack", { transactionId, partitionId, leaseId, status });
      again = result?.code !== undefined && worthRepeating(result.code);
    }
  }
}

// The switch has no default, so it stops compiling if the codes become any string.
function worthRepeating(code: Schemas["AckCode"]): boolean {
  switch (code) {
    case "unavailable":
      return true;
    case "lease_lost":
    case "already_committed":
    case "consumer_not_found":
    case "partition_halted":
    case "message_given_up":
    case "message_unreadable":
      return false;
    case "invalid_partition_id":
    case "unknown_message":
    case "invalid_offset":
    case "not_leased":
    case "after_failure":
      throw new Error(`the worker sent a wrong ack: ${code}`);
  }
}
