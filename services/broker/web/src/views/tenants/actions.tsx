import { api } from "../../api/client";
import { Action } from "../../ui/Action";
import { bytes, counted } from "../../ui/format";
import { defaultTenant, readTenant, type Tenant } from "./tenant";

/** Offers the changes that the broker accepts in the tenant's state. */
export function TenantActions({ tenant }: { tenant: Tenant }) {
  const { id, state, cause } = tenant;
  if (cause === "split" || state === "erasing") return null;
  return (
    <div class="row">
      {(state === "active" || state === "suspending") && <Suspend id={id} />}
      {state !== "active" && <Resume tenant={tenant} />}
      {state === "suspended" && <Delete id={id} />}
    </div>
  );
}

function Suspend({ id }: { id: string }) {
  return (
    <Action
      label="Suspend"
      small
      title="Suspend a tenant"
      access="installation-admin"
      describe={async () => {
        const { queues, applicationRoles } = await readTenant(id);
        return (
          <>
            <p>
              This rejects all requests of tenant {id}, and stops its timers and schedules, until you resume it. It keeps its{" "}
              <strong>{counted(queues, "queue")}</strong> and all other stored data.
            </p>
            {applicationRoles.length > 0 && <p>queen.send and queen.ack fail for these roles: {applicationRoles.join(", ")}.</p>}
            {id === defaultTenant && <p>This is the default tenant. Operators can still use the views Tenants and System.</p>}
          </>
        );
      }}
      run={async () => {
        await api.post("/api/v1/system/tenants/{tenant}/suspend", { path: { tenant: id } });
        return "The tenant is suspended. Nothing more commits for it.";
      }}
    />
  );
}

function Resume({ tenant: { id, state, cause } }: { tenant: Tenant }) {
  const force = cause === "otherCell";
  return (
    <Action
      label="Resume"
      small
      title="Resume a tenant"
      access="installation-admin"
      fields={
        force && (
          <label class="check">
            <input type="checkbox" name="force" />
            Resume it here although it lives in another cell
          </label>
        )
      }
      describe={(values) => {
        if (force && !values.force) {
          throw new Error(
            "This cell lacks what the tenant has done since the split. Messages and timers could be delivered by both cells.",
          );
        }
        return (
          <p>
            This serves tenant {id} again. {state === "erased" ? "It starts without data." : "Its timers that are due fire now."}
          </p>
        );
      }}
      run={async () => {
        await api.post("/api/v1/system/tenants/{tenant}/resume", { path: { tenant: id }, query: { force } });
        return "The tenant is active.";
      }}
    />
  );
}

function Delete({ id }: { id: string }) {
  return (
    <Action
      label="Delete"
      small
      title="Erase a tenant"
      access="installation-admin"
      destructive
      describe={async () => {
        const tenant = await readTenant(id);
        return (
          <>
            <p>
              This erases all data of tenant {id} in this cell for good ({bytes(tenant.bytes)}), including{" "}
              <strong>
                {counted(tenant.queues, "queue")} with {counted(tenant.pendingMessages, "pending message")}
              </strong>
              , {counted(tenant.deadLetters, "dead letter")}, {counted(tenant.keys, "key")} and {counted(tenant.timers, "timer")}.
              The tenant stays suspended.
            </p>
            <p>
              {tenant.cause === "otherCell"
                ? "Its data in the other cell stays."
                : "It was not moved to another cell, so this may be the only copy."}
            </p>
          </>
        );
      }}
      run={async () => {
        const { state } = await api.delete("/api/v1/system/tenants/{tenant}", { path: { tenant: id } });
        return state === "erased" ? "The tenant is erased." : "The erasure has begun, and continues in the background.";
      }}
    />
  );
}
