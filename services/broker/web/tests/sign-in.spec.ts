import { randomUUID } from "node:crypto";
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";
import { signIn } from "./support/page";
import { startBroker } from "./support/stack";

const signInTitle = (page: Page) => page.getByRole("heading", { name: "Sign in to Queen" });
const navigation = (page: Page) => page.getByRole("navigation", { name: "Views" });

test.beforeEach(({ allowErrors }) => allowErrors(/status of 401/));

test("a token lasts for the tab and is stored nowhere else", async ({ page, context }) => {
  const value = token("read-only");
  await page.goto(`${stack().secureUrl}/#/queues`);
  await expect(signInTitle(page)).toBeVisible();
  await expectAccessible(page);
  await signIn(page, value);
  await expect(page.getByText("ada (read-only)")).toBeVisible();
  await expect(navigation(page).getByRole("link", { name: "Queues", exact: true })).toHaveAttribute("aria-current", "page");

  await page.reload();
  await expect(navigation(page)).toBeVisible();
  expect(page.url() + JSON.stringify(await context.storageState())).not.toContain(value);
  const other = await context.newPage();
  await other.goto(stack().secureUrl);
  await expect(signInTitle(other)).toBeVisible();

  await page.getByRole("button", { name: "Sign out" }).click();
  await page.reload();
  await expect(signInTitle(page)).toBeVisible();
});

test("a token for some queues opens every view and sees no other queue", async ({ page }) => {
  const [mine, other] = [unique("mine"), unique("other")];
  for (const queue of [mine, other]) await api.deadLetter(queue, "ann", "billing", "card declined");
  await api.refreshStats();
  const forbidden: string[] = [];
  page.on("response", (response) => response.status() === 403 && forbidden.push(response.url()));
  await page.goto(`${stack().secureUrl}/#/queues`);
  await signIn(page, token("admin", { queues: [mine] }));
  await expect(page.getByText("some queues only")).toBeVisible();
  await expect(page.getByRole("link", { name: mine })).toBeVisible();
  for (const link of await navigation(page).getByRole("link").all()) {
    await link.click();
    await expect(link).toHaveAttribute("aria-current", "page");
    await expect(page.getByText("Loading")).toHaveCount(0);
    await expect(page.getByText(other)).toHaveCount(0);
  }
  await page.goto(`${stack().secureUrl}/#/`);
  await expect(page.getByRole("heading", { name: "Wait until delivery" })).toBeVisible();
  expect(forbidden).toEqual([]);
});

test("a read-only token sees the data and no action that changes it", async ({ page, context }) => {
  const queue = unique("orders");
  await api.deadLetter(queue, "ann", "billing", "card declined");
  await api.push(queue, "ann", [{ n: 2 }]);
  await api.halt(queue, "ann", "billing", "ledger is closed");
  await api.refreshStats();
  const changing = /^(create|delete|erase|pause|purge|push|redrive|replay|resume|retry|save|seek|skip)/i;

  const admin = await context.newPage();
  for (const [tab, role] of [
    [admin, "admin"],
    [page, "read-only"],
  ] as const) {
    await tab.goto(stack().secureUrl);
    await signIn(tab, token(role));
    await expect(navigation(tab)).toBeVisible();
  }
  for (const [view, shown] of [
    [`queue?queue=${queue}`, "billing"],
    [`group?group=billing&queue=${queue}`, "ledger is closed"],
    [`partition?queue=${queue}&partition=ann`, "ledger is closed"],
    [`dead-letters?queue=${queue}`, "card declined"],
  ] as const) {
    for (const tab of [admin, page]) {
      await tab.goto(`${stack().secureUrl}/#/${view}`);
      await expect(tab.getByRole("main")).toContainText(shown);
      await expect(tab.locator("[aria-busy=true]")).toHaveCount(0);
    }
    await expect(admin.getByRole("main").getByRole("button", { name: changing }).first(), view).toBeVisible();
    await expect(page.getByRole("main").getByRole("button", { name: changing }), view).toHaveCount(0);
  }
});

test("a token that does not work says why", async ({ page }) => {
  await page.goto(stack().secureUrl);
  for (const [value, reason] of [
    [`${token("admin")}x`, /invalid/i],
    [token("admin", { seconds: -60 }), /expired/i],
    ["<b>tøken</b>", /not a token/],
    [token("write-only"), /needs the role read-only/],
  ] as const) {
    await signIn(page, value);
    await expect(page.getByRole("alert")).toHaveText(reason);
    await expect(navigation(page)).toHaveCount(0);
  }
});

test("a token that expires later leads back to the sign-in", async ({ page, context }) => {
  await page.goto(`${stack().secureUrl}/#/queues`);
  await signIn(page, token("read-only"));
  await expect(navigation(page)).toBeVisible();
  // Replacing the header gives the broker's real response without a wait.
  const authorization = `Bearer ${token("read-only", { seconds: -1 })}`;
  await context.route("**/api/**", (route) => route.continue({ headers: { ...route.request().headers(), authorization } }));
  await expect(signInTitle(page)).toBeVisible();
  await expect(page.getByRole("alert")).toHaveText(/expired/i);
});

test("a token that cannot be checked yet is kept and tried again", async ({ page, context, allowErrors }) => {
  allowErrors(/status of (401|503)/);
  await page.goto(stack().secureUrl);
  await expect(signInTitle(page)).toBeVisible();
  const json = { error: "Signing keys unavailable", code: "jwks_unavailable" };
  await context.route("**/auth/me", (route) => route.fulfill({ status: 503, json }));
  await signIn(page, token("read-only"));
  await expect(page.getByRole("alert")).toContainText(json.error);
  await expect(page.getByRole("button", { name: "Sign out" })).toBeVisible();
  await context.unroute("**/auth/me");
  await expect(navigation(page)).toBeVisible();
});

test("a broker that takes the tenant from a header gets the one that the user confirms", async ({ page, allowErrors }) => {
  allowErrors(/status of 400/);
  const [defaultTenant, other] = ["00000000-0000-0000-0000-000000000001", randomUUID()];
  const named = new Set<string | undefined>();
  page.on("request", (request) => request.resourceType() === "fetch" && named.add(request.headers()["x-queen-tenant"]));
  const field = page.getByLabel("Tenant id");
  const enter = async (id: string) => {
    await field.fill(id);
    await page.getByRole("button", { name: "Sign in" }).click();
  };
  const broker = await startBroker(stack().database, { QUEEN_TENANCY_HEADER: "true", QUEEN_KV_TRUSTED_PROXY: "true" });
  try {
    await page.goto(`${broker.url}/#/queues`);
    await expect(field).toHaveValue("");
    await expectAccessible(page);
    await enter("acme");
    await expect(page.getByText("This is not a UUID")).toBeVisible();
    expect([...named]).toEqual([undefined]);
    await enter("00000000-0000-0000-0000-000000000000");
    await expect(page.getByText("invalid x-queen-tenant header")).toBeVisible();

    named.clear();
    await enter(other);
    await expect(page.getByRole("banner")).toContainText(`Tenant ${other}`);
    await page.reload();
    await expect(page.getByRole("main")).toContainText(`curl -H 'x-queen-tenant: ${other}'`);
    expect([...named]).toEqual([other]);

    await page.getByRole("button", { name: "Sign out" }).click();
    await page.reload();
    await enter(defaultTenant);
    await expect(page.getByRole("banner")).toContainText("Default tenant");
    await expect(navigation(page).getByRole("link", { name: "Tenants" })).toBeVisible();
  } finally {
    await page.goto("about:blank"); // a refresh would fail once the broker has stopped
    await broker.stop();
  }
});
