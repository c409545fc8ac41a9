// Tells a request which handler has made it. Pushing must work without Node.js, so the module is loaded on demand.

import type * as hooks from "node:async_hooks";
import type { Source } from "./message.js";

let storage: hooks.AsyncLocalStorage<Source> | undefined;

export async function trackHandlers(): Promise<void> {
  // The name is computed, so that a bundler for another runtime does not look for the module.
  const name = ["node", "async_hooks"].join(":");
  const found = (await import(/* webpackIgnore: true */ /* @vite-ignore */ name).catch(() => {})) as
    typeof hooks | void;
  if (found) storage ??= new found.AsyncLocalStorage();
}

export const asHandler = <T>(source: Source, run: () => T): T => (storage ? storage.run(source, run) : run());

/** Returns where the message of the running handler came from. */
export const handling = (): Source | undefined => storage?.getStore();
