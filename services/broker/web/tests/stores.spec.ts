// Dead letters, timers, keys, traces, streams, ephemeral queues and the system.
import { api, expect, expectAccessible, stack, test, token, unique } from "./support";
import { act, address, longInteger, markup, row } from "./support/page";

async function deadLetterErrors(queue: string): Promise<string[]> {
  const { messages } = await api.get<{ messages: { errorMessage: string }[] }>(`/api/v1/dlq?queue=${queue}`);
  return messages.map(({ errorMessage }) => errorMessage);
}

test("a redrive of one cause delivers its messages and leaves the other cause", async ({ page }) => {
  const queue = unique("emails");
  await api.deadLetter(queue, "ada", "mailer", "timed out after 3001 ms", { n: 1 });
  await api.deadLetter(queue, markup, "mailer", `bad address ${markup}`, { html: markup });
  await api.deadLetter(queue, "ada", "mailer", "timed out after 3017 ms", { n: 2 });

  await page.goto(address("dead-letters"));
  await page.getByRole("link", { name: queue }).click();
  await expect(page.getByRole("heading", { name: "3 dead letters with 2 causes" })).toBeVisible();
  await row(page, "Dead letters", "bad address").getByRole("link", { name: "bad address" }).click();
  await expect(page.getByText(`html: "${markup}"`)).toBeVisible();
  await expect(page.getByRole("link", { name: markup, exact: true })).toBeVisible();
  await expectAccessible(page);

  await act(
    page,
    row(page, "Causes", "timed out"),
    "Redrive",
    /That is mailer.*2 messages.*end of their partitions/,
    "Sent 2 messages",
  );
  await expect(page.getByRole("heading", { name: "1 dead letter with 1 cause" })).toBeVisible();
  expect((await api.pop(queue, "ada", "mailer", 10)).map(({ data }) => data)).toEqual([{ n: 1 }, { n: 2 }]);
  expect(await deadLetterErrors(queue)).toEqual([`bad address ${markup}`]);

  const other = unique("inspection");
  await row(page, "Dead letters", "bad address").getByRole("button", { name: "Redrive" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("radio", { name: "Another queue" }).check();
  await dialog.getByLabel("Create the queue").check();
  await dialog.getByLabel("Name of the queue").fill(other);
  await expect(dialog).toContainText(`to ${other}`);
  await expect(dialog.getByRole("button", { name: "Redrive" })).toBeEnabled();
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Redrive" }).click();
  await expect(dialog).toContainText("Sent 1 message");
  expect((await api.pop(other, markup, "mailer"))[0].data).toEqual({ html: markup });
});

test("a deletion spares the dead letters that the view does not show", async ({ page }) => {
  const queue = unique("emails");
  await api.deadLetter(queue, "ada", "mailer", "mailbox full");
  await api.deadLetter(queue, "ada", "mailer", "timeout, shown");
  await page.goto(address("dead-letters", { queue, errorContains: "timeout" }));
  await expect(page.getByRole("heading", { name: "1 dead letter with 1 cause" })).toBeVisible();
  await api.deadLetter(queue, "ada", "mailer", "timeout, later");

  await act(page, page.getByRole("main"), "Delete matches", "deletes 1 dead letter", "Deleted 1 dead letter.");
  expect(await deadLetterErrors(queue)).toEqual(["timeout, later", "mailbox full"]);
  await act(page, row(page, "Dead letters", "timeout, later"), "Delete", "deletes 1 dead letter", "Deleted");
  expect(await deadLetterErrors(queue)).toEqual(["mailbox full"]);
});

test("one timer is cancelled, and another fires early with its payload, headers, partition and id", async ({ page }) => {
  const queue = unique("reminders");
  const payload = `{"account":${longInteger},"name":"Zoë"}`;
  const timer = { op: "schedule", queue, partition: "ada", delayMs: 3_600_000, payload: Buffer.from(payload).toString("base64") };
  const operations = [
    { ...timer, timerKey: markup, txn: "unwanted" },
    { ...timer, timerKey: "cart/7", txn: "wanted", headers: { source: "<b>shop" } },
  ];
  await api.post("/api/v1/timers", { operations });

  await page.goto(address("timers"));
  await page.getByRole("link", { name: queue }).click();
  await page.getByRole("link", { name: "cart/7" }).click();
  await expect(page.getByText(`account: ${longInteger}`)).toBeVisible();
  await expect(page.getByRole("group", { name: "Headers" }).getByRole("definition")).toHaveText("<b>shop");
  await expectAccessible(page);

  await act(page, row(page, "Timers", markup), "Cancel timer", "1 message will never be pushed", "The timer is cancelled.");
  await expect(row(page, "Timers", markup)).toHaveCount(0);
  expect(await api.get(`/api/v1/timers/${queue}`)).toMatchObject({ rows: [{ timerKey: "cart/7" }] });

  await act(page, row(page, "Timers", "cart/7"), "Fire now", "pushes 1 message", "The timer is due now.");
  const popped = await (await fetch(`${stack().url}/api/v1/pop/queue/${queue}/partition/ada?wait=true`)).text();
  expect(popped).toContain(payload);
  expect(JSON.parse(popped)).toMatchObject({ messages: [{ headers: { source: "<b>shop" } }] });
  expect(popped).toContain('"transactionId":"wanted"');
});

test("keys are found by prefix, and a 20-digit integer is exact", async ({ page }) => {
  const namespace = unique("accounts");
  await api.call(
    "PUT",
    `/api/v1/kv/${namespace}/customer-1`,
    `{"value":{"id":${longInteger},"note":"${markup}"},"ttlSeconds":3600}`,
  );
  await api.call("PUT", `/api/v1/kv/${namespace}/supplier-1`, { value: 1, ttlSeconds: 3600 });

  await page.goto(address("keys"));
  await page.getByRole("link", { name: namespace }).click();
  await expect(row(page, "Keys", "supplier-1")).toBeVisible();
  await page.getByLabel("Key starts with").fill("customer");
  await page.keyboard.press("Enter");
  await expect(row(page, "Keys", "supplier-1")).toHaveCount(0);
  await row(page, "Keys", "customer-1").getByRole("link", { name: "customer-1" }).click();
  await page.reload();
  await expect(page.getByText(`id: ${longInteger}`)).toBeVisible();
  await expect(page.getByText(`note: "${markup}"`)).toBeVisible();
  await expectAccessible(page);
});

test("a trace shows its events in order, with a link to the partition", async ({ page }) => {
  const queue = unique("orders");
  const name = unique(markup);
  await api.push(queue, "ada", [{}]);
  const [{ partitionId, transactionId }] = await api.pop(queue, "ada", "billing");
  for (const eventType of ["started", "error"]) {
    await api.post("/api/v1/traces", { partitionId, transactionId, eventType, traceNames: [name], data: { text: markup } });
  }

  await page.goto(address("traces"));
  await page.getByRole("link", { name }).click();
  const events = page.getByRole("list", { name: "Events" }).getByRole("listitem");
  await expect(events).toContainText(["started", "error"]);
  await expect(events.first()).toContainText(markup);
  await expect(events.first().getByRole("link", { name: "ada", exact: true })).toHaveAttribute(
    "href",
    `#/partition?queue=${queue}&partition=ada`,
  );
  await expectAccessible(page);
});

test("a stream query is deleted", async ({ page }) => {
  const name = unique(markup);
  await api.post("/streams/v1/queries", { name, source_queue: unique("clicks"), config_hash: "v1" });
  await page.goto(address("streams"));
  await expect(row(page, "Stream queries", name)).toBeVisible();
  await expectAccessible(page);
  await act(page, row(page, "Stream queries", name), "Delete", "0 state rows", "The query and its state are deleted.");
  await expect(row(page, "Stream queries", name)).toHaveCount(0);
});

test("an ephemeral queue is reset and deleted", async ({ page, allowErrors }) => {
  allowErrors(/status of 404.*\/depth/); // the open row is loaded again after the deletion
  const queue = unique("positions");
  await api.post("/api/v1/ephemeral/push", { queue, messages: [{ payload: 1 }, { payload: 2 }] });
  await page.goto(address("ephemeral", { open: queue }));
  await expect(page.getByText("No group reads this queue.")).toBeVisible();
  await expectAccessible(page);
  await act(page, row(page, "Ephemeral queues", queue), "Reset", "drops the 2 messages", "Dropped 2 messages.");
  await act(page, row(page, "Ephemeral queues", queue), "Delete", "the 0 messages", "The queue is deleted.");
  await expect(row(page, "Ephemeral queues", queue)).toHaveCount(0);
});

test("the deletion of an ephemeral queue names the groups that wait in it", async ({ page }) => {
  const queue = unique("positions");
  const waiting = api.get(`/api/v1/ephemeral/pop?queue=${queue}&group=map&wait=true&timeout=100000`);
  await expect.poll(async () => JSON.stringify(await api.get("/api/v1/ephemeral/queues"))).toContain(queue);
  await page.goto(address("ephemeral"));
  await act(page, row(page, "Ephemeral queues", queue), "Delete", "the 0 messages", "Still polling: map.");
  await api.post("/api/v1/ephemeral/push", { queue, messages: [{ payload: 1 }] });
  await waiting;
});

test("a switch shows a banner on other pages until it is reset", async ({ page }) => {
  await page.goto(address("system"));
  await expect(row(page, "Processes", "broker").first()).toBeVisible();
  await expect(page.getByRole("img", { name: /^Processor/ })).toBeVisible();
  await expectAccessible(page);
  await page.getByRole("link", { name: "Switches" }).click();
  const pops = page.getByRole("listitem").filter({ hasText: "pop maintenance" });
  const banner = page.getByText("Pops are paused (pop maintenance).");
  try {
    await act(page, pops, "Pause", "backlogs grow", "Pops are paused.");
    expect(await api.get("/api/v1/system/maintenance")).toMatchObject({ popMaintenanceMode: true });
    await page.getByRole("link", { name: "Streams" }).click();
    await expect(page.getByRole("heading", { name: "Streams" })).toBeVisible();
    await expect(banner).toBeVisible();
    await page.getByRole("link", { name: "Open the switches" }).click();
    await act(page, pops, "Resume", "receive messages again", "Pops are running again.");
    await expect(banner).toHaveCount(0);
  } finally {
    await api.post("/api/v1/system/maintenance/pop", { enabled: false });
  }
});

test("a read-only user sees the system without its switches", async ({ page, allowErrors }) => {
  allowErrors(/status of 401/);
  await page.goto(stack().secureUrl + address("system", { tab: "database" }));
  await page.getByLabel("Token").fill(token("read-only"));
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByRole("table", { name: "Largest tables" })).toBeVisible();
  await expect(page.getByRole("link", { name: "Switches" })).toHaveCount(0);
  await expect(page.getByRole("button", { name: "Refresh statistics" })).toHaveCount(0);
});
