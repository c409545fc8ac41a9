import type { ComponentChildren } from "preact";
import { ApiError, SuspendedError } from "../api/client";
import { reloadAll } from "../app/clock";
import type { Query } from "../app/query";
import { localTime } from "./format";
import { Notice } from "./Page";

/** Shows the data of a query. A failure appears above the last good data, with the time of that data. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  const { data, at, error, outdated } = query;
  return (
    <div class={outdated && data !== undefined ? "stack outdated" : "stack"} aria-busy={outdated && !error}>
      {error instanceof SuspendedError && <Notice tone="info">This cannot be loaded while your tenant is suspended.</Notice>}
      {error && !(error instanceof SuspendedError) && (
        <Notice tone="bad">
          <strong>Loading failed.</strong> {error.message} {at && `Showing the data of ${localTime(at)}. `}
          {!(error instanceof ApiError && error.status === 400) && (
            <button type="button" onClick={reloadAll}>
              Try again
            </button>
          )}
        </Notice>
      )}
      {data !== undefined ? children(data) : !error && <p class="muted loading">Loading…</p>}
    </div>
  );
}
