// The limits of a group in a queue.

import { api, type Schema } from "../../api/client";
import { Action, type Values } from "../../ui/Action";
import { Field, FieldRow } from "../../ui/Form";
import { counted, duration, groupName } from "../../ui/format";

type Limits = Schema<"Limits">;

const route = "/api/v1/consumer-groups/{group}/queues/{queue}/limits";

const rates = [
  { rate: "ratePerSecond", burst: "burst", where: "for the group" },
  { rate: "partitionRatePerSecond", burst: "partitionBurst", where: "for each partition" },
  { rate: "shareRatePerSecond", burst: "shareBurst", where: "for each share" },
] as const;

const maximums = [
  { name: "maxRunning", where: "for the group" },
  { name: "shareMaxRunning", where: "for each share" },
] as const;

function perTime(rate: number): string {
  return rate < 0.1 ? `1 message every ${duration(Math.round(1 / rate))}` : `${rate} per second`;
}

/** Returns text such as "5 per second for each partition". */
export function describeLimits(limits: Partial<Limits>): string {
  return [
    ...rates.flatMap(({ rate, where }) => (limits[rate] ? [`${perTime(limits[rate])} ${where}`] : [])),
    ...maximums.flatMap(({ name, where }) => (limits[name] ? [`${counted(limits[name], "running message")} ${where}`] : [])),
  ].join(", and ");
}

/** Leaves a default burst out of the form, so that it follows a change of the rate. */
function chosenBurst(rate?: number | null, burst?: number | null): number | "" {
  return !burst || burst === Math.max(Math.floor(rate ?? 0), 1) ? "" : burst;
}

function limitsOf(values: Values): Partial<Limits> {
  const limits: Partial<Limits> = {};
  for (const { rate, burst, where } of rates) {
    if (values[burst] && !values[rate]) throw new Error(`The burst ${where} needs a rate.`);
    if (values[rate]) limits[rate] = Number(values[rate]);
    if (values[burst]) limits[burst] = Number(values[burst]);
  }
  for (const { name } of maximums) if (values[name]) limits[name] = Number(values[name]);
  return limits;
}

export function SetLimits({ group, queue }: { group: string; queue: string }) {
  const path = { group, queue };
  return (
    <Action
      label="Limits"
      confirmLabel="Save"
      title={`Limits of ${groupName(group)} in ${queue}`}
      access="read-write"
      loadFields={async () => {
        const stored = await api.get(route, { path });
        return (
          <>
            <p class="muted">
              A share is the part of a partition's name before the queue's fairness separator, or else the partition.
            </p>
            <FieldRow>
              {maximums.map(({ name, where }) => (
                <Field key={name} label={`Running messages ${where}`} help="Empty means no limit.">
                  <input name={name} type="number" min="1" max="10000" defaultValue={stored[name] ?? ""} />
                </Field>
              ))}
            </FieldRow>
            {rates.map(({ rate, burst, where }) => (
              <FieldRow key={rate}>
                <Field label={`Messages per second ${where}`} help="Empty means no limit.">
                  <input name={rate} type="number" min="0.00001157" max="1000000" step="any" defaultValue={stored[rate] ?? ""} />
                </Field>
                <Field label={`Burst ${where}`} help="Empty means one second's worth.">
                  <input
                    name={burst}
                    type="number"
                    min="1"
                    max="1000000"
                    defaultValue={chosenBurst(stored[rate], stored[burst])}
                  />
                </Field>
              </FieldRow>
            ))}
          </>
        );
      }}
      describe={(values) => {
        const text = describeLimits(limitsOf(values));
        return <p>{text ? `Deliveries are limited to ${text}, over all consumers.` : "The group has no limits."}</p>;
      }}
      run={async (values) => {
        const body = limitsOf(values);
        if (Object.keys(body).length === 0) {
          await api.delete(route, { path });
          return "The group has no limits.";
        }
        return `Deliveries are limited to ${describeLimits(await api.put(route, { path, body }))}.`;
      }}
    />
  );
}
