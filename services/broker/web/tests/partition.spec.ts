// Groups, the search for a key, the view of one partition, and messages.
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";
import { address, find } from "./support/page";

const button = (page: Page, name: string) => page.getByRole("main").getByRole("button", { name, exact: true });
const summary = (page: Page) => page.getByRole("region", { name: "Summary" });
const entry = (page: Page, offset: number) => page.getByRole("listitem", { name: `Message #${offset}`, exact: true });

/** Confirms the open dialog after it has announced the effect, and closes it after the result. */
async function confirm(page: Page, label: string, announced: string, result: string): Promise<void> {
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(announced);
  await dialog.getByRole("button", { name: label, exact: true }).click();
  await expect(dialog).toContainText(result);
  await dialog.getByRole("button", { name: "Close" }).click();
}

test("finds the group that is behind, pauses it and drops its backlog", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "old", [1, 2, 3]);
  await api.push(queue, "new", [4]);
  await api.post(`/api/v1/consumer-groups/a-quick/queues/${queue}/seek`, { toEnd: true });
  await api.post(`/api/v1/consumer-groups/z-slow/queues/${queue}/seek`, { toStart: true });

  await page.goto(address("groups", { queue }));
  await expect(page.locator("tbody tr")).toHaveText([/^z-slowPending.*2 of 2/, /^a-quickCaught up/]);
  await expectAccessible(page);
  await page.getByRole("link", { name: "z-slow" }).click();
  await expect(summary(page)).toContainText("No consumer holds a lease");
  await page.getByRole("link", { name: "Most pending" }).click();
  await expect(page.locator("tbody tr td:first-child")).toHaveText(["old", "new"]);

  await button(page, "Pause").click();
  await confirm(page, "Pause", "4 pending messages", "The group is paused");
  await expect(summary(page)).toContainText("Paused.");
  await button(page, "Resume").click();
  await confirm(page, "Resume", "4 pending messages", "The group is resumed");

  await button(page, "Seek").click();
  await page.getByLabel("Continue from").selectOption("end");
  await expect(page.getByRole("dialog")).toContainText("skips 4 messages");
  expect(await api.get(`/api/v1/resources/queues/${queue}/partitions/old`)).toMatchObject({ pending: 3 });
  await confirm(page, "Seek", "skips 4 messages", "The group has moved");
  await expect(summary(page)).toContainText("Caught up.");

  await button(page, "Delete").click();
  await confirm(page, "Delete", "2 partitions of 1 queue", "The group is deleted");
  await expect(page.locator("tbody tr")).toHaveText([/^a-quick/]);
});

test("goes from a key to its halted partition, and skips the failed message", async ({ page }) => {
  const [queue, key] = [unique("payments"), unique("customer")];
  await api.push(queue, key, [{ step: "charge" }, { step: "refund" }]);
  await api.push(queue, `${key}-longer`, [{}]);
  await api.halt(queue, key, "ledger", "card declined");

  await page.goto(address("group", { queue, group: "ledger" }));
  await expect(page.getByRole("table", { name: "Failing partitions" })).toContainText("card declined");
  await expectAccessible(page);

  await find(page, key);
  await expect(summary(page)).toContainText("The group ledger is halted at message #0.");
  await expect(page.getByRole("listitem", { name: "ledger" })).toContainText("card declined");
  const timeline = page.getByRole("list", { name: "Messages" }).getByRole("listitem");
  await expect(timeline).toHaveText([/refund/, /Failed.*charge.*card declined/, /ledger is here · halted/]);
  await expectAccessible(page);

  await button(page, "Skip").click();
  await expect(page.getByRole("dialog")).toContainText("Moves 1 message, #0");
  await expectAccessible(page);
  await confirm(page, "Skip", "the 1 message after it", "Skipped message #0");
  await expect(timeline).toHaveText([/refund/, /ledger is here · pending/, /Dead letter.*charge.*card declined/]);

  const [next] = await api.pop(queue, key, "ledger");
  expect(next.data).toEqual({ step: "refund" });
  await api.ack(next);
  await page.getByRole("button", { name: "Refresh" }).click();
  await expect(summary(page)).toContainText("Nothing is pending for this key.");

  await page.goBack();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("ledger");
});

test("retries, pauses and seeks one partition, and pages its timeline", async ({ page }) => {
  const queue = unique("payments");
  await api.push(
    queue,
    "ann",
    Array.from({ length: 40 }, (_, n) => ({ n: `number-${n}.` })),
  );
  await api.halt(queue, "ann", "ledger", "timeout");

  await page.goto(address("partition", { queue, partition: "ann" }));
  await expect(entry(page, 39)).toBeVisible();
  await expect(entry(page, 0)).toContainText("timeout");
  await page.getByRole("link", { name: "36 messages in between" }).click();
  await expect(entry(page, 13)).toBeVisible();
  await page.getByRole("link", { name: "Older messages" }).click();
  await expect(entry(page, 12)).toBeVisible();
  await page.goBack();
  await page.getByRole("link", { name: "further back" }).click();
  await expect(entry(page, 0)).toHaveAttribute("aria-current", "true");

  await button(page, "Pause").click();
  await confirm(page, "Pause", "40 pending messages", "The partition is paused");
  await expect(page.getByText("also paused here")).toBeVisible();
  await button(page, "Retry").click();
  await confirm(page, "Retry", "also ends that pause", "with its next pop");
  await button(page, "Pause").click();
  await confirm(page, "Pause", "40 pending messages", "The partition is paused");
  await expect(summary(page)).toContainText("is paused for this key");
  await button(page, "Resume").click();
  await confirm(page, "Resume", "Ends the pause", "with its next pop");

  await page.getByRole("searchbox", { name: "Search the payloads" }).fill("number-30.");
  await page.keyboard.press("Enter");
  await expect(page.getByText("1 match in 40 messages")).toBeVisible();
  await button(page, "Seek here").click();
  await confirm(page, "Seek here", "skips 30 messages", "The group has moved");
  expect((await api.pop(queue, "ann", "ledger"))[0].offset).toBe(30);
});

test("erases one partition with its dead letters and traces", async ({ page }) => {
  const queue = unique("profiles");
  const { partitionId, transactionId } = await api.deadLetter(queue, "ann", "mailer", "no such address");
  await api.post("/api/v1/traces", { partitionId, transactionId, data: {} });
  await api.push(queue, "ann", [1, 2]);
  await api.push(queue, "bob", [3]);

  await page.goto(address("partition", { queue, partition: "ann" }));
  await button(page, "Erase").click();
  const counts = "3 messages, 1 dead letter and 1 trace";
  await confirm(page, "Erase", `Deletes ${counts}`, `Erased ${counts}`);
  await expect(summary(page)).toContainText("No message is stored for this key.");
  await expect(page.getByText("All its messages were erased")).toBeVisible();
  expect(await api.get(`/api/v1/dlq?queue=${queue}`)).toMatchObject({ messages: [] });
  expect((await api.pop(queue, "bob", "mailer"))[0].data).toBe(3);
});

test("shows a dead letter on the timeline after its message was deleted", async ({ page }) => {
  const queue = unique("emails");
  await api.deadLetter(queue, "ann", "mailer", "mailbox full", { subject: "welcome" });
  await api.post(`/api/v1/resources/queues/${queue}/purge`);
  await api.push(queue, "ann", [{ subject: "reminder" }]);

  await page.goto(address("partition", { queue, partition: "ann" }));
  await expect(page.getByRole("list", { name: "Messages" }).getByRole("listitem")).toHaveText([
    /reminder/,
    /mailer is here/,
    /before #1 were erased/,
    /Only the dead letter is stored.*welcome.*mailbox full/,
  ]);
});

test("keeps a 20-digit integer exact in lists, on the timeline and in a copy", async ({ page }) => {
  const queue = unique("ledger");
  const digits = "12345678901234567891";
  await api.post("/api/v1/push", `{"items":[{"queue":"${queue}","partition":"ann","payload":{"id":${digits},"note":"first"}}]}`);
  await api.push(queue, "bob", [{ note: "other" }]);

  await page.goto(address("messages", { queue, contains: digits }));
  await expect(page.getByText("1 match in 2 messages")).toBeVisible();
  await expect(page.locator("tbody tr")).toContainText([`{"id":${digits},`]);
  await expectAccessible(page);
  await page.getByLabel("Hide payloads").click();
  await expect(page.locator("tbody")).not.toContainText(digits);
  await page.getByLabel("Hide payloads").click();
  await expect(page.locator("tbody")).toContainText(digits);

  await page.locator("tbody time").click();
  await expect(page.getByRole("region", { name: "Payload" })).toContainText(`id: ${digits}`);
  await expect(page.getByText("Nothing was recorded")).toBeVisible();
  await expectAccessible(page);
  await button(page, "Push a copy").click();
  const dialog = page.getByRole("dialog");
  const editor = dialog.getByLabel("Payload");
  const original = await editor.inputValue();
  await editor.fill("{");
  await expect(dialog).toContainText("not JSON");
  await expect(dialog.getByRole("button", { name: "Push a copy" })).toBeDisabled();
  await editor.fill(original.replace("first", "second"));
  await confirm(page, "Push a copy", "Every group", "The message was stored");

  await page.getByRole("link", { name: "Show on the timeline" }).click();
  await expect(entry(page, 1)).toContainText(`{"id":${digits},"note":"second"}`);
  await expect(entry(page, 0)).toContainText(`id: ${digits}`);
});

test("treats slashes, spaces and HTML in names, payloads and errors as text", async ({ page }) => {
  const queue = unique("<i>q</i>");
  const key = `${unique("eu")}/ann & bob? 100% #1 <img src=x onerror=alert(1)>`;
  const [group, error, payload] = ["<b>g</b> 1", "<script>alert(2)</script>", "<svg onload=alert(3)>"];
  await api.push(queue, key, [payload, "next"]);
  await api.halt(queue, key, group, error);
  const markup = page.locator("main :is(i, b, img, script, svg), dialog :is(i, b, img, script, svg)");

  await page.goto("/#/search");
  await find(page, key.slice(0, 16));
  await expect(page.locator("tbody tr")).toContainText([`${key}${queue}Halted`]);
  await expectAccessible(page);
  await page.getByRole("link", { name: key }).click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(key);
  await expect(entry(page, 0)).toContainText(payload);
  await expect(entry(page, 0)).toContainText(error);
  await expect(markup).toHaveCount(0);

  await page.getByRole("link", { name: group }).click();
  await expect(page.getByRole("table", { name: "Failing partitions" })).toContainText(error);
  await button(page, "Skip").click();
  await expect(page.getByRole("dialog")).toContainText(`${group} in ${key}`);
  await expect(markup).toHaveCount(0);
  await confirm(page, "Skip", "Moves 1 message", "Skipped message #0");

  await page.goto(address("message", { queue, partition: key, offset: "0" }));
  await expect(page.getByRole("region", { name: "Who has read it" })).toContainText(error);
  await expect(page.getByRole("region", { name: "Payload" })).toContainText(payload);
  await expect(markup).toHaveCount(0);
});

test("lets the user choose when several queues have a key, and explains what does not exist", async ({ page, allowErrors }) => {
  allowErrors(/status of 404/);
  const [first, second, key] = [unique("a"), unique("b"), unique("customer")];
  await api.push(first, `${key}0`, [1]);
  await api.push(first, key, [1]);
  await api.push(second, key, [1]);

  await page.goto("/#/search");
  await find(page, key);
  await expect(page.locator("tbody tr")).toContainText([key + first, key + second, `${key}0${first}`]);
  await page.goto(address("search", { name: `${key}x` }));
  await expect(page.getByText(`No key contains “${key}x”`)).toBeVisible();
  await page.goto(address("partition", { queue: first, partition: "nobody" }));
  await expect(page.getByText("There is no such partition")).toBeVisible();
  await page.goto(address("message", { queue: first, partition: key, offset: "7" }));
  await expect(page.getByText("There is no such message")).toBeVisible();
  await page.goto(address("group", { queue: first, group: "nobody" }));
  await expect(page.getByText("This group does not read this queue")).toBeVisible();
  await page.goto(address("group", { group: unique("nobody") }));
  await expect(page.getByText("This group reads no queue")).toBeVisible();
  await page.goto(address("messages", { queue: first, partition: "nobody" }));
  await expect(page.getByText("No messages from an hour ago to now match")).toBeVisible();
});

test("offers a read-only user no change to a halted partition", async ({ page, allowErrors }) => {
  allowErrors(/status of 401/);
  const queue = unique("payments");
  await api.push(queue, "ann", [1]);
  await api.halt(queue, "ann", "ledger", "card declined");

  await page.goto(stack().secureUrl + address("partition", { queue, partition: "ann" }));
  await page.getByLabel("Token").fill(token("read-only"));
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(entry(page, 0)).toContainText("card declined");
  await expect(page.getByRole("main").getByRole("button")).toHaveText(["Search"]);
});
