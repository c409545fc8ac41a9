// Nothing that looks harmless has a lasting effect.
import { api, expect, test, unique } from "./support";
import { address, row } from "./support/page";

test.beforeEach(({ allowErrors }) => allowErrors(/status of 404/));

const exists = (queue: string) =>
  api.get(`/api/v1/resources/queues/${queue}`).then(
    () => true,
    () => false,
  );

async function groupsOf(queue: string): Promise<string[]> {
  const { groups } = await api.get<{ groups: { name: string }[] }>(`/api/v1/resources/consumer-groups?queue=${queue}`);
  return groups.map(({ name }) => name);
}

test("looking at a queue or a misspelled name changes nothing, and offers no command that would", async ({ page }) => {
  test.slow(); // it opens every view twice
  const [real, misspelled] = [unique("orders"), unique("ordres")];
  await api.push(real, "ada", [1]);
  const writes: string[] = [];
  page.on("request", (request) => {
    if (request.method() !== "GET" && !request.url().endsWith("/kv/list")) writes.push(request.url());
  });
  const views =
    "queue retention search partition messages message dead-letters groups group webhooks webhook timers schedules keys";
  for (const queue of [real, misspelled]) {
    for (const view of views.split(" ")) {
      await page.goto(address(view, { queue, namespace: queue, group: "biling", partition: "ada", offset: "0" }));
      await page.reload();
      await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
      await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
      await expect(page.locator(".command").filter({ hasText: new RegExp(`${queue}|biling|/pop`) }), view).toHaveCount(0);
    }
  }
  expect(writes).toEqual([]);
  expect(await exists(misspelled)).toBe(false);
  expect(await groupsOf(real)).toEqual([]);
});

test("a redrive or a schedule creates a queue only on request, and suggests a similar name", async ({ page }) => {
  const queue = unique("orders");
  const misspelled = queue.replace("orders", "Ordres");
  const dialog = page.getByRole("dialog");
  const question = `No queue has the name “${misspelled}”. Did you mean “${queue}”?`;
  await api.deadLetter(queue, "ada", "mailer", "mailbox full");

  await page.goto(address("schedules", { queue: misspelled }));
  await page.getByRole("button", { name: "Create schedule" }).click();
  await expect(dialog).toContainText(question);
  await expect(dialog.getByRole("button", { name: "Create schedule" })).toBeDisabled();

  await page.goto(address("dead-letters", { queue }));
  await row(page, "Causes", "mailbox full").getByRole("button", { name: "Redrive" }).click();
  await dialog.getByRole("radio", { name: "Another queue" }).check();
  await expect(dialog).toContainText("Enter the name of a queue.");
  await dialog.getByLabel("Name of the queue").fill(misspelled);
  await expect(dialog).toContainText(question);
  await expect(dialog.getByRole("button", { name: "Redrive" })).toBeDisabled();
  await dialog.getByLabel("Create the queue").check();
  await expect(dialog).toContainText(`sends 1 message to ${misspelled}`);
  expect(await exists(misspelled)).toBe(false);
  await dialog.getByRole("button", { name: "Redrive" }).click();
  await expect(dialog).toContainText("Sent 1 message");
  expect(await exists(misspelled)).toBe(true);
});

test("an old page brings back neither a deleted group nor a deleted queue", async ({ page }) => {
  const queue = unique("orders");
  const dialog = page.getByRole("dialog");
  await api.push(queue, "ada", [1]);
  await api.ack((await api.pop(queue, "ada", "billing"))[0]);
  await page.goto(address("message", { queue, partition: "ada", offset: "0" }));

  await page.getByRole("button", { name: "Seek here" }).click();
  await expect(dialog).toContainText("receives 1 message");
  await api.call("DELETE", `/api/v1/consumer-groups/billing/queues/${queue}`);
  await dialog.getByRole("button", { name: "Seek here" }).click();
  await expect(dialog.getByRole("alert")).toContainText("The group does not exist any more.");
  expect(await groupsOf(queue)).toEqual([]);
  await dialog.getByRole("button", { name: "Cancel" }).click();

  await page.getByRole("button", { name: "Push a copy" }).click();
  await api.call("DELETE", `/api/v1/resources/queues/${queue}`);
  await dialog.getByRole("button", { name: "Push a copy" }).click();
  await expect(dialog.getByRole("alert")).toContainText("This queue has been deleted.");
  expect(await exists(queue)).toBe(false);
});

test("a pause warns if it can block the producers", async ({ page }) => {
  const queue = unique("orders");
  await api.configure(queue, { maxSize: 50 });
  await api.push(queue, "ada", [1]);
  await api.pop(queue, "ada", "billing");
  for (const view of ["group", "partition"]) {
    await page.goto(address(view, { queue, group: "billing", partition: "ada" }));
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(view === "group" ? "billing" : "ada");
    await page.getByRole("button", { name: "Pause" }).click();
    await expect(page.getByRole("dialog")).toContainText("rejects pushes once it has 50 pending messages");
  }
});

test("options that delete messages are confirmed like the deletion of the queue", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ada", [1]);
  await page.goto(address("queue", { queue, tab: "options" }));
  const colorOf = async (name: string) => {
    await page.getByRole("button", { name }).click();
    const confirm = page.getByRole("dialog").getByRole("button", { name });
    await expect(confirm).toBeEnabled();
    const color = await confirm.evaluate((button) => getComputedStyle(button).backgroundColor);
    await page.getByRole("button", { name: "Cancel" }).click();
    return color;
  };
  const warning = await colorOf("Delete queue");
  await page.getByLabel("Retry limit").fill("5");
  expect(await colorOf("Save changes")).not.toBe(warning);
  await page.getByLabel("Expiry", { exact: true }).fill("60");
  expect(await colorOf("Save changes")).toBe(warning);
});
