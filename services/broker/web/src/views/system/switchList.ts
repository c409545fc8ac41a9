// The switches that stop a part of Queen for all tenants.

import { api } from "../../api/client";
import { useQuery } from "../../app/query";

async function readSwitches() {
  const [maintenance, kvTimers, ephemeral] = await Promise.all([
    api.get("/api/v1/system/maintenance"),
    api.get("/api/v1/system/kv-timers"),
    api.get("/api/v1/system/ephemeral"),
  ]);
  return { ...maintenance, ...kvTimers, ...ephemeral };
}

export function useSwitches() {
  return useQuery(readSwitches, [], 15);
}

export interface Switch {
  /** What it pauses, as a plural noun. */
  name: string;
  /** Its name in the manual, if that differs. */
  alias?: string;
  paused: (state: Awaited<ReturnType<typeof readSwitches>>) => boolean;
  setPaused: (paused: boolean) => Promise<unknown>;
  whilePaused: string;
  onResume: string;
}

export const switches: Switch[] = [
  {
    name: "Pushes",
    alias: "push maintenance",
    paused: (state) => state.maintenanceMode,
    setPaused: (enabled) => api.post("/api/v1/system/maintenance", { body: { enabled } }),
    whilePaused:
      "No push reaches the database. A broker with a spool keeps the messages on its disk. Without a spool, every push fails.",
    onResume: "Pushes are stored again, and the brokers write what their spools hold to the database.",
  },
  {
    name: "Pops",
    alias: "pop maintenance",
    paused: (state) => state.popMaintenanceMode,
    setPaused: (enabled) => api.post("/api/v1/system/maintenance/pop", { body: { enabled } }),
    whilePaused: "Pops return at once without messages, so backlogs grow.",
    onResume: "Consumers receive messages again, starting with their backlogs.",
  },
  {
    name: "Key operations",
    paused: (state) => !state.kvEnabled,
    setPaused: (paused) => api.post("/api/v1/system/kv-timers", { body: { kv: !paused } }),
    whilePaused: "Reads and writes of keys are rejected, and so are transactions that use keys. Stored keys stay.",
    onResume: "Applications can read and write keys again.",
  },
  {
    name: "New timers and schedules",
    paused: (state) => !state.timersScheduleEnabled,
    setPaused: (paused) => api.post("/api/v1/system/kv-timers", { body: { timersSchedule: !paused } }),
    whilePaused:
      "Setting a timer is rejected, and so is saving, pausing or resuming a schedule. Existing ones still fire and can be removed.",
    onResume: "Applications can set timers and save schedules again.",
  },
  {
    name: "Timer and schedule deliveries",
    paused: (state) => !state.timersFireEnabled,
    setPaused: (paused) => api.post("/api/v1/system/kv-timers", { body: { timersFire: !paused } }),
    whilePaused: "Timers and schedules that are due wait instead of firing.",
    onResume: "All timers that are due fire, the oldest first. A schedule sends one message for all the times that it missed.",
  },
  {
    name: "Ephemeral queues",
    paused: (state) => !state.ephemeralEnabled,
    setPaused: (paused) => api.post("/api/v1/system/ephemeral", { body: { enabled: !paused } }),
    whilePaused: "Every call to an ephemeral queue is rejected. Their messages stay in memory.",
    onResume: "Applications can use ephemeral queues again.",
  },
];
