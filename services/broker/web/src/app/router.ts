// The address of a view lies in the URL's fragment, so that it works under any path prefix and needs no
// route on the broker. Names are query parameters of the fragment, so any name is safe.

import { Store, useStore } from "./store";

/** Parameters that are undefined or empty are left out of an address. */
export type Params = Record<string, string | number | boolean | null | undefined>;

export interface Route {
  view: string;
  params: Record<string, string | undefined>;
}

function read(): Route {
  const [, view = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

const route = new Store(read());

let guard: ((to: Route) => boolean) | undefined;

addEventListener("hashchange", () => {
  const to = read();
  if (!guard || guard(to)) route.set(to);
});

/** Keeps the current view on the screen when the address changes to one that `allows` rejects. Returns a function that ends this. */
export function guardRoute(allows: (to: Route) => boolean): () => void {
  guard = allows;
  return () => {
    if (guard === allows) guard = undefined;
  };
}

/** Opens an address even if the current view is guarded. */
export function leave(address: string): void {
  guard = undefined;
  go(address);
  route.set(read());
}

export function useRoute(): Route {
  return useStore(route);
}

export function href(view: string, params: Params = {}): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (value !== undefined && value !== null && value !== "") query.set(name, String(value));
  }
  return `#/${view}${query.size > 0 ? "?" + query.toString() : ""}`;
}

/** The address of the current view with some parameters changed. */
export function hrefWith(changes: Params): string {
  return href(route.value.view, { ...route.value.params, ...changes });
}

export function go(address: string): void {
  location.hash = address;
}

/** Opens an address in place of the current view, so that Back skips that view. It does nothing if the user is already leaving. */
export function redirect(address: string): void {
  if (JSON.stringify(read()) === JSON.stringify(route.value)) location.replace(address);
}

/** A partition keeps its unordered messages apart, with offsets of their own. `ordered: false` selects those. */
export interface Log {
  queue: string;
  partition: string;
  ordered?: false;
}

/** The addresses of single objects. */
export const links = {
  queue: (queue: string) => href("queue", { queue }),
  group: (group: string, queue?: string) => href("group", { group, queue }),
  webhook: (queue: string, group: string) => href("webhook", { queue, group }),
  partition: ({ queue, partition, ordered }: Log) => href("partition", { queue, partition, ordered }),
  message: ({ queue, partition, ordered }: Log, offset: number) => href("message", { queue, partition, ordered, offset }),
};
