import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";

/** Runs the queenctl that lies beside the stack's binary, without the developer's own settings. */
function doctor(...flags: string[]) {
  const queen = process.env.QUEEN_BIN ?? resolve(import.meta.dirname, "../../../../.bin/queen");
  const run = spawnSync(resolve(queen, "../queenctl"), ["doctor", "-o", "json", "--server", stack().url, ...flags], {
    env: { HOME: test.info().outputDir },
    encoding: "utf8",
  });
  if (run.error) throw run.error;
  return { exitCode: run.status, ...(JSON.parse(run.stdout) as { findings: { problem: string }[] }) };
}

// The findings cover all queues, so these tests remove what others have left, and leave nothing.
async function deleteQueues() {
  const { queues } = await api.get<{ queues: { name: string }[] }>("/api/v1/resources/queues");
  for (const { name } of queues) await api.call("DELETE", `/api/v1/resources/queues/${encodeURIComponent(name)}`);
  await api.refreshStats();
}
test.beforeEach(deleteQueues);
test.afterAll(deleteQueues);

test("the overview and doctor agree while a full queue rejects pushes, and afterwards", async ({ page }) => {
  const queue = unique("<b>`orders");
  await api.configure(queue, { retryDelay: 500 });
  await api.push(queue, "ada", [1, 2, 3]);
  await page.goto("/");
  const verdict = page.getByRole("region", { name: "Verdict" });
  await expect(verdict.getByRole("heading")).toHaveText("All is well");
  expect(doctor()).toMatchObject({ exitCode: 0, findings: [] });

  await api.configure(queue, { maxSize: 3 });
  await expect(() => expect(api.push(queue, "ada", [4])).rejects.toThrow("queue_full")).toPass();
  const report = doctor();
  expect(report).toMatchObject({ exitCode: 2, status: "error", findings: [{ check: "max-size", queue }] });
  await expect(verdict.getByRole("heading")).toHaveText("Something is wrong");
  await expect(verdict.getByRole("link")).toHaveText(report.findings.map(({ problem }) => problem));
  await expect(verdict.getByRole("listitem")).toContainText("raise “Limit of pending messages” in “Options”");
  await expect(verdict).not.toContainText("queenctl");
  await expectAccessible(page);
  await verdict.getByRole("link", { name: "rejects pushes" }).click();
  await expect(page).toHaveURL(`/#/queue?${new URLSearchParams({ queue }).toString()}`);

  await page.goBack();
  await expect(verdict.getByRole("heading")).toHaveText("Something is wrong");
  await api.configure(queue, { maxSize: 1000 });
  expect(doctor()).toMatchObject({ exitCode: 0, findings: [] });
  await expect(verdict.getByRole("heading")).toHaveText("All is well");
});

test("the overview shows three findings of a kind, and the others on request", async ({ page }) => {
  for (let i = 0; i < 4; i++) await api.deadLetter(unique("mail"), "ada", "sender", "mailbox full");
  await page.goto("/");
  const verdict = page.getByRole("region", { name: "Verdict" });
  await expect(verdict.getByRole("heading")).toHaveText("Needs attention");
  await expect(verdict).toContainText("4 findings");
  await expect(verdict.getByRole("listitem")).toContainText([/“Redrive”/, /“Redrive”/, /“Redrive”/, /^Tip/]);
  await verdict.getByRole("button", { name: "Show 1 more" }).click();
  await expect(verdict.getByRole("link")).toHaveText(doctor().findings.map(({ problem }) => problem));
  await expect(verdict.getByRole("link").last()).toContainText("without any delay");
});

test("advice names buttons instead of commands and routes", async ({ page }) => {
  const queue = unique("a. b`s --x");
  await api.push(queue, "ada", [1]);
  await api.halt(queue, "ada", "billing", "timeout");
  await api.post(`/api/v1/consumer-groups/billing/queues/${encodeURIComponent(queue)}/pause`);
  await api.post("/api/v1/system/ephemeral", { enabled: false });
  await api.post("/api/v1/system/maintenance/pop", { enabled: true });
  try {
    await page.goto("/");
    await expect(page.locator(".finding p.muted")).toHaveText([
      "When the work is done, press “Resume” under “Switches” in “System”.",
      "Open the partition. Press “Retry” after a repair, or “Skip” to dead-letter the message.",
      "To end that, press “Resume” under “Switches” in “System”.",
      "To go on, open the group and press “Resume”, there or in a paused partition.",
      /^In the “Options” of each queue, set “Retry limit” to 10/,
    ]);
  } finally {
    await api.post("/api/v1/system/ephemeral", { enabled: true });
    await api.post("/api/v1/system/maintenance/pop", { enabled: false });
  }
});

test("neither the overview nor doctor says that all is well when a check fails", async ({ page }) => {
  api.sql("ALTER FUNCTION queen.get_dlq_summary_v1 RENAME TO renamed");
  try {
    expect(doctor()).toMatchObject({ exitCode: 2, status: "error", failed: ["dead-letters"] });
    await page.goto("/");
    await expect(page.getByRole("heading", { name: "The state is unknown" })).toBeVisible();
    await expect(page.getByRole("alert")).toContainText("These checks failed: Dead letters.");
  } finally {
    api.sql("ALTER FUNCTION queen.renamed RENAME TO get_dlq_summary_v1");
  }
  await expect(page.getByRole("heading", { name: "All is well" })).toBeVisible();
});

test("both name the checks that a read-only token may not run", async ({ page }) => {
  const reader = token("read-only");
  expect(doctor("--server", stack().secureUrl, "--token", reader)).toMatchObject({ skipped: ["maintenance", "switches"] });
  await page.setExtraHTTPHeaders({ Authorization: `Bearer ${reader}` });
  await page.goto(stack().secureUrl);
  await expect(page.getByText("Your token may not run these checks: Maintenance, Switches.")).toBeVisible();
});
