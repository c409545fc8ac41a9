// The bearer token. It is kept in sessionStorage, so it ends with the tab.

import { Store } from "../app/store";

// Two installations can share an origin under different prefixes.
const key = `queen.token:${location.pathname}`;

/** The token, and why the last one was dropped. */
export const tokenState = new Store<{ value: string | null; rejection?: string }>({ value: sessionStorage.getItem(key) });

export const token = {
  get: () => tokenState.value.value,
  set(value: string) {
    sessionStorage.setItem(key, value);
    tokenState.set({ value });
  },
  clear(rejection?: string) {
    sessionStorage.removeItem(key);
    tokenState.set({ value: null, rejection });
  },
};
