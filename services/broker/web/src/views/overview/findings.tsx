// Turns the results of the checks into sentences.

import type { ComponentChildren } from "preact";
import type { Schema } from "../../api/client";
import { href, links } from "../../app/router";
import { count, counted, duration, groupName } from "../../ui/format";
import { stuckAdvice } from "../schedules/schedule";
import { advice, isOverdue } from "../staging/backlog";
import { listedPerKind, type Checks } from "./checks";

export interface Finding {
  tone: "bad" | "warn";
  kind: string;
  text: ComponentChildren;
  detail?: string | null;
  /** The view that shows the cause. */
  to?: string;
}

/** The maintainer updates the statistics every 10 seconds by default. */
const oldStatisticsSeconds = 60;

/** The age from which the API calls a group lagging. */
export const laggingSeconds = 300;

/** Returns the findings, the worst first. */
export function findings(results: Checks): Finding[] {
  const all = [installation, staging, groups, pausedPartitions, unread, deadLetters, timers, schedules, retention].flatMap(
    (find) => find(results),
  );
  return all.toSorted((a, b) => Number(b.tone === "bad") - Number(a.tone === "bad"));
}

function installation({ checks }: Checks): Finding[] {
  const [spool, modes, age] = [checks.spool.data, checks.maintenance.data, checks.totals.data?.statsAge];
  const found: Finding[] = [];
  // A user who gets no spool figures may not open the system view either.
  const add = (tone: Finding["tone"], kind: string, text: string, detail?: string) =>
    found.push({ tone, kind, text, detail, to: spool === null ? undefined : href("system") });

  if (checks.database.data === "down") add("bad", "Database", "The broker cannot reach the database.");
  if (checks.database.data === "no standby") {
    add("bad", "Database", "Commits wait for a synchronous standby.", "No write is confirmed until replication resumes.");
  }
  if (modes?.maintenanceMode) add("bad", "Maintenance", "Push maintenance is on, so no push reaches the database.");
  if (modes?.popMaintenanceMode) add("bad", "Maintenance", "Pop maintenance is on, so nothing is delivered.");
  if (spool?.pending) add("warn", "Spool", `This broker's spool holds ${counted(spool.pending, "message")} for the database.`);
  if (spool?.failed) {
    add("warn", "Spool", `This broker has failed to write ${counted(spool.failed, "message")} to its spool since it started.`);
  }
  if (age !== undefined && (age < 0 || age > oldStatisticsSeconds)) {
    const text = age < 0 ? "There are no statistics yet." : `The statistics are ${duration(age)} old.`;
    add("warn", "Statistics", text, "Check that a maintainer is running. Retention needs it too.");
  }
  return found;
}

function staging({ checks }: Checks): Finding[] {
  const queues = checks.staging.data?.queues.filter(isOverdue) ?? [];
  const [oldest] = queues;
  if (!oldest) return [];
  return [
    {
      tone: "warn",
      kind: "Staging",
      text: (
        <>
          Messages from queen.send or a schedule have waited for up to {duration(oldest.oldestAgeMs / 1000)} to enter{" "}
          <b>{oldest.queue}</b>
          {queues.length > 1 && ` and ${counted(queues.length - 1, "other queue")}`}.
        </>
      ),
      detail: advice,
      to: links.queue(oldest.queue),
    },
  ];
}

const groupKinds = [
  { state: "halted", tone: "bad", kind: "Halted" },
  { state: "lagging", tone: "warn", kind: "Lagging" },
  { state: "paused", tone: "warn", kind: "Paused" },
] as const;

function groups({ checks, halts }: Checks): Finding[] {
  const page = checks.groups.data;
  if (!page) return [];
  return groupKinds.flatMap(({ state, tone, kind }) => {
    const listed = page.groups.filter((group) => group.state === state).slice(0, listedPerKind);
    const found: Finding[] = listed.map((group) => ({ tone, kind, ...aboutGroup(group, halts) }));
    const rest = page.states[state] - listed.length;
    if (rest > 0) {
      const text = `${counted(rest, listed.length > 0 ? "more group" : "group")} ${rest === 1 ? "is" : "are"} ${state}.`;
      found.push({ tone, kind, text, to: href("groups", { state }) });
    }
    return found;
  });
}

function aboutGroup(group: Schema<"GroupSummary">, halts: Checks["halts"]): Omit<Finding, "tone" | "kind"> {
  const { name, queue } = group;
  const to = links.group(name, queue);
  const who = (
    <>
      <b>{groupName(name)}</b> in <b>{queue}</b>
    </>
  );
  const pending = group.conflation
    ? `${counted(group.partitionsPending, "partition")} with a newer message`
    : `${counted(group.pending, "message")} pending in ${counted(group.partitionsPending, "partition")}`;
  const backlog = [
    pending,
    group.partitionsPaused > 0 && !group.paused && `${count(group.partitionsPaused)} paused`,
    group.partitionsWaiting > 0 && `${count(group.partitionsWaiting)} waiting to retry`,
  ]
    .filter(Boolean)
    .join(", ");
  if (group.state === "lagging") {
    return {
      to,
      detail: backlog,
      text: (
        <>
          {who} is {duration(group.lagSeconds)} behind.
        </>
      ),
    };
  }
  if (group.state !== "halted") {
    const where = group.paused ? "" : ` in ${counted(group.partitionsPaused, "partition")}`;
    return {
      to,
      detail: backlog,
      text: (
        <>
          {who} is paused{where}.
        </>
      ),
    };
  }
  const halt = halts.find((one) => one.group === name && one.queue === queue);
  if (!halt || group.partitionsHalted > 1) {
    return {
      to: href("group", { group: name, queue, state: "halted" }),
      detail: halt && [halt.partition, halt.lastError].filter(Boolean).join(": "),
      text: (
        <>
          {who} is halted in {counted(group.partitionsHalted, "partition")}.
        </>
      ),
    };
  }
  return {
    to: links.partition(queue, halt.partition),
    detail: halt.lastError,
    text: (
      <>
        Partition <b>{halt.partition}</b> is halted for {who}.
      </>
    ),
  };
}

/** A pause of single partitions does not change the state of their group. */
function pausedPartitions({ checks, halts }: Checks): Finding[] {
  return (checks.groups.data?.groups ?? [])
    .filter(({ state, partitionsPaused }) => partitionsPaused > 0 && (state === "pending" || state === "caught_up"))
    .slice(0, listedPerKind)
    .map((group) => ({ tone: "warn", kind: "Paused", ...aboutGroup(group, halts) }));
}

/** Old messages that no group accounts for, as in a queue that nobody has read yet. */
function unread({ checks }: Checks): Finding[] {
  const totals = checks.totals.data;
  const lag = totals && totals.statsAge <= oldStatisticsSeconds ? totals.lag.time.max : 0;
  const page = checks.groups.data;
  const explained = Math.max(0, ...(page?.groups.map(({ lagSeconds }) => lagSeconds) ?? []));
  if (!page || lag - explained <= laggingSeconds) return [];
  return [
    {
      tone: "warn",
      kind: "Unread",
      text: `The oldest pending message has waited for ${duration(lag)}.`,
      detail: "No group is that far behind, so its queue may have no consumer.",
      to: href("queues", { sort: "lag" }),
    },
  ];
}

function deadLetters({ checks }: Checks): Finding[] {
  const base = { tone: "warn", kind: "Dead letters" } as const;
  const queues = checks.deadLetters.data?.queues.filter(({ messages }) => messages.deadLetter) ?? [];
  const found: Finding[] = queues.map(({ name, messages }) => ({
    ...base,
    text: (
      <>
        <b>{name}</b> has {counted(messages.deadLetter, "dead letter")}.
      </>
    ),
    to: href("dead-letters", { queue: name }),
  }));
  const total = checks.totals.data?.messages.deadLetter ?? 0;
  if (queues.length === listedPerKind && total > queues.reduce((sum, { messages }) => sum + (messages.deadLetter ?? 0), 0)) {
    found.push({ ...base, text: `All queues together have ${count(total)} dead letters.`, to: href("dead-letters") });
  }
  return found;
}

function timers({ checks }: Checks): Finding[] {
  return notFired("timer", checks.timers.data?.queues, { kind: "Timers" });
}

function schedules({ checks }: Checks): Finding[] {
  return notFired("schedule", checks.schedules.data?.queues, { kind: "Schedules", detail: stuckAdvice });
}

function notFired(
  noun: "timer" | "schedule",
  all: { queue: string; stuck: number }[] = [],
  about: Pick<Finding, "kind" | "detail">,
): Finding[] {
  const queues = all.filter(({ stuck }) => stuck > 0);
  const [first] = queues;
  if (!first) return [];
  const stuck = queues.reduce((sum, queue) => sum + queue.stuck, 0);
  const only = queues.length === 1 ? first.queue : undefined;
  return [
    {
      ...about,
      tone: "warn",
      text: (
        <>
          {counted(stuck, noun)} of <b>{only ?? `${count(queues.length)} queues`}</b> {stuck === 1 ? "has" : "have"} not fired on
          time.
        </>
      ),
      to: href(`${noun}s`, { queue: only }),
    },
  ];
}

function retention({ checks }: Checks): Finding[] {
  return (checks.retention.data?.queues ?? []).flatMap(({ queue, keptFor: [worst] }): Finding[] => {
    if (!worst || worst.overdueSeconds <= laggingSeconds) return [];
    const reason =
      worst.consumerGroup === null ? (
        "that no group reads"
      ) : (
        <>
          for <b>{groupName(worst.consumerGroup)}</b>
        </>
      );
    return [
      {
        tone: "warn",
        kind: "Retention",
        text: (
          <>
            <b>{queue}</b> keeps {counted(worst.messages, "old message")} {reason}.
          </>
        ),
        detail: `The oldest was due for deletion ${duration(worst.overdueSeconds)} ago.`,
        to: href("retention", { queue }),
      },
    ];
  });
}
