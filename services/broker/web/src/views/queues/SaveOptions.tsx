import { api, type Schema } from "../../api/client";
import { href } from "../../app/router";
import { Action } from "../../ui/Action";
import { count, counted } from "../../ui/format";
import { Notice } from "../../ui/Page";
import { activeRules, describeRule, stricterRules, type ActiveRule } from "../retention/rules";
import { inEffect, request, type Change } from "./changes";
import { ChangeList, Warnings } from "./ChangeList";
import { pendingAtStake, requireQueue } from "./detail";

interface Props {
  shown: Schema<"QueueDetail">;
  changed: Change[];
  onSaved: () => void;
}

export function SaveOptions({ shown, changed, onSaved }: Props) {
  const queue = shown.name;
  const edits = request(changed);
  // The broker revives no age that a request omits, but this form has shown both.
  const { retentionSeconds, completedRetentionSeconds } = shown.options;
  const options = edits.retentionEnabled ? { retentionSeconds, completedRetentionSeconds, ...edits } : edits;
  return (
    <Action
      label="Save changes"
      title={`Change the options of ${queue}`}
      access="read-write"
      destructive={stricterRules(shown.options, options).length > 0 || options.deadLetterQueue === false}
      describe={async () => {
        const detail = await requireQueue(queue);
        const losses = await Promise.all(stricterRules(detail.options, options).map((rule) => atStake(detail, rule)));
        const limit = options.maxSize ?? 0;
        return (
          <>
            <ChangeList changed={changed.map((change) => ({ ...change, from: inEffect(detail.options, change.option.key) }))} />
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
        const { warnings, ...saved } = await api.post("/api/v1/configure", { body: { queue, mode: "merge", options } });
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
            <Warnings warnings={warnings} />
          </div>
        );
      }}
    />
  );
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

async function atStake(detail: Schema<"QueueDetail">, rule: ActiveRule): Promise<string> {
  const { total } = detail.totals;
  const [older, pending] = await Promise.all([countOlder(detail, rule.seconds), pendingAtStake(detail)]);
  const consumedOnly = rule.option === "completedRetentionSeconds";
  const due = consumedOnly ? Math.min(older ?? total, Math.max(total - pending, 0)) : (older ?? total);
  const bound = due > 0 && (consumedOnly || older === null) ? "up to " : "";
  return `${describeRule(rule)} The queue stores ${counted(total, "message")} (${count(pending)} pending), and ${bound}${count(due)} would be deleted at once.`;
}
