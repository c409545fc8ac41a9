/** @typedef {{partition: string, data: {id?: number}}} Message */
const api = `${process.env.QUEEN_SERVER || "http://localhost:6632"}/api/v1`;

/** @param {Message} message */
function handle({ partition, data }) {
  if (data.id === undefined) throw new Error("the order has no id");
  console.log(`receipts ${partition}: order ${data.id}`);
}

/** @type {(path: string, body?: object) => Promise<unknown>} */
async function call(path, body) {
  const post = body && { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(api + path, { ...post, signal: AbortSignal.timeout(40_000) }); // A pop waits 30 s.
  if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
  return response.status === 204 ? null : response.json();
}

for (;;) {
  try {
    const pop = "/pop/queue/orders?consumerGroup=receipts&batch=10&wait=true";
    const batch = /** @type {{messages: Message[]} | null} */ (await call(pop));
    for (const message of batch?.messages ?? []) {
      const outcome = await Promise.resolve(message)
        .then(handle)
        .then(() => ({ status: "completed" }))
        .catch((error) => ({ status: "failed", error: String(error) }));
      const [ack] = /** @type {[{success: boolean, error: string}]} */ (await call("/ack", { ...message, ...outcome }));
      if (!ack.success) throw new Error(`ack rejected: ${ack.error}`);
      if (outcome.status === "failed") break;
    }
  } catch (error) {
    console.error(error);
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}
