// What the dashboard says about skipped messages, and about the consumers of a group.
import { api, expect, expectAccessible, test, unique } from "./support";
import { act, address, row } from "./support/page";

const seek = (queue: string, group: string, target: object) =>
  api.post(`/api/v1/consumer-groups/${group}/queues/${queue}/seek`, target);

test("a skipped message is not called completed in any view", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", ["for both", "for one", "for none"]);
  for (const group of ["billing", "mailer", "billing"]) await api.ack((await api.pop(queue, "ann", group))[0]);
  for (const group of ["billing", "mailer"]) await seek(queue, group, { toEnd: true });

  for (const contains of ["", "for"]) {
    await page.goto(address("messages", { queue, contains }));
    await expect(page.getByRole("group", { name: "Search progress" })).toHaveCount(contains ? 1 : 0);
    await expect(page.locator("tbody .badge")).toHaveText(["Skipped", "Partly skipped", "Completed"]);
  }
  await expect(page.getByLabel("Status").locator("[value=completed]")).toHaveText("Completed or skipped");
  await expectAccessible(page);

  await row(page, "Messages", "for one").locator("time").click();
  await expect(page.locator("tbody tr")).toHaveText(["billingCompleted", "mailerSkipped"]);
  await expect(page.getByText("mailer was moved past it by a seek.")).toBeVisible();
  await expectAccessible(page);

  await page.getByRole("link", { name: "Show on the timeline" }).click();
  await expect(page.locator(".timeline-entry .badge")).toHaveText(["Skipped", "Partly skipped"]);
  await expect(page.locator(".timeline-entry.done")).toHaveText([/for both/]);
  await expectAccessible(page);
});

test("a skipped or failed message does not become completed when its dead letter is deleted", async ({ page }) => {
  const queue = unique("orders");
  await api.deadLetter(queue, "ann", "billing", "card declined");
  await api.push(queue, "ann", [2]);
  await api.halt(queue, "ann", "billing", "card declined");
  await page.goto(address("partition", { queue, partition: "ann" }));
  await act(page, page.getByRole("main"), "Skip", "Moves 1 message", "Skipped message #1");
  await api.call("DELETE", `/api/v1/dlq?queue=${queue}`);
  await page.goto(address("messages", { queue }));
  await expect(page.locator("tbody .badge")).toHaveText(["Skipped", "Failed"]);
});

test("a group that started later, and the default group after a seek, have skipped a message", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", [1]);
  await api.ack((await api.pop(queue, "ann", "billing"))[0]);
  await api.get(`/api/v1/pop/queue/${queue}?consumerGroup=late&subscriptionMode=new`);
  await seek(queue, "__QUEUE_MODE__", { toEnd: true });
  await page.goto(address("message", { queue, partition: "ann", offset: "0" }));
  await expect(row(page, "Groups", "billing")).toContainText("Completed");
  await expect(row(page, "Groups", "late")).toContainText("Skipped");
  await expect(row(page, "Groups", "(no group)")).toContainText("Skipped");
});

test("each group shows whether a consumer is polling", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", [1]);
  await seek(queue, "absent", { toStart: true });
  await seek(queue, "idle", { toEnd: true });
  const waiting = api.get(`/api/v1/pop/queue/${queue}?consumerGroup=idle&wait=true&timeout=100000`);
  await api.configure(queue, { leaseTime: 600 });
  await api.pop(queue, "ann", "working");

  await page.goto(address("queue", { queue }));
  await expect(row(page, "Groups", "working")).toContainText("Holds a lease", { timeout: 60_000 });
  await page.goto(address("groups", { queue }));
  await expect(row(page, "Groups", "idle")).toContainText("Polling");
  await expect(row(page, "Groups", "absent")).toContainText("Not polling");
  await expectAccessible(page);

  await page.getByRole("link", { name: "absent" }).click();
  await expect(page.getByRole("region", { name: "Summary" })).toContainText("None is polling");
  await expectAccessible(page);
  await page.goto(address("group", { queue, group: "idle" }));
  await expect(page.getByRole("main")).toContainText(/Consumers\s*Polling\s*last poll/);
  await api.push(queue, "ann", [2]);
  await waiting;
});
