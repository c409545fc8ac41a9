// The calls on which the verdict rests. Slow or costly ones repeat less often.

import { api, ApiError, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { useAllowed } from "../../app/session";
import { useStaging } from "../staging/backlog";

/** The findings of one kind that are listed singly. One more finding sums up the others. */
export const listedPerKind = 3;

const standbyWait: Schema<"Unhealthy">["database"] = "waiting for a synchronous standby";

async function databaseState(): Promise<"up" | "down" | "no standby"> {
  try {
    await api.get("/health");
    return "up";
  } catch (error) {
    if (error instanceof ApiError && error.status === 503) return error.body.includes(standbyWait) ? "no standby" : "down";
    throw error;
  }
}

async function firstHalted({ name: group, queue }: Schema<"GroupSummary">) {
  const { partitions } = await api.get("/api/v1/consumer-groups/{group}/queues/{queue}/stuck", {
    path: { group, queue },
    query: { state: "halted", limit: 1 },
  });
  return partitions.map(({ partition, lastError }) => ({ group, queue, partition, lastError }));
}

export function useChecks() {
  const readsSpool = useAllowed("installation");
  const readsModes = useAllowed("installation-admin");
  const checks = {
    totals: useQuery(() => api.get("/api/v1/resources/overview"), [], 5),
    groups: useQuery(() => api.get("/api/v1/resources/consumer-groups", { query: { sort: "worst", limit: 100 } }), [], 5),
    database: useQuery(databaseState, [], 10),
    spool: useQuery(async () => (readsSpool ? api.get("/api/v1/status/buffers") : null), [readsSpool], 15),
    maintenance: useQuery(async () => (readsModes ? api.get("/api/v1/system/maintenance") : null), [readsModes], 15),
    deadLetters: useQuery(
      () => api.get("/api/v1/resources/queues", { query: { sort: "deadLetters", limit: listedPerKind } }),
      [],
      15,
    ),
    staging: useStaging(),
    timers: useQuery(() => api.get("/api/v1/resources/timers", { query: { limit: 1000 } }), [], 60),
    schedules: useQuery(() => api.get("/api/v1/schedules", { query: { limit: 1000 } }), [], 60),
    retention: useQuery(() => api.get("/api/v1/resources/retention", { query: { limit: listedPerKind } }), [], 60),
  };

  // These only add the partition's name to a finding, so the verdict does not wait for them.
  const halted = checks.groups.data?.groups.filter(({ state }) => state === "halted").slice(0, listedPerKind) ?? [];
  const halts = useQuery(
    async () => (await Promise.all(halted.map(firstHalted))).flat(),
    halted.map(({ name, queue, partitionsHalted }) => [name, queue, partitionsHalted]),
    30,
  );
  return { checks, halts: halts.data ?? [] };
}

export type Checks = ReturnType<typeof useChecks>;
