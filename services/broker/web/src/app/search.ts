// The broker searches a bounded amount in each call. This repeats the call until the search ends.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { reloads } from "./clock";
import { useStore } from "./store";

/** A search pauses each time it has found this many more matches, so that a common word cannot fill the browser's memory. */
export const matchesPerRun = 100;

/** The result of one call. */
interface Step<Row> {
  rows: Row[];
  /** Where the next call continues. Absent after the last one. */
  next?: string | null;
  /** The counts are those of this call. `progress` is the part of the whole search that is done, from 0 to 1. */
  search?: { searched: number; unreadable: number; progress?: number | null };
}

interface Results<Row> {
  state: "running" | "stopped" | "paused" | "failed" | "complete";
  rows: Row[];
  calls: number;
  searched: number;
  unreadable: number;
  progress?: number | null;
  next?: string;
  /** The number of matches at which the search pauses. */
  pauseAt: number;
  error?: Error;
}

export interface Search<Row> extends Results<Row> {
  stop: () => void;
  resume: () => void;
}

const initial: Results<never> = { state: "running", rows: [], calls: 0, searched: 0, unreadable: 0, pauseAt: matchesPerRun };

function withStep<Row>(
  last: Results<Row>,
  { rows: found, next, search }: Step<Row>,
  rowKey: (row: Row) => unknown,
): Results<Row> {
  const rows = [...new Map([...last.rows, ...found].map((row) => [rowKey(row), row])).values()];
  return {
    state: !next ? "complete" : rows.length >= last.pauseAt ? "paused" : "running",
    rows,
    calls: last.calls + 1,
    searched: last.searched + (search?.searched ?? 0),
    unreadable: last.unreadable + (search?.unreadable ?? 0),
    progress: search?.progress,
    next: next ?? undefined,
    pauseAt: last.pauseAt,
  };
}

/** Starts a search now, when one of the inputs changes, and after every action. It ends when its view closes. */
export function useSearch<Row>(
  load: (after?: string) => Promise<Step<Row>>,
  rowKey: (row: Row) => unknown,
  inputs: unknown[],
): Search<Row> {
  const key = JSON.stringify([inputs, useStore(reloads)]);
  const [stored, store] = useState<{ key: string; results: Results<Row> }>();
  const results: Results<Row> = stored?.key === key ? stored.results : initial;
  const latest = useRef({ load, rowKey });
  latest.current = { load, rowKey };

  // Each result starts the next call. An ordinary effect ends a frame late, so a response could undo a stop.
  useLayoutEffect(() => {
    if (results.state !== "running") return;
    let active = true;
    const finish = (next: Results<Row>) => active && store({ key, results: next });
    latest.current.load(results.next).then(
      (step) => finish(withStep(results, step, latest.current.rowKey)),
      (cause: unknown) =>
        finish({ ...results, state: "failed", error: cause instanceof Error ? cause : new Error(String(cause)) }),
    );
    return () => void (active = false);
  }, [key, results]);

  const change = (changes: Partial<Results<Row>>) => store({ key, results: { ...results, ...changes } });
  return {
    ...results,
    stop: () => change({ state: "stopped" }),
    resume: () => change({ state: "running", error: undefined, pauseAt: results.rows.length + matchesPerRun }),
  };
}
