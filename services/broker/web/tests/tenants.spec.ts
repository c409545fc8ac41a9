import { randomUUID } from "node:crypto";
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";
import { act, address, row, signIn } from "./support/page";

const defaultTenant = "00000000-0000-0000-0000-000000000001";

function suspend(tenants: string[], cause: string) {
  api.sql("SELECT queen.tenants_suspend_v1(:'ids', :'cause'); SELECT queen.tenants_await_writers_v1(:'ids', 30000);", {
    ids: `{${tenants.join()}}`,
    cause,
  });
}

function resumeAll() {
  api.sql("SELECT queen.tenants_resume_v1(ARRAY(SELECT tenant_id FROM queen.suspended_tenants));");
}

test.afterEach(resumeAll);

test("an operator suspends, resumes and erases a tenant", async ({ page }) => {
  const tenant = randomUUID();
  api.sql("INSERT INTO queen.queues (tenant_id, name) VALUES (:'tenant', 'orders');", { tenant });
  await page.goto(address("tenants"));
  const line = row(page, "Tenants", tenant);
  await expect(line.getByRole("button")).toHaveText(["Suspend"]);
  await act(page, line, "Suspend", "1 queue", "The tenant is suspended");
  await expect(line).toContainText("By an operator");
  await expectAccessible(page);
  await act(page, line, "Resume", tenant, "The tenant is active");
  await act(page, line, "Suspend", tenant, "The tenant is suspended");
  await act(page, line, "Delete", "may be the only copy", "eras");
  await expect(line).toContainText("Erased");
  await expect(line).toContainText("0 queues");
});

test("the list has pages and filters, and guards the tenants of a split", async ({ page, allowErrors }) => {
  const moved = randomUUID();
  suspend([moved], "otherCell");
  suspend(
    Array.from({ length: 50 }, () => randomUUID()),
    "split",
  );
  await page.goto(address("tenants", { state: "suspended" }));
  await expect(page.locator("tbody tr")).toHaveCount(50);
  await expect(row(page, "Tenants", "Split under way").getByRole("button")).toHaveCount(0);
  await page.getByRole("link", { name: "Next page" }).click();
  await expect(page.locator("tbody tr")).toHaveCount(1);

  await page.goto(address("tenants", { tenant: moved.toUpperCase() }));
  await row(page, "Tenants", moved).getByRole("button", { name: "Resume" }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("delivered by both cells");
  await expect(dialog.getByRole("button", { name: "Resume" })).toBeDisabled();
  await dialog.getByRole("checkbox").check();
  await dialog.getByRole("button", { name: "Resume" }).click();
  await expect(dialog).toContainText("The tenant is active");

  allowErrors(/status of 400/);
  await page.goto(address("tenants", { tenant: "acme" }));
  await expect(page.getByRole("alert")).toContainText("UUID");
});

test("a user of a suspended tenant sees one notice, and then the view with its input", async ({ page, allowErrors }) => {
  allowErrors(/status of (401|503)/);
  const queue = unique("orders");
  await api.configure(queue);
  await page.goto(stack().secureUrl + address("queue", { queue, tab: "options" }));
  await signIn(page, token("read-write"));
  const main = page.getByRole("main");
  const input = main.getByLabel("Lease time");
  await input.fill("77");
  await expect(page.getByRole("link", { name: "Tenants" })).toHaveCount(0);

  suspend([defaultTenant], "operator");
  // The broker learns of it within a second.
  await expect(async () => {
    await page.getByRole("button", { name: "Refresh" }).click();
    await expect(main.getByRole("heading")).toHaveText(["Your tenant is suspended"], { timeout: 1000 });
  }).toPass();
  await expect(main.getByRole("status")).toHaveCount(1);
  await expect(main.getByRole("alert")).toHaveCount(0);
  await expectAccessible(page);
  await page.getByRole("link", { name: "Streams" }).click();
  await page.getByRole("button", { name: "Keep editing" }).click();

  resumeAll();
  await expect(input).toBeVisible();
  await expect(input).toHaveValue("77");
});

test("an operator uses a cell in which the default tenant is suspended", async ({ page, allowErrors }) => {
  allowErrors(/status of (401|503)/);
  suspend([defaultTenant], "otherCell");
  await page.goto(stack().secureUrl);
  await signIn(page, token("admin"));
  const main = page.getByRole("main");
  await expect(main.getByRole("heading", { level: 1 })).toHaveText("The default tenant is suspended");
  await expect(main.getByRole("region", { name: "Verdict" })).toContainText("lives in another cell");
  await main.getByRole("link", { name: "System" }).click();
  await expect(main).toContainText("cannot be loaded while your tenant is suspended");
  await expect(main).not.toContainText("Loading");
  await page.getByRole("link", { name: "Tenants" }).click();
  await expect(row(page, "Tenants", defaultTenant)).toContainText("In another cell");
});
