// Which dead letters a view shows, and which of them an action changes.

import type { Route } from "../../app/router";
import { instant } from "../../ui/format";

export const filterFields = [
  { name: "partition", label: "Partition" },
  { name: "consumerGroup", label: "Group" },
  { name: "errorContains", label: "Error contains" },
  { name: "from", label: "Failed from", placeholder: "e.g. 2h ago" },
  { name: "to", label: "Failed until", placeholder: "e.g. 2026-03-01" },
];

export type Filter = ReturnType<typeof filterOf>;

export function filterOf(params: Route["params"]) {
  const given = (name: string) => params[name] || undefined;
  return {
    partition: given("partition"),
    consumerGroup: given("consumerGroup"),
    errorContains: given("errorContains"),
    cause: given("cause"),
    from: instant(given("from")),
    to: instant(given("to")),
  };
}

export function isFiltered(filter: Filter): boolean {
  return Object.values(filter).some((value) => value !== undefined);
}

export interface Selection {
  queue: string;
  filter: Filter;
  /** The time of the last failure that the view has counted. */
  newest: string;
}

/**
 * The parameters of a redrive or a deletion. They leave out later failures, so that nothing unseen is deleted and a
 * redrive ends even if its messages fail again.
 */
export function parameters({ queue, filter, newest }: Selection) {
  return { queue, ...filter, to: endOfMillisecond(newest) };
}

/** The `to` that includes a failure. The API reports times in milliseconds and compares them in microseconds. */
export function endOfMillisecond(failedAt: string): string {
  return failedAt.replace("Z", "999Z");
}
