import { api, tenantSuspended } from "../api/client";
import { Notice } from "../ui/Page";
import { Verdict } from "../views/overview/Verdict";
import { defaultTenant } from "../views/tenants/tenant";
import { reloadAll, tickSeconds } from "./clock";
import { useQuery } from "./query";
import { href } from "./router";
import { allows, type Identity } from "./session";

/** Any route of a tenant shows whether it is served again. */
async function detectResumption(): Promise<void> {
  await api.get("/api/v1/resources/namespaces");
  tenantSuspended.set(false);
  reloadAll();
}

/** Takes the place of a tenant's views while the tenant is suspended. */
export function Suspended({ identity }: { identity: Identity }) {
  useQuery(detectResumption, [], tickSeconds);
  const operator = allows(identity, "installation-admin") && identity.tenant === defaultTenant;
  return (
    <div class="stack">
      <h1>{operator ? "The default tenant" : "Your tenant"} is suspended</h1>
      <Notice tone="info">
        {operator ? (
          <>
            That is normal if it lives in another cell. Other tenants are not affected, and <a href={href("tenants")}>Tenants</a>{" "}
            and <a href={href("system")}>System</a> work as usual.
          </>
        ) : (
          "An operator has suspended it, or is moving it to another cell. This view returns when the tenant is resumed."
        )}
      </Notice>
      {operator && <Verdict allWell="The checks of the installation found no problem." />}
    </div>
  );
}
