import { api, expect, expectAccessible, stack, test, unique } from "./support";
import { act, address, longInteger, markup, row } from "./support/page";

const path = (queue: string, key: string) => `/api/v1/schedules/${queue}/${encodeURIComponent(key)}`;

test("a schedule is created, paused, edited, resumed and deleted, and its payload stays as typed", async ({
  page,
  allowErrors,
}) => {
  allowErrors(/status of 400/);
  const queue = unique("reports");
  const key = `daily/${markup}`;
  // Parsing would change the numbers, move the numeric name to the front, and undo the escape.
  const payload = String.raw`{"id":${longInteger},"7":[1.50,{"payload":"},\"\u00e9"}]}`;
  const headers = { source: markup };
  const expectStored = async (members: Record<string, unknown>) => {
    const text = await (await fetch(stack().url + path(queue, key))).text();
    expect(text).toContain(payload);
    expect(JSON.parse(text)).toMatchObject({ partition: "ada", headers, ...members });
  };

  await page.goto(address("schedules"));
  await page.getByRole("button", { name: "Create schedule" }).click();
  const dialog = page.getByRole("dialog");
  const input = (name: string) => dialog.getByRole("textbox", { name });
  await dialog.getByLabel("Create the queue").check();
  await input("Queue").fill(queue);
  await input("Key").fill(key);
  await input("Partition").fill("ada");
  await input("Cron expression").fill("61 9 * * *");
  await dialog.getByLabel("Time zone").fill("Asia/Tokyo");
  await input("Payload").fill(payload);
  await input("Headers").fill(JSON.stringify(headers));
  await dialog.getByRole("button", { name: "Create schedule" }).click();
  await expect(dialog.getByRole("alert")).toContainText("61");
  await input("Cron expression").fill("30 9 29 2 *");
  await dialog.getByRole("button", { name: "Create schedule" }).click();
  await expect(dialog).toContainText(/fires next at \d+-02-29 00:30:00/);
  await dialog.getByRole("link", { name: "Open it" }).click();

  const listed = row(page, "Schedules", key);
  await expect(listed).toContainText(`id: ${longInteger}`);
  await expect(listed.getByRole("group", { name: "Headers" }).getByRole("definition")).toHaveText(markup);
  await act(page, listed, "Pause", "no messages", "The schedule was paused.");
  await expect(listed.getByRole("cell")).toContainText([key, "30 9 29 2 *", "Asia/Tokyo", "Paused"]);
  await expectStored({ cron: "30 9 29 2 *", timezone: "Asia/Tokyo", paused: true });

  await listed.getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Timing").selectOption("Interval");
  await input("Every").fill("0");
  await expect(dialog).toContainText("at least 1 second");
  await input("Every").fill("1.5");
  await expect(dialog).toContainText("every 1 h 30 min");
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByRole("button", { name: "Close" }).click();
  await expectStored({ cron: null, everyMs: 5_400_000, paused: true });

  await act(page, listed, "Resume", "every 1 h 30 min", "It fires next at");
  await expectStored({ everyMs: 5_400_000, paused: false });
  await page.getByRole("link", { name: key }).click();
  await act(page, listed, "Delete", "no more messages", "The schedule was deleted.");
  expect(await api.get(`/api/v1/schedules/${queue}`)).toMatchObject({ rows: [] });
});

test("schedules are paged and filtered, and a new one cannot replace another", async ({ page, allowErrors }) => {
  allowErrors(/status of 404/);
  const queue = unique("refills");
  const keys = [...Array.from({ length: 51 }, (_, i) => `customer-${100 + i}`), "report"];
  for (const key of keys) await api.call("PUT", path(queue, key), { everyMs: 1000, paused: true, payload: 1 });

  await page.goto(address("schedules"));
  await expect(row(page, "Queues with schedules", queue).getByRole("cell")).toHaveText([queue, "52", "52", "0", "–"]);
  await page.getByRole("link", { name: queue }).click();
  const shown = page.getByRole("table", { name: "Schedules" }).locator(".fold > a");
  await page.getByRole("link", { name: "Next page" }).click();
  await expect(shown).toHaveText(["customer-150", "report"]);
  await page.getByLabel("Key starts with").fill("customer-10");
  await page.getByRole("button", { name: "Apply" }).click();
  await expect(shown).toHaveText(keys.slice(0, 10));

  await page.getByRole("button", { name: "Create schedule" }).click();
  await page.getByRole("dialog").getByLabel("Key").fill("report");
  await expect(page.getByRole("dialog")).toContainText('The schedule "report" exists already.');
});
