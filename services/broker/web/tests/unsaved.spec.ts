// Every way of leaving the editor of options while it has unsaved changes.
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";
import { address, signIn } from "./support/page";

const lease = (page: Page) => page.getByLabel("Lease time");
const warning = (page: Page) => page.getByRole("dialog", { name: "Leave without saving?" });
const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const follow = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();

/** Changes the lease time of a new queue from 60 to 77 without saving, and returns the queue's name. */
async function edit(page: Page, { secured = false } = {}): Promise<string> {
  const queue = unique("emails");
  await api.configure(queue, { leaseTime: 60 });
  await page.goto((secured ? stack().secureUrl : "") + address("queue", { queue }));
  if (secured) await signIn(page, token("admin"));
  await follow(page, "Options");
  await lease(page).fill("77");
  return queue;
}

test("links, tabs, the search, the address bar and Back ask first", async ({ page }) => {
  const queue = await edit(page);
  const editor = page.url();
  const ways: Record<string, () => Promise<unknown>> = {
    back: () => page.goBack(),
    tab: () => follow(page, "Activity"),
    navigation: () => follow(page, "Streams"),
    logo: () => follow(page, "Queen"),
    "another queue": () => page.goto(address("queue", { queue: "other", tab: "options" })),
    "search by keyboard": async () => {
      await page.getByRole("main").press("/");
      await page.keyboard.type("ann\n");
    },
  };
  for (const [name, leave] of Object.entries(ways)) {
    for (const stay of [() => press(page, "Keep editing"), () => page.keyboard.press("Escape")]) {
      await leave();
      await expect(warning(page), name).toContainText(`1 change to the options of ${queue}`);
      await stay();
      await expect(warning(page), name).toBeHidden();
      await expect(page, name).toHaveURL(editor);
      await expect(lease(page), name).toHaveValue("77");
    }
  }

  await follow(page, "Streams");
  await expect(warning(page)).toBeVisible();
  await expectAccessible(page);
  await press(page, "Discard and leave");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Streams");
  await page.goBack();
  await expect(lease(page)).toHaveValue("60");
});

test("the browser asks before a reload or closing the tab", async ({ page, allowErrors }) => {
  allowErrors(/dialog: beforeunload/);
  await edit(page);
  for (const leave of [() => page.evaluate(() => location.reload()), () => page.close({ runBeforeUnload: true })]) {
    const [dialog] = await Promise.all([page.waitForEvent("dialog"), leave()]);
    expect(dialog.type()).toBe("beforeunload");
    await expect(lease(page)).toHaveValue("77");
  }
});

test("nothing asks once the change is undone or saved", async ({ page }) => {
  await edit(page);
  await lease(page).fill("60");
  await page.reload();
  await lease(page).fill("77");
  await press(page, "Save changes");
  await page.getByRole("dialog").getByRole("button", { name: "Save changes" }).click();
  await press(page, "Close");
  await follow(page, "Streams");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Streams");
});

test("signing out asks first", async ({ page, allowErrors }) => {
  allowErrors(/status of 401/);
  await edit(page, { secured: true });
  await press(page, "Sign out");
  await press(page, "Keep editing");
  await expect(lease(page)).toHaveValue("77");
  await press(page, "Sign out");
  await press(page, "Discard and leave");
  await signIn(page, token("admin"));
  await expect(lease(page)).toHaveValue("60");
});

test("the changes return after an expired token is replaced", async ({ page, allowErrors }) => {
  allowErrors(/status of 401/);
  await edit(page, { secured: true });
  const authorization = `Bearer ${token("admin", { seconds: -1 })}`;
  await page.route("**/api/**", (route) => route.continue({ headers: { ...route.request().headers(), authorization } }));
  await expect(page.getByRole("alert")).toHaveText(/expired/i);
  await page.unroute("**/api/**");
  await page.reload();
  await signIn(page, token("admin"));
  await expect(lease(page)).toHaveValue("77");
  await expect(page.getByText("1 change not saved")).toBeVisible();
});

test("a refresh keeps the changes, even if it fails or the queue is gone", async ({ page, context, allowErrors }) => {
  allowErrors(/status of 404|ERR_INTERNET_DISCONNECTED/);
  const queue = await edit(page);
  await context.setOffline(true);
  await press(page, "Refresh");
  await expect(page.getByText("Loading failed.")).toBeVisible();
  await expect(lease(page)).toHaveValue("77");

  await context.setOffline(false);
  await api.call("DELETE", `/api/v1/resources/queues/${queue}`);
  await press(page, "Refresh");
  await expect(page.getByText("This queue has been deleted.")).toBeVisible();
  await expect(lease(page)).toHaveValue("77");
});
