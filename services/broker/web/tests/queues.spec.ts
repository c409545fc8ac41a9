import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, test, unique } from "./support";
import { address, row } from "./support/page";

interface Detail {
  options: Record<string, unknown>;
  totals: { total: number };
}

const detail = (queue: string) => api.get<Detail>(`/api/v1/resources/queues/${encodeURIComponent(queue)}`);

async function open(page: Page, action: string) {
  await page.getByRole("button", { name: action }).click();
  const dialog = page.getByRole("dialog");
  return {
    dialog,
    confirm: () => dialog.getByRole("button", { name: action }).click(),
    close: () => dialog.getByRole("button", { name: /^(Close|Cancel)$/ }).click(),
  };
}

test("a change of retention says what is at stake, deletes it, and appears in the retention view", async ({ page }) => {
  const queue = unique("<i>events");
  await api.configure(queue, { retryLimit: 7 });
  await api.push(queue, "device-1", [1, 2, 3]);
  const pushedAt = Date.now();

  await page.goto(address("retention", { queue }));
  await page.getByRole("link", { name: `Change the rules of ${queue}` }).click();
  await page.getByLabel("Maximum age", { exact: true }).fill("1");
  await expect(page.getByText("This has no effect until you switch retention on.")).toBeVisible();
  await page.getByRole("checkbox", { name: "Retention" }).check();
  await expectAccessible(page);
  await expect.poll(() => Date.now() - pushedAt, "the age of the messages").toBeGreaterThan(1000);

  const { dialog, confirm } = await open(page, "Save changes");
  await expect(dialog).toContainText("off → 1 s");
  await expect(dialog).toContainText("The queue stores 3 messages (3 pending), and 3 would be deleted at once.");
  await expectAccessible(page);
  await confirm();
  await expect.poll(async () => (await detail(queue)).totals.total).toBe(0);
  expect((await detail(queue)).options.retryLimit).toBe(7);

  await dialog.getByRole("link", { name: "See what retention deletes" }).click();
  await expect(page.getByRole("definition")).toContainText([/^3$/, "messages", /^3$/, "too old", /^0$/, "every group", /^0$/]);
  await expect(page.getByRole("table", { name: "Rules" }).getByRole("cell")).toContainText([queue, "1 s", "off", "off"]);
});

test("the retention view names the group that holds messages back", async ({ page }) => {
  const queue = unique("views");
  await api.push(queue, "page-1", [1, 2, 3]);
  await api.ack((await api.pop(queue, "page-1", "<u>export"))[0]);
  await api.configure(queue, { retentionEnabled: true, completedRetentionSeconds: 1 });
  const held = () => api.get<{ queues: { keptFor: unknown[] }[] }>(`/api/v1/resources/retention?queue=${queue}`);
  await expect.poll(async () => (await held()).queues[0]?.keptFor.length).toBe(1);

  await page.goto(address("retention", { queue }));
  const table = page.getByRole("table", { name: "Held back" });
  await expect(table.getByRole("cell")).toContainText(["<u>export", queue, "page-1", /^2$/]);
  await expectAccessible(page);
});

test("the editor keeps what is typed, sends only that, and shows warnings", async ({ page }) => {
  const queue = unique("emails");
  await api.configure(queue);
  await page.goto(address("queue", { queue, tab: "options" }));
  const delay = page.getByLabel("Retry delay", { exact: true });
  await delay.fill("-5");
  await expect(page.getByText("Enter a whole number from 0 to 2,147,483,647.")).toBeVisible();
  await expect(page.getByRole("button", { name: "Save changes" })).toBeHidden();
  await delay.fill("1000");
  await page.getByLabel("Maximum age once consumed").fill("60");

  await api.configure(queue, { leaseTime: 45 });
  await page.getByRole("button", { name: "Refresh" }).click();
  await expect(page.getByLabel("Lease time")).toHaveValue("45");
  await expect(delay).toHaveValue("1000");

  const { dialog, confirm } = await open(page, "Save changes");
  const sent = page.waitForRequest(/configure/);
  await confirm();
  const options = { retryDelay: 1000, completedRetentionSeconds: 60 };
  expect((await sent).postDataJSON()).toEqual({ queue, mode: "merge", options });
  await expect(dialog).toContainText(/completedRetentionSeconds: .*retentionEnabled/i);
  expect((await detail(queue)).options).toMatchObject({ ...options, leaseTime: 45 });
});

test("only its own action ends the encryption of a queue", async ({ page }) => {
  const queue = unique("patients");
  await api.configure(queue);
  api.sql("UPDATE queen.queues SET encryption_enabled = TRUE WHERE name = :'queue'", { queue }); // the stack has no key
  await page.goto(address("queue", { queue, tab: "options" }));
  await expect(page.getByLabel("Encrypt payloads")).toBeDisabled();

  const { confirm } = await open(page, "End encryption");
  await confirm();
  await expect.poll(async () => (await detail(queue)).options.encryptionEnabled).toBe(false);
});

test("a queue is created, filled, purged and deleted", async ({ page, allowErrors }) => {
  allowErrors(/status of 404/);
  const existing = unique("orders");
  const queue = `${existing}/<img src=x onerror=alert(1)>`;
  await api.configure(existing);
  await page.goto(address("queues", { name: existing }));

  const create = await open(page, "Create queue");
  await create.dialog.getByLabel("Name", { exact: true }).fill(existing);
  await expect(create.dialog).toContainText("exists already");
  await expect(create.dialog.getByRole("button", { name: "Create queue" })).toBeDisabled();
  await create.dialog.getByLabel("Name", { exact: true }).fill(queue);
  await create.confirm();
  await expect(create.dialog).toContainText("The queue was created.");
  await create.close();
  await expect(page.getByRole("table", { name: "Queues" }).getByRole("link")).toHaveCount(2);
  await expectAccessible(page);
  await page.getByRole("link", { name: queue }).click();

  const push = await open(page, "Push message");
  await push.dialog.getByLabel("Payload").fill('{"id": 12345678901234567891}');
  const sent = page.waitForRequest(/push/);
  await push.confirm();
  expect((await sent).postData()).toContain('{"id":12345678901234567891}');
  await expect(push.dialog).toContainText("The message was stored");
  await push.close();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(queue);
  await expectAccessible(page);

  const purge = await open(page, "Purge");
  await expect(purge.dialog).toContainText("This deletes 1 message");
  await purge.confirm();
  await expect(purge.dialog).toContainText("Deleted 1 message.");
  await purge.close();

  const remove = await open(page, "Delete queue");
  await expect(remove.dialog).toContainText("its 0 messages");
  await remove.confirm();
  await expect(remove.dialog).toContainText("The queue was deleted");
  await remove.close();
  await expect(page).toHaveURL("/#/queues");
  await page.goBack();
  await expect(page.getByText("There is no queue with this name.")).toBeVisible();
});

test("the deletion of a queue names the groups that are still polling", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", [1]);
  await api.pop(queue, "ann", "billing");
  const waiting = api.get(`/api/v1/pop/queue/${queue}?consumerGroup=billing&wait=true&timeout=100000`);
  await page.goto(address("groups", { queue }));
  await expect(row(page, "Groups", "billing")).toContainText("Polling", { timeout: 60_000 });

  await page.goto(address("queue", { queue }));
  const remove = await open(page, "Delete queue");
  await remove.confirm();
  await expect(remove.dialog).toContainText("Still polling: billing.");
  await api.push(queue, "ann", [2]);
  await waiting;
});

test("a pushed message can be delayed", async ({ page }) => {
  const queue = unique("reminders");
  await api.configure(queue);
  await page.goto(address("queue", { queue }));
  const { dialog, confirm, close } = await open(page, "Push message");
  for (const wrong of ["-1", "1h", "315360001"]) {
    await dialog.getByLabel("Delay in seconds").fill(wrong);
    await expect(dialog).toContainText("The delay must be a number of seconds from 0 to 315360000, or empty.");
    await dialog.getByLabel("Delay in seconds").fill("315360000");
    await expect(dialog).toContainText("after a delay of 3,650 d");
  }
  await confirm();
  await expect(dialog).toContainText("reaches its partition in 3,650 d.");
  await close();
  await expect(page.getByRole("main")).toContainText("Staging backlog.");
  expect((await detail(queue)).totals.total).toBe(0);
  // Other tests count the staged messages of all queues.
  await api.call("DELETE", `/api/v1/resources/queues/${queue}`);
});
