// Partitions that wait for a retry, whose lease keeps expiring, or whose handler runs for long.
import { api, expect, expectAccessible, test, unique } from "./support";
import { act, address, row } from "./support/page";
import { stack } from "./support/stack";

const hourMs = 3_600_000;

async function waiting(partitions: string[]): Promise<string> {
  const queue = unique("orders");
  await api.configure(queue, { retryDelay: hourMs, retryMaxDelay: hourMs });
  for (const partition of partitions) {
    await api.push(queue, partition, [partition]);
    await api.ack((await api.pop(queue, partition, "billing"))[0], { status: "failed", error: "timeout" });
  }
  return queue;
}

test("a group says how many partitions wait, and retries them at once", async ({ page }) => {
  const queue = await waiting(["ada", "bob"]);
  await page.goto(address("group", { queue, group: "billing" }));
  await act(
    page,
    page.getByRole("main"),
    "Retry all",
    "2 partitions wait for a retry, and will be retried at once",
    "Ended the retry delay of 2 partitions.",
  );
  await expect(page.getByRole("button", { name: "Retry all" })).toBeHidden();
  expect((await api.pop(queue, "bob", "billing"))[0].data).toBe("bob");
});

test("the end of a pause leaves the retry delays unless the user asks", async ({ page }) => {
  const queue = await waiting(["ada"]);
  const main = page.getByRole("main");
  const dialog = page.getByRole("dialog");
  await page.goto(address("group", { queue, group: "billing" }));
  await act(page, main, "Pause", "1 pending message", "The group is paused");
  await act(page, main, "Resume", "Retry delays stay.", "Still waiting for a retry: 1 partition.");

  await act(page, main, "Pause", "1 pending message", "The group is paused");
  await main.getByRole("button", { name: "Resume" }).click();
  await dialog.getByLabel("End the retry delays").check();
  await dialog.getByRole("button", { name: "Resume" }).click();
  await expect(dialog).toContainText("The group is resumed. Ended the retry delay of 1 partition.");
});

test("the overview, the group and the partition say that a lease keeps expiring, and what to do", async ({ page }) => {
  const queue = unique("exports");
  const main = page.getByRole("main");
  const summary = page.getByRole("region", { name: "Summary" });
  await api.push(queue, "ada", [1]);
  // Each pop waits until the previous lease has expired. The last lease outlasts the test.
  for (const seconds of [1, 1, 1, 600]) {
    await api.get(`/api/v1/pop/queue/${queue}?consumerGroup=worker&wait=true&leaseSeconds=${seconds}`);
  }

  await page.goto("/");
  const finding = page.getByRole("listitem").filter({ hasText: "Lease expiring" }).filter({ hasText: queue });
  await expect(finding).toContainText(/slower than its lease.*raise “Lease time”/);
  await expect(finding).not.toContainText(/queenctl|--max/);
  await finding.getByRole("link").click();
  await expect(summary).toContainText(/gets message #0 again and again, because its lease keeps expiring.*raise “Lease time”/);
  await expect(page.getByRole("listitem", { name: "worker" })).toContainText("the lease has expired 3 times in a row");
  await expectAccessible(page);

  await main.getByRole("link", { name: "worker" }).click();
  await expect(summary).toContainText("the lease keeps expiring");
  await expect(row(page, "Leases that keep expiring", "ada").getByRole("cell")).toContainText(["ada", "4", "#0"]);
  await expect(row(page, "Partitions", "ada")).toContainText("Lease expiring");
  await expectAccessible(page);
  await page.getByRole("link", { name: "Open the options" }).click();
  await expect(page.getByLabel("Lease time")).toBeVisible();

  await page.goto(address("partition", { queue, partition: "ada" }));
  await act(page, main, "Skip", "Moves 1 message", "Skipped message #0");
  await expect(summary).toContainText("Nothing is pending");
});

test("a group lists its workers, and says whose handler runs for long", async ({ page }) => {
  const queue = unique("exports");
  const name = "<b>pod-1</b>";
  await api.push(queue, "ada", [1]);
  await fetch(`${stack().url}/api/v1/pop/queue/${queue}?consumerGroup=worker&wait=true&leaseSeconds=3600`, {
    headers: { "Queen-Worker": encodeURIComponent(name) },
  });
  api.sql(`UPDATE queen.log_consumers SET lease_acquired_at = now() - INTERVAL '6 minutes'
    WHERE partition_id IN (SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = '${queue}')`);

  await page.goto(address("group", { queue, group: "worker" }));
  await expect(row(page, "Workers", name)).toContainText("ada");
  await expect(page.getByRole("main")).toContainText("A handler runs for long in 1 partition.");
  await expect(row(page, "Partitions", "ada")).toContainText(`Leased by ${name}`);
  await expectAccessible(page);

  await row(page, "Workers", name).getByRole("link").click();
  const summary = page.getByRole("region", { name: "Summary" });
  await expect(summary).toContainText(/began message #0 .* and has not finished it/);
  await act(page, page.getByRole("main"), "Skip", "Moves 1 message", "Skipped message #0");
  await expect(summary).toContainText("Nothing is pending");
});

test("sets, shows and removes the rate limits of a group", async ({ page }) => {
  const queue = await waiting(["ada"]);
  const main = page.getByRole("main");
  const dialog = page.getByRole("dialog");
  const rate = dialog.getByLabel("Messages per second for each partition");
  const save = async (result: string) => {
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(dialog.getByRole("button", { name: "Close" })).toBeVisible();
    await expect(dialog).toContainText(result);
    await dialog.getByRole("button", { name: "Close" }).click();
  };
  await page.goto(address("group", { queue, group: "billing" }));
  await main.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Burst for the group").fill("3");
  await expect(dialog).toContainText("The burst for the group needs a rate.");
  await dialog.getByLabel("Messages per second for the group").fill("0.01");
  await rate.fill("5");
  await expectAccessible(page);
  await save("for the group, and 5 per second for each partition.");
  await expect(main).toContainText("More consumers cannot exceed that.");

  await main.getByRole("button", { name: "Limits" }).click();
  await expect(rate).toHaveValue("5");
  await expect(dialog.getByLabel("Burst for each partition")).toHaveValue("");
  await expect(dialog.getByLabel("Burst for the group")).toHaveValue("3");
  for (const input of await dialog.getByRole("spinbutton").all()) await input.fill("");
  await save("The group has no limits.");
  await expect(main).not.toContainText("More consumers cannot exceed that.");
});

test("a group that has only limits is not caught up", async ({ page }) => {
  const queue = await waiting(["ada"]);
  await api.call("PUT", `/api/v1/consumer-groups/crm/queues/${queue}/limits`, { ratePerSecond: 1 });
  await page.goto(address("group", { queue, group: "crm" }));
  await expect(page.getByRole("region", { name: "Summary" })).toContainText("Not started");
});

test("waits for a group, and says why it does not get through", async ({ page }) => {
  const queue = await waiting(["ada"]);
  await api.post(`/api/v1/consumer-groups/billing/queues/${queue}/pause`, {});
  await page.goto(address("group", { queue, group: "billing" }));
  await page.getByRole("main").getByRole("button", { name: "Wait" }).click();
  const confirm = page.getByRole("dialog").getByRole("button", { name: "Wait" });
  await confirm.click();
  await expect(page.getByRole("dialog")).toContainText("The group is paused");
  await api.post(`/api/v1/consumer-groups/billing/queues/${queue}/seek`, { toEnd: true });
  await confirm.click();
  await expect(page.getByRole("dialog")).toContainText("Some were skipped");
});
