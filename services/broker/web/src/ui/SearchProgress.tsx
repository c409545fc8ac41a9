import { ApiError } from "../api/client";
import type { Search } from "../app/search";
import { count, counted } from "./format";
import { Notice, type Tone } from "./Page";

const states: Record<Search<unknown>["state"], { text: string; tone: Tone; button?: string }> = {
  running: { text: "Searching…", tone: "info", button: "Stop" },
  stopped: { text: "Stopped before the end.", tone: "warn", button: "Continue" },
  paused: { text: "There may be more.", tone: "info", button: "Find more" },
  failed: { text: "The search failed.", tone: "bad", button: "Try again" },
  complete: { text: "The search is complete.", tone: "neutral" },
};

/** Says how far a search has come, and stops or continues it. `noun` is what it searches, such as "message". */
export function SearchProgress({ search, noun }: { search: Search<unknown>; noun: string }) {
  const { state, rows, calls, searched, unreadable, progress, error } = search;
  if (error instanceof ApiError && error.status === 400) return <Notice tone="bad">{error.message}</Notice>;
  const { text, tone, button } = states[state];
  const matches = rows.length === 0 ? "No match" : rows.length === 1 ? "1 match" : `${count(rows.length)} matches`;
  return (
    <div class={`notice search-progress ${tone}`} role="group" aria-label="Search progress">
      <p>
        {calls > 0 && <strong>{searched > 0 ? `${matches} in ${counted(searched, noun)}` : matches}. </strong>}
        {/* The counts change with every call, so a screen reader announces only the state. */}
        <span role="status">
          {text} {error?.message}
        </span>
        {unreadable > 0 && ` ${counted(unreadable, noun)} could not be read.`}
      </p>
      {button && (
        <div class="row">
          {progress != null && <Bar percent={Math.min(Math.floor(progress * 100), 99)} />}
          {progress == null && state === "running" && <progress aria-label="Searched" />}
          <button type="button" class="small" onClick={state === "running" ? search.stop : search.resume}>
            {button}
          </button>
        </div>
      )}
    </div>
  );
}

function Bar({ percent }: { percent: number }) {
  return (
    <>
      <progress aria-label="Searched" max={100} value={percent} />
      <span class="small">{percent} %</span>
    </>
  );
}
