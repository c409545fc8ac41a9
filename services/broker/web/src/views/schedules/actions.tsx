import { api, type Schema } from "../../api/client";
import { href } from "../../app/router";
import { Action, type Values } from "../../ui/Action";
import { Field, FieldRow } from "../../ui/Form";
import { Time } from "../../ui/Time";
import { checkTypedQueue, MayCreateQueue } from "../queues/typedQueue";
import { readRequest, ScheduleFields } from "./form";
import { readSchedule, scheduleExists, timingInWords, writeSchedule, type Name, type Row } from "./schedule";

function Effect({ queue, request }: { queue: string; request: Schema<"ScheduleRequest"> }) {
  return (
    <p>
      The schedule pushes <strong>1 {request.ordered === false && "unordered "}message</strong> to the partition{" "}
      {request.partition} of {queue} {timingInWords(request)}. Every group of that queue receives it.
    </p>
  );
}

function Saved({ schedule: { nextAt }, verb }: { schedule: Row; verb: string }) {
  if (nextAt === null) return <>The schedule was {verb}. It does not fire until it is resumed.</>;
  return (
    <>
      The schedule was {verb}. It fires next at <Time at={nextAt} />, your time.
    </>
  );
}

/** Without a queue, the dialog asks for one. */
export function Create({ queue }: { queue?: string }) {
  const newName = async (values: Values): Promise<Name> => {
    const name = { queue: queue ?? values.queue?.trim() ?? "", key: values.key?.trim() ?? "" };
    if (name.queue && name.key && (await scheduleExists(name))) throw new Error(`The schedule "${name.key}" exists already.`);
    if (name.queue) await checkTypedQueue(name.queue, values);
    return name;
  };
  return (
    <Action
      label="Create schedule"
      title={queue ? `Create a schedule for ${queue}` : "Create a schedule"}
      access="write-only"
      fields={
        <>
          <FieldRow>
            {!queue && (
              <Field label="Queue">
                <input name="queue" required pattern=".*\S.*" maxLength={255} autocomplete="off" />
              </Field>
            )}
            <Field label="Key">
              <input name="key" required pattern=".*\S.*" placeholder="daily-report" autocomplete="off" />
            </Field>
          </FieldRow>
          <MayCreateQueue />
          <ScheduleFields />
        </>
      }
      describe={async (values) => <Effect queue={(await newName(values)).queue || "the queue"} request={readRequest(values)} />}
      run={async (values) => {
        const saved = await writeSchedule(await newName(values), readRequest(values));
        return (
          <>
            <Saved schedule={saved} verb="created" />{" "}
            <a href={href("schedules", { queue: saved.queue, prefix: saved.key, open: saved.key })}>Open it</a>
          </>
        );
      }}
    />
  );
}

export function Edit({ schedule }: { schedule: Row }) {
  return (
    <Action
      label="Edit"
      confirmLabel="Save"
      small
      title={`Edit the schedule ${schedule.key}`}
      access="write-only"
      loadFields={async () => <ScheduleFields stored={await readSchedule(schedule)} />}
      describe={(values) => (
        <>
          <Effect queue={schedule.queue} request={readRequest(values)} />
          <p class="muted">{schedule.paused ? "It stays paused." : "If you change the timing, it counts from now."}</p>
        </>
      )}
      run={async (values) => {
        // Read it again, because saving would bring back a schedule that someone has deleted or paused.
        const { paused } = await readSchedule(schedule);
        return <Saved schedule={await writeSchedule(schedule, { ...readRequest(values), paused })} verb="saved" />;
      }}
    />
  );
}

export function PauseOrResume({ schedule }: { schedule: Row }) {
  const pause = !schedule.paused;
  const label = pause ? "Pause" : "Resume";
  return (
    <Action
      label={label}
      small
      title={`${label} the schedule ${schedule.key}`}
      access="write-only"
      describe={async () => (
        <>
          {pause ? (
            <p>
              The schedule pushes <strong>no messages</strong> until it is resumed.
            </p>
          ) : (
            <Effect queue={schedule.queue} request={await readSchedule(schedule)} />
          )}
          <p class="muted">Times that pass during a pause are skipped.</p>
        </>
      )}
      run={async () => {
        const { cron, timezone, everyMs, partition, ordered, payload, headers } = await readSchedule(schedule);
        const saved = await writeSchedule(schedule, {
          cron,
          timezone,
          everyMs,
          partition,
          ordered,
          payload,
          headers,
          paused: pause,
        });
        return <Saved schedule={saved} verb={pause ? "paused" : "resumed"} />;
      }}
    />
  );
}

export function Delete({ schedule: { queue, key, partition } }: { schedule: Row }) {
  return (
    <Action
      label="Delete"
      small
      title={`Delete the schedule ${key}`}
      access="read-write"
      destructive
      describe={() => (
        <p>
          This deletes the schedule with its payload, so it pushes <strong>no more messages</strong> to the partition {partition}{" "}
          of {queue}. Those that it has pushed stay. It cannot be undone.
        </p>
      )}
      run={async () => {
        const { deleted } = await api.delete("/api/v1/schedules/{queue}/{key}", { path: { queue, key } });
        return deleted ? "The schedule was deleted." : "The schedule had already been deleted.";
      }}
    />
  );
}
