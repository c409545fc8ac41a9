import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Schema } from "../api/client";

export type Identity = Schema<"Identity">;

/**
 * What a call needs: the `x-queen-access` of its route, or for a route that covers all tenants,
 * "installation" to read it and "installation-admin" if it is an admin route. The last two are for a route
 * that covers all queues of the tenant.
 */
export type Access =
  "read-only" | "write-only" | "read-write" | "admin" | "installation" | "installation-admin" | "tenant-write" | "tenant-admin";

export function allows(identity: Identity, access: Access): boolean {
  const has = (...roles: Identity["roles"]) => identity.roles.some((role) => role === "admin" || roles.includes(role));
  switch (access) {
    case "read-only":
    case "write-only":
      return has(access, "read-write");
    case "read-write":
    case "admin":
      return has(access);
    case "tenant-write":
      return !identity.queues && has("read-write");
    case "tenant-admin":
      return !identity.queues && has("admin");
    case "installation":
      return identity.readsInstallation;
    case "installation-admin":
      return identity.is_operator;
  }
}

export const IdentityContext = createContext<Identity | undefined>(undefined);

/** Reports whether the user's roles allow a call. The broker checks again; this only hides what would fail. */
export function useAllowed(access: Access): boolean {
  const identity = useContext(IdentityContext);
  return identity !== undefined && allows(identity, access);
}
