// Reading and writing the defaults of new queues.

import { api, type Schema } from "../../api/client";
import { declared } from "../queues/catalog.gen";
import { inEffect, request, type Change, type Draft, type Saved } from "../queues/changes";

export type QueueDefaults = Schema<"QueueDefaults">;

/** The set that docs/reference/options.md recommends. A test compares the two. */
export const recommended: Draft = {
  maxDeliveries: "5",
  retentionEnabled: "true",
  completedRetentionSeconds: "604800",
};

export function readDefaults(): Promise<QueueDefaults> {
  return api.get("/api/v1/queue-defaults");
}

/** A lease time that is not set has no single value, because it depends on the call that creates the queue. */
export function savedDefaults({ options, installation, effective }: QueueDefaults): Saved {
  return (key) =>
    key === "leaseTime" && (options?.leaseTime ?? installation?.leaseTime) == null ? "" : inEffect(effective, key);
}

/** The options that the defaults set, as the text of their inputs. */
export function asDraft({ options, installation, effective }: QueueDefaults): Draft {
  const texts = declared.map((option) => ({ option, text: inEffect(effective, option.key) }));
  const given = { ...installation, ...options };
  const set = texts.filter(({ option, text }) => option.key in given || text !== String(option.default));
  return Object.fromEntries(set.map(({ option, text }) => [option.key, text]));
}

/** A PUT replaces all of the tenant's defaults, so this reads the others again and sends them too. */
export async function changeDefaults(changed: Change[]): Promise<QueueDefaults> {
  const present = await readDefaults();
  const options: Record<string, unknown> = present.source === "tenant" ? { ...present.options } : {};
  for (const change of changed) {
    const { key, default: builtIn } = change.option;
    // An omitted option would get the installation's value, and omitting encryption does not end it.
    const needed = key === "leaseTime" || key === "encryptionEnabled" || key in (present.installation ?? {});
    const unset = change.to === String(builtIn) && !needed;
    for (const [name, value] of Object.entries(request([change]))) options[name] = unset ? undefined : value;
  }
  return api.put("/api/v1/queue-defaults", { body: { options } });
}
