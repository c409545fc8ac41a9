import type { Schema } from "../../api/client";
import { exactDuration } from "../queues/changes";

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

export type ActiveRule = ReturnType<typeof activeRules>[number];

/** The rules that a change of options switches on or shortens. */
export function stricterRules(stored: Settings, sent: NonNullable<Schema<"QueueOptionsRequest">>): ActiveRule[] {
  const before = activeRules(stored);
  return activeRules({
    retentionEnabled: sent.retentionEnabled ?? stored.retentionEnabled,
    retentionSeconds: sent.retentionSeconds ?? stored.retentionSeconds,
    completedRetentionSeconds: sent.completedRetentionSeconds ?? stored.completedRetentionSeconds,
    maxWaitTimeSeconds: sent.maxWaitTimeSeconds ?? stored.maxWaitTimeSeconds,
  }).filter(({ option, seconds }) => !before.some((rule) => rule.option === option && rule.seconds <= seconds));
}

export function describeRule({ option, seconds }: ActiveRule): string {
  const when = option === "completedRetentionSeconds" ? " once every group has consumed them" : ", even if they are pending";
  return `Messages older than ${exactDuration(seconds)} are deleted${when}.`;
}
