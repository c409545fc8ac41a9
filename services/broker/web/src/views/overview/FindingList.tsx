// Shows the broker's findings, each with a link to the view of its cause.

import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import type { Schema } from "../../api/client";
import { href, links } from "../../app/router";
import { useAllowed } from "../../app/session";
import { Badge, type Tone } from "../../ui/Page";
import { adviceFor, command } from "./advice";

type Finding = Schema<"Finding">;

/** Further findings with the same label are hidden at first, so that they do not push the others off the screen. */
const shownPerLabel = 3;

/** The title and the view of each check. A newer broker may have more checks. */
const checks: Partial<Record<Schema<"Check">, { title: string; view?: string; tab?: string }>> = {
  spool: { title: "Spool", view: "system" },
  database: { title: "Database", view: "system" },
  maintenance: { title: "Maintenance", view: "system", tab: "switches" },
  switches: { title: "Switches", view: "system", tab: "switches" },
  maintainer: { title: "Statistics", view: "system" },
  staging: { title: "Staging", view: "system", tab: "staging" },
  timers: { title: "Timers", view: "timers" },
  schedules: { title: "Schedules", view: "schedules" },
  groups: { title: "Groups", view: "groups" },
  webhooks: { title: "Webhooks", view: "webhooks" },
  "max-size": { title: "Queue size", view: "queues" },
  "dead-letters": { title: "Dead letters", view: "dead-letters" },
  retries: { title: "Retries", view: "defaults" },
  retention: { title: "Retention", view: "retention" },
  postgres: { title: "PostgreSQL", view: "system", tab: "database" },
  metrics: { title: "Broker", view: "system" },
  tenants: { title: "Tenants", view: "tenants" },
  authentication: { title: "Authentication" },
  defaults: { title: "Queue defaults", view: "defaults" },
  brokers: { title: "Brokers", view: "system", tab: "spool" },
  sweeper: { title: "Sweeper", view: "system", tab: "spool" },
  "postgres-settings": { title: "PostgreSQL" },
};

/** The kinds that say more than the title of their check. */
const kindLabels: Partial<Record<Finding["kind"], string>> = {
  halted: "Halted",
  expiring: "Lease expiring",
  "long-running": "Running long",
  "one-partition": "One partition",
  paused: "Paused",
  lagging: "Lagging",
  unread: "Unread",
  "dead-letters": "Dead letters",
  encryption: "Encryption",
  "disk-full": "Disk full",
  "row-security": "Row-level security",
  durability: "Durability",
};

export function checkTitle(check: Schema<"Check">): string {
  return checks[check]?.title ?? check;
}

const tones: Record<Finding["severity"], Tone> = { error: "bad", warning: "warn", info: "neutral" };

function label({ check, kind, severity }: Finding): string {
  return severity === "info" ? "Tip" : (kindLabels[kind] ?? checkTitle(check));
}

function address(
  { check, kind, queue, consumerGroup: group, partition }: Finding,
  opens: Record<string, boolean>,
): string | undefined {
  if (queue && partition) return links.partition({ queue, partition });
  if (check === "groups" && group) return href("group", { group, queue, state: kind === "halted" ? kind : undefined });
  if (check === "webhooks" && queue && group) return links.webhook(queue, group);
  if (queue && ["staging", "groups", "max-size"].includes(check)) return links.queue(queue);
  if (check === "retries") return href("defaults");
  const target = checks[check];
  if (!target?.view || opens[target.view] === false) return undefined;
  return href(target.view, { tab: target.tab, queue, show: check === "timers" && queue ? "stuck" : undefined });
}

export function FindingList({ findings }: { findings: Finding[] }) {
  const [all, setAll] = useState(false);
  const first = findings.filter(
    (finding, i) => findings.slice(0, i).filter((earlier) => label(earlier) === label(finding)).length < shownPerLabel,
  );
  return (
    <>
      <ul aria-label="Findings">
        {(all ? findings : first).map((finding, i) => (
          <Item key={i} finding={finding} />
        ))}
      </ul>
      {first.length < findings.length && (
        <p class="verdict-note">
          <button class="small" aria-expanded={all} onClick={() => setAll(!all)}>
            {all ? "Show fewer" : `Show ${findings.length - first.length} more`}
          </button>
        </p>
      )}
    </>
  );
}

const quotedName = /("(?:\\.|[^"\\])*")/;

/** Wraps the parts of a text that the one group of a pattern captures. */
function marked(text: string, pattern: RegExp, Tag: "b" | "code"): ComponentChild[] {
  return text.split(pattern).map((part, i) => (i % 2 === 1 ? <Tag key={i}>{part}</Tag> : part));
}

function Item({ finding }: { finding: Finding }) {
  const to = address(finding, { system: useAllowed("installation"), tenants: useAllowed("installation-admin") });
  const problem = marked(finding.problem, quotedName, "b");
  return (
    <li class="finding">
      <span>
        <Badge tone={tones[finding.severity]}>{label(finding)}</Badge>
      </span>
      <div>
        {to ? <a href={to}>{problem}</a> : problem}
        {finding.detail && <p class="small">{finding.detail}</p>}
        <p class="muted small">{marked(adviceFor(finding), command, "code")}</p>
      </div>
    </li>
  );
}
