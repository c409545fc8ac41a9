// The messages from delayed pushes, queen.send and schedules that no sweeper has moved into their queues yet.

import { api } from "../../api/client";
import { useQuery } from "../../app/query";

/** A sweeper moves a message within about a second, so one that has waited this long is held up. */
const overdueMs = 60_000;

export const advice =
  "Check that a sweeper is running, and read its log. It needs the database, and the encryption key of any queue that encrypts.";

export function useStaging() {
  return useQuery(() => api.get("/api/v1/staging"), [], 15);
}

export function isOverdue({ oldestAgeMs }: { oldestAgeMs: number }): boolean {
  return oldestAgeMs > overdueMs;
}
