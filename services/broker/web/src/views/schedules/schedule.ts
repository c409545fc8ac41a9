// Reading and writing one schedule. Its payload stays text, so that it is written back as it was stored.

import { api, ApiError, type Schema } from "../../api/client";
import { JsonText } from "../../api/json";
import { exactDuration } from "../queues/changes";

export type Row = Schema<"ScheduleRow">;
export type Name = Pick<Row, "queue" | "key">;
export type Stored = Schema<"Schedule"> & { payload: JsonText };

export const stuckAdvice =
  "Check that a sweeper is running, and that “Timer and schedule deliveries” are not paused under “Switches” in “System”.";

export async function readSchedule({ queue, key }: Name): Promise<Stored> {
  try {
    const { payload, ...rest } = await api.get("/api/v1/schedules/{queue}/{key}", { path: { queue, key }, keepText: "payload" });
    if (!(payload instanceof JsonText)) throw new Error("The broker sent no payload.");
    return { ...rest, payload };
  } catch (error) {
    throw error instanceof ApiError && error.status === 404 ? new Error("This schedule has been deleted.") : error;
  }
}

export function writeSchedule({ queue, key }: Name, body: Schema<"ScheduleRequest">) {
  return api.put("/api/v1/schedules/{queue}/{key}", { path: { queue, key }, body });
}

export async function scheduleExists({ queue, key }: Name): Promise<boolean> {
  const { rows } = await api.get("/api/v1/schedules/{queue}", { path: { queue }, query: { prefix: key, limit: 1 } });
  return rows[0]?.key === key;
}

export function interval(everyMs: number): string {
  return `every ${everyMs % 1000 === 0 ? exactDuration(everyMs / 1000) : `${everyMs / 1000} s`}`;
}

/** Completes a sentence such as "It pushes a message". */
export function timingInWords({ cron, timezone, everyMs }: Omit<Schema<"ScheduleRequest">, "payload">): string {
  return everyMs != null ? interval(everyMs) : `at each time that matches “${cron}” in ${timezone ?? "UTC"}`;
}
