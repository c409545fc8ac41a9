// One clock refreshes the whole page, so that an open tab makes a bounded number of calls.

import { Store } from "./store";

export const tickSeconds = 5;

/** Whether the user has live updates switched on. */
export const liveUpdates = new Store(true);

/** Counts the ticks. There are none while the tab is hidden or updates are off. */
export const ticks = new Store(0);

/** Counts the requests to load everything again, from the user or after a change. */
export const reloads = new Store(0);

export function reloadAll(): void {
  reloads.set(reloads.value + 1);
}

function tick(): void {
  if (liveUpdates.value && !document.hidden) ticks.set(ticks.value + 1);
}

setInterval(tick, tickSeconds * 1000);
document.addEventListener("visibilitychange", tick);
