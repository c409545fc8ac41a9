// The bearer token, and the tenant that the user has named. Both are kept in sessionStorage, so they end with the tab.

import { Store } from "../app/store";

// Two installations can share an origin under different prefixes.
const key = `queen.token:${location.pathname}`;
const tenantKey = `queen.tenant:${location.pathname}`;

/** The token, the tenant, and why the last token was dropped. */
export const tokenState = new Store<{ value: string | null; tenant: string | null; rejection?: string }>({
  value: sessionStorage.getItem(key),
  tenant: sessionStorage.getItem(tenantKey),
});

/** Any change of the token forgets the tenant, because the next token may name another one itself. */
export const token = {
  get: () => tokenState.value.value,
  set(value: string) {
    sessionStorage.setItem(key, value);
    sessionStorage.removeItem(tenantKey);
    tokenState.set({ value, tenant: null });
  },
  clear(rejection?: string) {
    sessionStorage.removeItem(key);
    sessionStorage.removeItem(tenantKey);
    tokenState.set({ value: null, tenant: null, rejection });
  },
};

/** The tenant for the header x-queen-tenant. It is null unless the broker has asked for one. */
export const namedTenant = {
  get: () => tokenState.value.tenant,
  set(tenant: string) {
    sessionStorage.setItem(tenantKey, tenant);
    tokenState.set({ value: token.get(), tenant });
  },
};

/** Reports whether signing out has anything to forget. */
export const signedIn = () => token.get() !== null || namedTenant.get() !== null;
