// Unordered messages, partitions with both kinds, and the limits on what runs at once.
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, test, unique } from "./support";
import { act, address, row } from "./support/page";

const entry = (page: Page, offset: number) => page.getByRole("listitem", { name: `Message #${offset}`, exact: true });

async function pushUnordered(queue: string, count: number): Promise<void> {
  const items = Array.from({ length: count }, (_, i) => ({ queue, partition: "ada", ordered: false, payload: `job-${i}` }));
  await api.post("/api/v1/push", { items });
}

/** The group mail has halted the jobs 0 and 2, completed 1, and runs 3. Three ordered messages have the same offsets. */
async function mixed(): Promise<string> {
  const queue = unique("mail");
  await api.configure(queue, { leaseTime: 600 });
  await pushUnordered(queue, 5);
  await api.halt(queue, "ada", "mail", "first bounce");
  await api.ack((await api.pop(queue, "ada", "mail"))[0], { status: "completed" });
  await api.halt(queue, "ada", "mail", "second bounce");
  await api.pop(queue, "ada", "mail");
  await api.push(queue, "ada", ["step-0", "step-1", "step-2"]);
  await api.post(`/api/v1/consumer-groups/mail/queues/${queue}/partitions/ada/seek`, { offset: 0 });
  return queue;
}

test("shows each unordered message with its own status, and skips one", async ({ page }) => {
  const queue = await mixed();
  const main = page.getByRole("main");
  await page.goto(address("group", { queue, group: "mail" }));
  await expect(row(page, "Partitions", "ada")).toHaveCount(2);
  await expect(row(page, "Partitions", "(unordered)")).toContainText("1 running, 2 halted or waiting");
  await row(page, "Failing partitions", "(unordered)").getByRole("link").click();

  await expect(page.getByRole("region", { name: "Summary" })).toContainText("the others continue");
  await expect(page.getByRole("list", { name: "Messages" }).getByRole("listitem")).toHaveText([
    /Pending.*job-4/,
    /In progress.*job-3/,
    /Failed.*job-2.*second bounce/,
    /^(?!.*(Pending|Failed)).*job-1/,
    /Failed.*job-0.*first bounce/,
  ]);
  await expectAccessible(page);

  await act(page, row(page, "Stuck messages of mail", "second bounce"), "Skip", "1 unordered message, #2", "Skipped message #2");
  await expect(row(page, "Stuck messages of mail", "bounce")).toHaveText([/first bounce/]);
  expect(await api.get(`/api/v1/dlq?queue=${queue}`)).toMatchObject({ messages: [{ data: "job-2", ordered: false }] });

  await entry(page, 1).getByRole("link", { name: "#1" }).click();
  await expect(main).toContainText("job-1");
  await expect(row(page, "Groups", "mail")).toContainText("Completed");
  await page.getByRole("link", { name: "Show on the timeline" }).click();
  await main.getByRole("link", { name: "3 ordered messages" }).click();
  await expect(entry(page, 2)).toContainText("step-2");
  await expect(entry(page, 2)).not.toContainText("Dead letter");
  await expect(main.getByRole("link", { name: "5 unordered messages" })).toBeVisible();
});

test("pages and seeks among the unordered messages of a partition that has both kinds", async ({ page }) => {
  const queue = unique("mail");
  await pushUnordered(queue, 30);
  await api.push(queue, "ada", ["step-0", "step-1", "step-2"]);
  await api.post(`/api/v1/consumer-groups/mail/queues/${queue}/seek`, { toStart: true });

  await page.goto(address("search", { queue }));
  await row(page, "Partitions", "(unordered)").getByRole("link", { name: "ada" }).click();
  await page.getByRole("link", { name: "Older messages" }).click();
  await expect(entry(page, 2)).toContainText("job-2");
  await act(page, entry(page, 2), "Seek here", "skips 2 messages", "The group has moved");
  expect(await api.get(`/api/v1/resources/queues/${queue}/partitions/ada`)).toMatchObject({ pending: 3 });
  expect(await api.get(`/api/v1/resources/queues/${queue}/partitions/ada?ordered=false`)).toMatchObject({ pending: 28 });
});

test("pushes an unordered message, and a copy stays so", async ({ page }) => {
  const queue = unique("mail");
  const dialog = page.getByRole("dialog");
  await api.push(queue, "ada", ["step-0"]);
  await page.goto(address("partition", { queue, partition: "ada" }));
  await page.getByRole("button", { name: "Push message" }).click();
  await dialog.getByLabel("Unordered").check();
  await expect(dialog).toContainText("1 unordered message");
  await dialog.getByRole("button", { name: "Push message" }).click();
  await expect(dialog).toContainText("The message was stored");
  await dialog.getByRole("button", { name: "Close" }).click();

  await page.goto(address("messages", { queue }));
  await row(page, "Messages", "(unordered)").getByRole("link").first().click();
  await act(page, page.getByRole("main"), "Push a copy", "1 unordered message", "The message was stored");
  expect(await api.get(`/api/v1/resources/queues/${queue}/partitions/ada?ordered=false`)).toMatchObject({ messages: 2 });
});

test("a schedule and a timer stay unordered when they are changed", async ({ page }) => {
  const queue = unique("mail");
  const dialog = page.getByRole("dialog");
  await api.configure(queue);
  await page.goto(address("schedules", { queue }));
  await page.getByRole("button", { name: "Create schedule" }).click();
  await dialog.getByLabel("Key").fill("digest");
  await dialog.getByLabel("Cron expression").last().fill("0 9 29 2 *");
  await dialog.getByLabel("Unordered").check();
  await dialog.getByRole("button", { name: "Create schedule" }).click();
  await expect(dialog).toContainText("The schedule was created");
  await dialog.getByRole("button", { name: "Close" }).click();
  await act(page, row(page, "Schedules", "digest"), "Pause", "no messages", "The schedule was paused");
  await row(page, "Schedules", "digest").getByRole("button", { name: "Edit" }).click();
  await expect(dialog).toContainText("1 unordered message");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toContainText("The schedule was saved");
  await dialog.getByRole("button", { name: "Close" }).click();
  expect(await api.get(`/api/v1/schedules/${queue}/digest`)).toMatchObject({ paused: true, ordered: false });

  const timer = {
    op: "schedule",
    queue,
    timerKey: "reminder",
    partition: "ada",
    ordered: false,
    delayMs: 3_600_000,
    payloadJson: 1,
  };
  await api.post("/api/v1/timers", { operations: [timer] });
  await page.goto(address("timers", { queue }));
  await act(page, row(page, "Timers", "(unordered)"), "Fire now", "1 message", "The timer is due now");
  expect(await api.pop(queue, "ada", "mail")).toMatchObject([{ data: 1, ordered: false }]);
});

test("shows what runs against the limit, and an edit keeps the other limits", async ({ page }) => {
  const queue = unique("mail");
  const dialog = page.getByRole("dialog");
  const route = `/api/v1/consumer-groups/mail/queues/${queue}/limits`;
  const limits = { maxRunning: 20, shareMaxRunning: 3, shareRatePerSecond: 50, shareBurst: 7 };
  await api.configure(queue, { leaseTime: 600 });
  await api.call("PUT", route, limits);
  await pushUnordered(queue, 5);
  await api.pop(queue, "ada", "mail");
  await api.pop(queue, "ada", "mail");

  await page.goto(address("group", { queue, group: "mail" }));
  await expect(page.getByRole("main")).toContainText(/Running messages\s*2\s*of at most 20/);
  await expect(page.getByRole("main")).toContainText("3 running messages for each share");
  await page.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Messages per second for the group").fill("100");
  await dialog.getByLabel("Running messages for the group").fill("10");
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog.getByRole("button", { name: "Close" })).toBeVisible();
  expect(await api.get(route)).toMatchObject({ ...limits, maxRunning: 10, ratePerSecond: 100 });
});
