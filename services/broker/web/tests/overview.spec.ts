import { api, expect, expectAccessible, test, unique } from "./support";

// The verdict covers all queues, so these tests remove what earlier ones have left.
test.beforeEach(async () => {
  const { queues } = await api.get<{ queues: { name: string }[] }>("/api/v1/resources/queues");
  for (const { name } of queues) await api.call("DELETE", `/api/v1/resources/queues/${encodeURIComponent(name)}`);
  await api.refreshStats();
});

test("an empty installation shows the first command, and is well only while its checks succeed", async ({
  page,
  allowErrors,
}) => {
  await page.clock.install();
  await page.goto("/");
  const verdict = page.getByRole("region", { name: "Verdict" }).getByRole("heading");
  const refresh = page.getByRole("button", { name: "Refresh" });
  await expect(page.getByText(/^curl .*\/api\/v1\/push/)).toBeVisible();
  await expect(verdict).toHaveText("All is well");

  await page.getByLabel("Live").uncheck();
  await expect(async () => {
    await page.clock.fastForward(61_000);
    await expect(verdict).toHaveText("The state is unknown", { timeout: 500 });
  }).toPass();
  await refresh.click();
  await expect(verdict).toHaveText("All is well");

  allowErrors(/ERR_FAILED/);
  await page.route(/v1\/findings/, (route) => route.abort());
  await refresh.click();
  await expect(verdict).toHaveText("The state is unknown");
  await expect(page.getByRole("alert")).toContainText("The broker sent no findings.");
});

test("the overview reports a halted partition first, and links to it", async ({ page }) => {
  const queue = unique("<b>payments");
  const partition = "<img src=x onerror=alert(1)>";
  const error = "<script>alert(2)</script> card declined";
  await api.deadLetter(queue, "customer-2", "ledger", "mailbox full");
  await api.push(queue, partition, [1, 2]);
  await api.halt(queue, partition, "ledger", error);
  await api.refreshStats();

  await page.goto("/");
  await expect(page.getByRole("heading", { name: "Something is wrong" })).toBeVisible();
  const findings = page.getByRole("list", { name: "Findings" }).getByRole("listitem");
  await expect(findings).toContainText([`Partition "${partition}": ${error}`, `"${queue}" has 1 dead letter.`]);
  await expect(page.getByRole("table", { name: "Queues" })).toContainText(queue);
  await expectAccessible(page);

  await page.getByRole("link", { name: `Group "ledger" in queue "${queue}" is halted in 1 partition.` }).click();
  await expect(page).toHaveURL(`/#/partition?${new URLSearchParams({ queue, partition }).toString()}`);
});
