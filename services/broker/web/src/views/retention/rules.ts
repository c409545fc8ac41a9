import type { Schema } from "../../api/client";

/** The rules that delete messages: the option that sets each, and the figure that counts its deletions. */
export const rules = [
  { label: "Maximum age", option: "retentionSeconds", figure: "retentionMsgs" },
  { label: "Once consumed", option: "completedRetentionSeconds", figure: "completedRetentionMsgs" },
  { label: "Expiry", option: "maxWaitTimeSeconds", figure: "evictionMsgs" },
] as const;

type Settings = Pick<Schema<"QueueOptions">, "retentionEnabled" | (typeof rules)[number]["option"]>;

export function activeRules(settings: Settings) {
  return rules
    .filter(({ option }) => settings[option] > 0 && (settings.retentionEnabled || option === "maxWaitTimeSeconds"))
    .map(({ option }) => ({ option, seconds: settings[option] }));
}
