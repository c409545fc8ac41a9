import { api, type Result } from "../../api/client";
import type { Tone } from "../../ui/Page";

export type Tenant = Result<"get", "/api/v1/system/tenants/{tenant}">;

export const defaultTenant = "00000000-0000-0000-0000-000000000001";

export const states: Record<Tenant["state"], { label: string; tone: Tone }> = {
  active: { label: "Active", tone: "good" },
  suspending: { label: "Suspending", tone: "warn" },
  suspended: { label: "Suspended", tone: "info" },
  erasing: { label: "Erasing", tone: "warn" },
  erased: { label: "Erased", tone: "neutral" },
};

export const causes = { operator: "By an operator", split: "Split under way", otherCell: "In another cell" };

export function readTenant(tenant: string): Promise<Tenant> {
  return api.get("/api/v1/system/tenants/{tenant}", { path: { tenant } });
}
