import { api, type Schema } from "../../api/client";
import { href } from "../../app/router";
import { Action } from "../../ui/Action";
import { count, counted } from "../../ui/format";
import { Facts, Notice } from "../../ui/Page";
import { activeRules } from "../retention/rules";
import { exactDuration, inEffect, inWords, request, type Change } from "./changes";
import { pendingAtStake, requireQueue } from "./detail";

export function SaveOptions({ queue, changed, onSaved }: { queue: string; changed: Change[]; onSaved: () => void }) {
  const options = request(changed);
  return (
    <Action
      label="Save changes"
      title={`Change the options of ${queue}`}
      access="read-write"
      describe={async () => {
        const detail = await requireQueue(queue);
        const lines = changed.map(({ option, to }): [string, string] => [
          option.label,
          `${inWords(option, inEffect(detail.options, option.key))} → ${inWords(option, to)}`,
        ]);
        const losses = await Promise.all(stricterRules(detail, options).map((rule) => atStake(detail, rule)));
        const limit = options.maxSize ?? 0;
        return (
          <>
            <Facts of={Object.fromEntries(lines)} />
            {losses.map((text) => (
              <Notice key={text} tone="warn">
                <strong>This deletes messages.</strong> {text} It cannot be undone.
              </Notice>
            ))}
            {options.deadLetterQueue === false && (
              <Notice tone="warn">From now on, a message that would be dead-lettered after its last retry is lost.</Notice>
            )}
            {limit > 0 && limit <= detail.totals.pending && (
              <Notice tone="warn">
                The queue has {counted(detail.totals.pending, "pending message")}, so pushes will be rejected.
              </Notice>
            )}
            <p class="muted">All other options stay as they are.</p>
          </>
        );
      }}
      run={async () => {
        await requireQueue(queue);
        const { warnings = [], ...saved } = await api.post("/api/v1/configure", { body: { queue, mode: "merge", options } });
        onSaved();
        const retention = changed.some(({ option }) => /retention|maxWaitTime/i.test(option.key));
        return (
          <div class="stack">
            <p>
              The options were saved.{" "}
              {retention && activeRules(saved.options).length > 0 && (
                <a href={href("retention", { queue })}>See what retention deletes</a>
              )}
            </p>
            {warnings.map(({ option, message }) => (
              <Notice key={option} tone="warn">
                <code>{option}</code>: {message}
              </Notice>
            ))}
          </div>
        );
      }}
    />
  );
}

type ActiveRule = ReturnType<typeof activeRules>[number];

/** The rules that the change switches on or shortens. */
function stricterRules({ options: stored }: Schema<"QueueDetail">, sent: ReturnType<typeof request>): ActiveRule[] {
  const before = activeRules(stored);
  return activeRules({
    retentionEnabled: sent.retentionEnabled ?? stored.retentionEnabled,
    retentionSeconds: sent.retentionSeconds ?? stored.retentionSeconds,
    completedRetentionSeconds: sent.completedRetentionSeconds ?? stored.completedRetentionSeconds,
    maxWaitTimeSeconds: sent.maxWaitTimeSeconds ?? stored.maxWaitTimeSeconds,
  }).filter(({ option, seconds }) => !before.some((rule) => rule.option === option && rule.seconds <= seconds));
}

/** Counts the stored messages of at least this age. Null if that fails, as it can in a very large queue. */
async function countOlder({ name, createdAt }: Schema<"QueueDetail">, seconds: number): Promise<number | null> {
  const to = new Date(Date.now() - seconds * 1000);
  if (to < new Date(createdAt)) return 0;
  return api
    .get("/api/v1/status/analytics", { query: { queue: name, from: createdAt, to: to.toISOString(), interval: "day" } })
    .then(
      ({ dataPoints }) => dataPoints.reduce((sum, { messages }) => sum + messages, 0),
      () => null,
    );
}

async function atStake(detail: Schema<"QueueDetail">, { option, seconds }: ActiveRule): Promise<string> {
  const { total } = detail.totals;
  const [older, pending] = await Promise.all([countOlder(detail, seconds), pendingAtStake(detail)]);
  const consumedOnly = option === "completedRetentionSeconds";
  const rule = consumedOnly
    ? `Messages older than ${exactDuration(seconds)} are deleted once every group has consumed them.`
    : `Messages older than ${exactDuration(seconds)} are deleted, even if they are pending.`;
  const due = consumedOnly ? Math.min(older ?? total, Math.max(total - pending, 0)) : (older ?? total);
  const bound = due > 0 && (consumedOnly || older === null) ? "up to " : "";
  return `${rule} The queue stores ${counted(total, "message")} (${count(pending)} pending), and ${bound}${count(due)} would be deleted at once.`;
}
