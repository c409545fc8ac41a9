// The inputs of a schedule, and the request that they make up.

import { useState } from "preact/hooks";
import type { Schema } from "../../api/client";
import { JsonText } from "../../api/json";
import type { Values } from "../../ui/Action";
import { Field, FieldRow, parseField } from "../../ui/Form";
import { HeadersField, readHeaders } from "../../ui/Headers";
import { readOrdered, UnorderedChoice } from "../messages/UnorderedChoice";
import type { Stored } from "./schedule";

const minIntervalMs = 1000;
const defaultIntervalMs = 3_600_000;

const units = [
  [1000, "seconds"],
  [60_000, "minutes"],
  [3_600_000, "hours"],
  [86_400_000, "days"],
] as const;

export function ScheduleFields({ stored }: { stored?: Stored }) {
  const [kind, setKind] = useState(stored?.everyMs ? "interval" : "cron");
  const everyMs = stored?.everyMs ?? defaultIntervalMs;
  const [unit] = units.findLast(([ms]) => everyMs % ms === 0) ?? units[0];
  return (
    <>
      <FieldRow>
        <Field label="Timing">
          <select name="kind" value={kind} onInput={(event) => setKind(event.currentTarget.value)}>
            <option value="cron">Cron expression</option>
            <option value="interval">Interval</option>
          </select>
        </Field>
        <Field label="Partition">
          <input name="partition" placeholder="Default" defaultValue={stored?.partition} autocomplete="off" />
        </Field>
      </FieldRow>
      <UnorderedChoice selected={stored?.ordered === false} />
      {/* Both rows stay in the form, so that changing the kind loses nothing that was typed. */}
      <div hidden={kind !== "cron"}>
        <FieldRow>
          <Field label="Cron expression" help="Minute, hour, day, month, weekday">
            <input name="cron" defaultValue={stored?.cron ?? "0 9 * * *"} autocomplete="off" spellcheck={false} />
          </Field>
          <Field label="Time zone">
            <input name="timezone" list="time-zones" placeholder="UTC" defaultValue={stored?.timezone ?? ""} autocomplete="off" />
          </Field>
        </FieldRow>
        <datalist id="time-zones">
          {Intl.supportedValuesOf("timeZone").map((zone) => (
            <option key={zone} value={zone} />
          ))}
        </datalist>
      </div>
      <div hidden={kind !== "interval"}>
        <FieldRow>
          <Field label="Every">
            <input name="every" inputMode="decimal" defaultValue={String(everyMs / unit)} autocomplete="off" />
          </Field>
          <Field label="Unit">
            <select name="unit">
              {units.map(([ms, name]) => (
                <option key={ms} value={ms} selected={ms === unit}>
                  {name}
                </option>
              ))}
            </select>
          </Field>
        </FieldRow>
      </div>
      <Field label="Payload (JSON)">
        <textarea name="payload" rows={4} spellcheck={false} defaultValue={stored?.payload.text ?? "{}"} />
      </Field>
      <HeadersField headers={stored?.headers} />
    </>
  );
}

function readTiming({ kind, cron = "", timezone = "", every, unit }: Values) {
  if (kind === "cron") {
    if (cron.trim() === "") throw new Error("Enter a cron expression, such as 0 9 * * mon-fri.");
    return { cron: cron.trim(), timezone: timezone.trim() || "UTC" };
  }
  const everyMs = Math.round(Number(every) * Number(unit));
  if (!Number.isFinite(everyMs) || everyMs < minIntervalMs)
    throw new Error("The interval must be a number, and at least 1 second.");
  return { everyMs };
}

export function readRequest(values: Values): Schema<"ScheduleRequest"> {
  const { partition, payload = "" } = values;
  parseField("The payload is", payload);
  return {
    ...readTiming(values),
    partition: partition?.trim() ? partition : "Default",
    ordered: readOrdered(values),
    payload: new JsonText(payload),
    headers: readHeaders(values.headers),
  };
}
