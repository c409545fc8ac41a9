import { api, ApiError, type Schema } from "../../api/client";

export type Webhook = Schema<"Webhook">;

function nullIfMissing(error: unknown): null {
  if (error instanceof ApiError && error.status === 404) return null;
  throw error;
}

/** Returns a webhook, or null if it does not exist. */
export function findWebhook(queue: string, group: string): Promise<Webhook | null> {
  return api.get("/api/v1/webhooks/{queue}/{group}", { path: { queue, group } }).catch(nullIfMissing);
}

/** The page can be old, so a dialog reads the webhook again. */
export async function requireWebhook(queue: string, group: string): Promise<Webhook> {
  const found = await findWebhook(queue, group);
  if (!found) throw new Error("This webhook has been deleted.");
  return found;
}

/** Returns all webhooks of a queue, of a group, or of both. */
export async function webhooksOf({ queue, group }: { queue?: string; group?: string }): Promise<Webhook[]> {
  const found: Webhook[] = [];
  let after: string | undefined;
  do {
    const page = await api.get("/api/v1/webhooks", { query: { queue, after, limit: 1000 } });
    found.push(...page.webhooks);
    after = page.next ?? undefined;
  } while (after);
  return found.filter((webhook) => group === undefined || webhook.group === group);
}
