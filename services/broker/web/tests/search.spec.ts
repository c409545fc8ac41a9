// The search box, and searches that take several calls.
import { randomUUID } from "node:crypto";
import type { Page, Route } from "@playwright/test";
import { api, expect, expectAccessible, test, unique } from "./support";
import { address, find, markup, row } from "./support/page";

const progress = (page: Page) => page.getByRole("group", { name: "Search progress" });
const press = (page: Page, name: string) => progress(page).getByRole("button", { name }).click();
const rows = (page: Page) => page.locator("tbody tr");

async function pushItems(queue: string, items: object[]) {
  await api.post("/api/v1/push", { items: items.map((item) => ({ queue, partition: "ann", payload: {}, ...item })) });
}

/** Holds each call of a search until the test releases it. The broker then ends the call at its first match. */
async function holdCalls(page: Page, path: string) {
  const held: Route[] = [];
  await page.route(
    ({ pathname }) => pathname === path,
    (route) => void held.push(route),
  );
  const take = async () => {
    await expect.poll(() => held.length, "calls under way").toBe(1);
    return held.shift()!;
  };
  const release = async () => {
    const route = await take();
    await route.continue({
      url: route
        .request()
        .url()
        .replace(/limit=\d+/, "limit=1"),
    });
    await (await route.request().response())?.finished();
  };
  return { held, take, release };
}

test("a pasted transaction id is found, whatever was copied with it", async ({ page }) => {
  const [queue, id] = [unique("orders"), randomUUID()];
  await pushItems(queue, [{}, { transactionId: id, payload: { item: "blue kettle" } }, { transactionId: `${id}-2` }]);
  await page.goto(address("streams"));
  for (const pasted of [id, ` \t${id}\u00a0`, `"${id}",`, ` '${id}' `, `“${id}”`, `\`${id}\``, id.toUpperCase()]) {
    await page.getByRole("link", { name: "Streams" }).click();
    await expect(progress(page)).toHaveCount(0);
    await find(page, pasted);
    await expect(progress(page), pasted).toHaveText([/^1 match.*complete/, /^No match.*complete/]);
    await expect(rows(page), pasted).toContainText(["blue kettle"]);
  }
  await expectAccessible(page);
  await rows(page).locator("time").click();
  await expect(page.getByRole("region", { name: "Details" })).toContainText(id);

  await page.goto(address("messages", { queue, transactionId: `"${id}"` }));
  await expect(rows(page)).toHaveText([/blue kettle/]);
});

test("an id whose quotes or blanks are part of it is found", async ({ page }) => {
  await page.goto(address("streams"));
  for (const mark of ['"', "'", " "]) {
    const [queue, transactionId] = [unique("files"), mark + unique("etag") + mark];
    await pushItems(queue, [{ transactionId }]);
    await find(page, transactionId);
    await expect(row(page, "Messages", queue)).toBeVisible();
  }
});

test("a message and its dead letter are one match", async ({ page }) => {
  const { transactionId } = await api.deadLetter(unique("emails"), "ann", "mailer", "mailbox full");
  await page.goto(address("find", { text: transactionId }));
  await expect(progress(page).first()).toHaveText(/^1 match .*complete/);
  await expect(page.getByRole("region", { name: "Dead letters with this transaction id" })).toContainText("mailbox full");
  await expectAccessible(page);
});

test("part of a key in the filter of messages leads to the whole key", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "Customer-7", ["cup"]);
  for (const contains of ["", "cup"]) {
    await page.goto(address("messages", { queue, partition: "customer", contains }));
    await page.getByRole("link", { name: "Find keys that contain" }).click();
    await expect(row(page, "Partitions", "Customer-7")).toBeVisible();
  }
});

test("a text that is both an id and a key shows both", async ({ page }) => {
  const [queue, text] = [unique("orders"), unique(markup)];
  await pushItems(queue, [{ transactionId: text }, { partition: text }]);
  await page.goto(address("streams"));
  await find(page, text);
  await expect(page).toHaveURL(address("find", { text }));
  await expect(row(page, "Messages", "ann")).toBeVisible();
  await expect(row(page, "Partitions", text)).toBeVisible();
});

test("an id leads to its dead letter after the message was deleted", async ({ page }) => {
  const queue = unique("emails");
  const { transactionId } = await api.deadLetter(queue, "ann", "mailer", "mailbox full", { subject: "welcome" });
  await api.post(`/api/v1/resources/queues/${queue}/purge`);
  await page.goto(address("streams"));
  await find(page, transactionId);
  await row(page, "Dead letters", "mailbox full").locator("time").click();
  await expect(page.getByText('subject: "welcome"')).toBeVisible();
});

test("part of a key is found in any letter case", async ({ page }) => {
  const [queue, part] = [unique("orders"), unique("Müller")];
  await pushItems(queue, [{ partition: `EU/${part}_7` }, { partition: `us/${part.toLowerCase()}-8` }, {}]);
  await page.goto(address("streams"));
  await find(page, ` "${part.toUpperCase()}" `);
  await expect(row(page, "Partitions", part)).toHaveCount(2);
  await expectAccessible(page);
  await find(page, `${part}_\u200b`);
  await expect(rows(page)).toHaveText([/^EU/]);
  await find(page, `eu/${part}_7`);
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(`EU/${part}_7`);

  await page.goto(address("search", { queue, name: "S/MÜLL" }));
  await expect(rows(page)).toHaveText([/^us/]);
});

test("part of a stored key is found in any letter case", async ({ page }) => {
  const namespace = unique("carts");
  for (const key of ["eu-Anna-1", "eu-Bob-2"])
    await api.call("PUT", `/api/v1/kv/${namespace}/${key}`, { value: 1, ttlSeconds: 3600 });
  await page.goto(address("keys", { namespace }));
  await page.getByLabel("Key contains").fill("aNNA");
  await page.keyboard.press("Enter");
  await expect(rows(page)).toHaveText([/^eu-Anna-1/]);
});

for (const [view, path, headerLabel] of [
  ["messages", "/api/v1/messages/search", "Header"],
  ["partition", "/api/v1/partitions/messages", "Filter by header"],
] as const) {
  test(`the search of the view "${view}" goes on by itself, stops, and continues after a failure`, async ({
    page,
    allowErrors,
  }) => {
    allowErrors(/ERR_FAILED/);
    const queue = unique("orders");
    await api.push(queue, "ann", ["kettle 1", "cup", "kettle 2", "cup", "kettle 3", "cup", "kettle 4", "cup"]);
    await api.refreshStats();
    const calls = await holdCalls(page, path);
    await page.goto(address(view, { queue, partition: "ann", contains: "KETTLE" }));
    await calls.release();
    await calls.release();
    await expect(progress(page)).toContainText(/2 matches in \d messages. Searching/);
    await expect(progress(page).getByRole("progressbar")).toHaveAttribute("value", /^[1-9]\d$/);

    await press(page, "Stop");
    await calls.release();
    await expectAccessible(page);
    await expect(progress(page)).toContainText(/2 matches.*Stopped/);
    expect(calls.held).toEqual([]);

    await press(page, "Continue");
    await (await calls.take()).abort();
    await expect(progress(page)).toContainText(/2 matches.*did not respond/);
    await page.unrouteAll();
    await press(page, "Try again");
    await expect(progress(page)).toHaveText("4 matches in 8 messages. The search is complete.");
    await expect(page.getByText(/kettle \d/)).toContainText(["kettle 4", "kettle 3", "kettle 2", "kettle 1"]);
  });

  test(`the search of the view "${view}" filters by header`, async ({ page, allowErrors }) => {
    allowErrors(/status of 400/);
    const queue = unique("orders");
    await pushItems(queue, [
      { payload: "red kettle", headers: { Source: "shop" } },
      { payload: "red cup", headers: { Source: "app" } },
      { payload: "blue cup", headers: { Source: "shop" } },
      { payload: "red plate" },
    ]);
    const found = page.getByText(/"(red|blue) /);
    const filter = async (header: string) => {
      await page.getByLabel(headerLabel, { exact: true }).fill(header);
      await page.keyboard.press("Enter");
    };
    await page.goto(address(view, { queue, partition: "ann" }));
    await filter("source=shop");
    await expect(found).toHaveText([/blue cup/, /red kettle/]);
    await page.goto(address(view, { queue, partition: "ann", contains: "red" }));
    await expect(found).toHaveCount(3);
    await filter("source");
    await expect(found).toHaveText([/red cup/, /red kettle/]);
    await expectAccessible(page);
    await filter("x".repeat(9000));
    await expect(page.getByRole("alert")).toContainText("header");
  });
}

test("a search ends when its view closes", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", ["cup", "cup", "cup"]);
  const calls = await holdCalls(page, "/api/v1/messages/search");
  await page.goto(address("messages", { queue, contains: "cup" }));
  await expect(progress(page)).toContainText("Searching");
  await page.getByRole("link", { name: "Streams" }).click();
  await expect(progress(page)).toBeHidden();
  await calls.release();
  await page.goto(address("messages", { queue }));
  await expect(rows(page)).toHaveCount(3);
  expect(calls.held).toEqual([]);
});

test("a search pauses after 100 matches", async ({ page }) => {
  const queue = unique("orders");
  await api.push(queue, "ann", Array<string>(199).fill("cup"));
  await page.goto(address("messages", { queue, contains: "cup" }));
  await expect(progress(page)).toContainText(/100 matches.*There may be more/);
  await press(page, "Find more");
  await expect(progress(page)).toContainText("The search is complete");
  await expect(rows(page)).toHaveCount(199);
});
