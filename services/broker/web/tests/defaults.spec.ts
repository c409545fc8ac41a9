// The defaults of new queues. They would change the queues of other tests, so each test has a tenant of its own.
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { Page } from "@playwright/test";
import { test as base, expect, expectAccessible, stack, token } from "./support";
import { act, address, signIn } from "./support/page";
import { startBroker } from "./support/stack";

const test = base.extend<object, { tenantBroker: string }>({
  tenantBroker: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from this pattern
    async ({}, use) => {
      const broker = await startBroker(stack().database, { QUEEN_TENANCY_HEADER: "true", QUEEN_KV_TRUSTED_PROXY: "true" });
      await use(broker.url);
      await broker.stop();
    },
    { scope: "worker" },
  ],
  baseURL: ({ tenantBroker }, use) => use(tenantBroker),
  // eslint-disable-next-line no-empty-pattern -- as above
  extraHTTPHeaders: ({}, use) => use({ "x-queen-tenant": randomUUID() }),
});

async function call(page: Page, method: string, path: string, data?: object) {
  const response = await page.request.fetch(`/api/v1/${path}`, { method, data, failOnStatusCode: true });
  return (await response.json()) as { options: Record<string, unknown> };
}

// The overview of a broker without tenancy counts the queues of all tenants.
test.afterEach(async ({ request }) => {
  for (const queue of ["old", "new", "jobs"])
    await request.delete(`/api/v1/resources/queues/${queue}`, { failOnStatusCode: true });
});

const push = (page: Page, queue: string) => call(page, "POST", "push", { items: [{ queue, payload: 1 }] });
const optionsOf = async (page: Page, queue: string) => (await call(page, "GET", `resources/queues/${queue}`)).options;
const stored = async (page: Page) => (await call(page, "GET", "queue-defaults")).options;
const option = (page: Page, key: string) => page.locator(".option").filter({ has: page.getByText(key, { exact: true }) });

function recommendedInManual(): Record<string, unknown> {
  const manual = readFileSync(resolve(import.meta.dirname, "../../../../docs/reference/options.md"), "utf8");
  const body = /queue-defaults -d '([^']+)'/.exec(manual)?.[1] ?? "";
  return (JSON.parse(body) as { options: Record<string, unknown> }).options;
}

test("a tip names a queue without a retry delay, and new and existing queues get the manual's recommended set", async ({
  page,
}) => {
  const main = page.getByRole("main");
  await call(page, "POST", "configure", { queue: "old", options: { retryLimit: 3, retryDelay: 0 } });
  await push(page, "old");
  await page.goto("/");
  const verdict = page.getByRole("region", { name: "Verdict" });
  await expect(verdict.getByRole("listitem")).toContainText([/^Tip.*"old".*“Retry delay” to/]);
  await expect(verdict.getByRole("heading")).toHaveText("All is well");
  await expect(verdict).not.toContainText("queenctl");

  await page.goto(address("defaults"));
  await expect(main).toContainText("No defaults are set");
  await act(page, main, "Use the recommended set", /no limit → 5.*older than 7 d are deleted once/, "The defaults were saved.");
  await expect(page.getByRole("region", { name: "Your defaults" })).toContainText("These include the recommended set");
  await expectAccessible(page);
  expect(await stored(page)).toEqual(recommendedInManual());
  await push(page, "new");
  expect(await optionsOf(page, "new")).toMatchObject(recommendedInManual());

  await page.goto(address("queue", { queue: "old", tab: "options" }));
  await expect(page.getByLabel("Retry limit")).toHaveValue("3");
  await expect(option(page, "retryLimit")).toContainText("Default: 10");
  await expect(option(page, "retryDelay")).toContainText("Default: 2 s");
  await page.getByLabel("Retry delay", { exact: true }).fill("2000");
  await page.getByRole("button", { name: "Fill in the defaults" }).click();
  await act(page, main, "Save changes", "This deletes messages.", "The options were saved.");
  expect(await optionsOf(page, "old")).toMatchObject(recommendedInManual());
  await expect(main).not.toContainText("differs from");

  await page.goto(address("queues"));
  await page.getByRole("button", { name: "Create queue" }).click();
  await expect(page.getByRole("dialog")).toContainText("Messages older than 7 d are deleted once every group has consumed them.");
  await page.goto("/");
  await expect(verdict.getByRole("heading")).toHaveText("All is well");
  await expect(verdict.getByRole("listitem")).toHaveCount(0);
});

test("the form changes single defaults, keeps the others, and removes them all", async ({ page }) => {
  const main = page.getByRole("main");
  await call(page, "PUT", "queue-defaults", { options: { retryLimit: 7, retryDelay: 500, maxSize: 5 } });
  await page.goto(address("defaults"));
  await expect(option(page, "retryLimit")).toContainText("Built in: 10");
  await page.getByLabel("Lease time").fill("0");
  await expect(main).toContainText("Enter a whole number from 1 to");
  await page.getByLabel("Lease time").fill("300");
  await page.getByLabel("Retry delay", { exact: true }).fill("0");
  await page.getByLabel("Limit of pending messages").fill("9");
  await page.getByRole("link", { name: "Streams" }).click();
  await expect(page.getByRole("dialog")).toContainText("3 changes to the defaults for new queues");
  await page.getByRole("button", { name: "Keep editing" }).click();

  await call(page, "PUT", "queue-defaults", { options: { ...(await stored(page)), task: "meanwhile" } });
  await act(page, main, "Save changes", "not set → 5 min", "The defaults were saved.");
  expect(await stored(page)).toEqual({ leaseTime: 300, retryLimit: 7, retryDelay: 0, maxSize: 9, task: "meanwhile" });

  await act(page, main, "Remove defaults", "Existing queues do not change", "New queues get the built-in ones.");
  await expect(main).toContainText("No defaults are set");
  await expect(page.getByLabel("Retry limit")).toHaveValue("10");
  expect(await stored(page)).toEqual({});
});

test("a read-only user sees the defaults and cannot change them", async ({ page, allowErrors }) => {
  allowErrors(/status of 401/);
  await page.context().setExtraHTTPHeaders({}); // that broker has no tenants
  await page.goto(stack().secureUrl + address("defaults"));
  await signIn(page, token("read-only"));
  await expect(page.getByLabel("Retry limit")).not.toBeEditable();
  await expect(page.getByRole("main").getByRole("button")).toHaveCount(0);
});

test("the weights of shares are checked and saved as an object", async ({ page }) => {
  await call(page, "POST", "configure", { queue: "jobs" });
  await page.goto(address("queue", { queue: "jobs", tab: "options" }));
  const weights = page.getByLabel("Weights of shares");
  await weights.fill("vip=10");
  await expect(page.getByRole("status")).toContainText("Correct this first: Weights of shares");
  await weights.fill('{"vip": 10, "bulk": 2}');
  await expect(page.getByText("no effect without a separator")).toBeVisible();
  await page.getByLabel("Fair shares by prefix").fill("/");
  await page.getByRole("button", { name: /^(Review|Save)/ }).click();
  await page.getByRole("dialog").getByRole("button", { name: /^Save/ }).click();
  await expect(page.getByRole("dialog").getByRole("button", { name: "Close" })).toBeVisible();
  expect((await call(page, "GET", "resources/queues/jobs")).options).toMatchObject({
    fairnessSeparator: "/",
    fairnessWeights: { vip: 10, bulk: 2 },
  });
});
