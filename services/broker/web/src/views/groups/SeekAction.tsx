// Moves a group in a queue or in one partition, after a preview has counted the effect.

import { api, type Schema } from "../../api/client";
import type { Log } from "../../app/router";
import { Action, type Values } from "../../ui/Action";
import { Field } from "../../ui/Form";
import { counted, groupName, localTime } from "../../ui/format";
import { currentGroup } from "./current";
import "./groups.css";

interface Scope {
  group: string;
  queue: string;
  partition?: string;
}

type Target = Schema<"SeekRequest">;

function preview({ group, queue, partition }: Scope, body: Target) {
  return partition === undefined
    ? api.post("/api/v1/consumer-groups/{group}/queues/{queue}/seek-preview", { path: { group, queue }, body })
    : api.post("/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek-preview", {
        path: { group, queue, partition },
        body,
      });
}

function seek({ group, queue, partition }: Scope, body: Target) {
  return partition === undefined
    ? api.post("/api/v1/consumer-groups/{group}/queues/{queue}/seek", { path: { group, queue }, body })
    : api.post("/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek", {
        path: { group, queue, partition },
        body,
      });
}

async function describe(scope: Scope, target: Target) {
  await currentGroup(scope.group, scope.queue);
  const { skipped, redelivered, partitions, leasesEnded, haltsEnded } = await preview(scope, target);
  const ended = [leasesEnded > 0 && counted(leasesEnded, "lease"), haltsEnded > 0 && counted(haltsEnded, "halt")].filter(Boolean);
  return (
    <>
      {skipped > 0 && (
        <p>
          The group <strong>skips {counted(skipped, "message")}</strong> without processing or dead-lettering any.
        </p>
      )}
      {redelivered > 0 && (
        <p>
          The group <strong>receives {counted(redelivered, "message")}</strong> from before its position, including any that it
          has already processed.
        </p>
      )}
      {skipped + redelivered === 0 && <p>The group is already there: it skips no message and repeats none.</p>}
      {scope.partition === undefined && partitions > 0 && <p>Its position changes in {counted(partitions, "partition")}.</p>}
      {ended.length > 0 && (
        <p>
          This ends {ended.join(" and ")}. {leasesEnded > 0 && "Acknowledgements of work in progress are rejected."}
        </p>
      )}
      <p class="muted">Retry counts start again, and pauses stay. Other groups are not affected.</p>
    </>
  );
}

async function run(scope: Scope, target: Target): Promise<string> {
  // A seek would create a deleted group again, with a backlog that nobody reads.
  await currentGroup(scope.group, scope.queue);
  const done = await seek(scope, target);
  return `The group has moved. ${"warning" in done ? (done.warning ?? "") : ""}`;
}

function targetOf({ to, time = "" }: Values): Target {
  if (to === "start") return { toStart: true };
  if (to === "end") return { toEnd: true };
  const at = new Date(time);
  if (Number.isNaN(at.getTime())) throw new Error("Enter a date and a time.");
  return { timestamp: at.toISOString() };
}

export function SeekAction(scope: Scope) {
  const hourAgo = localTime(new Date(Date.now() - 3600_000)).replace(" ", "T");
  return (
    <Action
      small={scope.partition !== undefined}
      destructive
      label="Seek"
      title={`Move ${groupName(scope.group)} in ${scope.partition ?? scope.queue}`}
      access="read-write"
      fields={
        <div class="stack seek-fields">
          <Field label="Continue from">
            <select name="to">
              <option value="time">A time</option>
              <option value="start">The start: read all stored messages</option>
              <option value="end">The end: drop the backlog</option>
            </select>
          </Field>
          <Field label="Time" help="In your time zone. A few slightly earlier messages can be included.">
            <input type="datetime-local" name="time" step={1} defaultValue={hourAgo} />
          </Field>
        </div>
      }
      describe={(values) => describe(scope, targetOf(values))}
      run={(values) => run(scope, targetOf(values))}
    />
  );
}

/** Makes one message the next that a group of the user's choice receives. */
export function SeekToMessage(props: Log & { offset: number; groups: string[]; small?: boolean }) {
  const { queue, partition, ordered, offset, groups, small } = props;
  if (groups.length === 0) return null;
  return (
    <Action
      small={small}
      destructive
      label="Seek here"
      title={`Continue from ${ordered === false ? "unordered " : ""}message #${offset} in ${partition}`}
      access="read-write"
      fields={
        <Field label="Group">
          <select name="group">
            {groups.map((group) => (
              <option key={group} value={group}>
                {groupName(group)}
              </option>
            ))}
          </select>
        </Field>
      }
      describe={({ group = "" }) => describe({ group, queue, partition }, { offset, ordered })}
      run={({ group = "" }) => run({ group, queue, partition }, { offset, ordered })}
    />
  );
}
