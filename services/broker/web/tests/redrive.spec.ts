// Who receives a redrive, and how a replayed message is shown.
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, test, unique } from "./support";
import { act, address, markup, row } from "./support/page";

const choice = (page: Page, name: string) => page.getByRole("radio", { name });

/** Returns a queue with a message that mailer has given up, and that the other groups have completed. */
async function failedForMailer(others: string[]) {
  const queue = unique("orders");
  const original = await api.deadLetter(queue, "ada", "mailer", "mailbox full");
  for (const group of others) await api.ack((await api.pop(queue, "ada", group))[0]);
  return { queue, original };
}

async function pending(queue: string) {
  const { groups } = await api.get<{ groups: { consumerGroup: string; pending: number }[] }>(
    `/api/v1/resources/queues/${queue}/partitions/ada`,
  );
  return Object.fromEntries(groups.map((group) => [group.consumerGroup, group.pending]));
}

for (const table of ["Causes", "Dead letters"]) {
  test(`a redrive from "${table}" goes only to the group that failed, unless all are chosen`, async ({ page }) => {
    const { queue } = await failedForMailer(["billing", markup]);
    const failed = row(page, table, "mailbox full");
    const dialog = page.getByRole("dialog");
    await page.goto(address("dead-letters", { queue }));
    await act(page, failed, "Redrive", "That is mailer. No other group gets a repeat.", "Sent 1 message");
    expect(await pending(queue)).toEqual({ mailer: 1, billing: 0, [markup]: 0 });

    await api.ack((await api.pop(queue, "ada", "mailer"))[0], { status: "dlq", error: "mailbox full" });
    await page.getByRole("button", { name: "Refresh" }).click();
    await failed.getByRole("button", { name: "Redrive" }).click();
    await expect(dialog.getByRole("radio").first()).toBeChecked();
    await expect(choice(page, "Every group")).toHaveAccessibleDescription(
      /^(?!.*mailer)(?=.*<img)(?=.*billing).* would get a repeat/,
    );
    await choice(page, "Every group").check();
    await expect(dialog).toContainText("Every group of that queue receives");
    await expect(dialog.getByRole("button", { name: "Redrive" })).toBeEnabled();
    await expectAccessible(page);
    await dialog.getByRole("button", { name: "Redrive" }).click();
    await expect(dialog).toContainText("Sent 1 message");
    expect(await pending(queue)).toEqual({ mailer: 1, billing: 1, [markup]: 1 });
  });
}

test("a replay names its original in every view", async ({ page }) => {
  const { queue, original } = await failedForMailer(["billing"]);
  const main = page.getByRole("main");
  await api.post("/api/v1/dlq/redrive", { queue, onlyGroup: true });

  await page.goto(address("messages", { queue }));
  await row(page, "Messages", "Replay").locator("time").click();
  await expect(page.getByRole("region", { name: "Details" })).toContainText(
    `Replay of${original.transactionId}Only for the groupmailer`,
  );
  await expect(page.getByRole("table", { name: "Groups" }).locator("tbody tr")).toHaveText(["mailerPending"]);
  await page.getByRole("link", { name: "Show on the timeline" }).click();
  await expect(page.getByRole("listitem", { name: "Message #1" })).toContainText(`Replay of ${original.transactionId}`);

  await api.ack((await api.pop(queue, "ada", "mailer"))[0], { status: "dlq", error: "still full" });
  await page.goto(address("dead-letters", { queue }));
  await row(page, "Dead letters", "Replay still full").getByRole("link", { name: "still full" }).click();
  await main.getByRole("link", { name: original.transactionId }).click();
  await expect(main.getByRole("table").first()).toContainText(queue);
});

test("the dead letters of a deleted group are kept, and the dialogs say so", async ({ page, allowErrors }) => {
  allowErrors(/status of 409/);
  const { queue } = await failedForMailer(["billing"]);
  await api.deadLetter(queue, "bob", "billing", "card declined");
  await api.call("DELETE", `/api/v1/consumer-groups/mailer/queues/${queue}`);
  const kept = "because their group no longer reads the queue: 1.";
  await page.goto(address("dead-letters", { queue }));
  await act(page, page.getByRole("main"), "Redrive all", kept, `Sent 1 message to ${queue}.Skipped and kept, ${kept}`);
  await row(page, "Dead letters", "mailbox full").getByRole("button", { name: "Redrive" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Redrive" }).click();
  await expect(page.getByRole("alert")).toContainText("The group mailer no longer reads this queue.");
});

test("on a phone, every Redrive button is within the width of the screen", async ({ page }) => {
  const { queue } = await failedForMailer([]);
  await page.setViewportSize({ width: 360, height: 740 });
  await page.goto(address("dead-letters", { queue }));
  const buttons = page.getByRole("button", { name: "Redrive" });
  await expect(buttons).toHaveCount(3);
  for (const button of await buttons.all()) {
    expect(await button.evaluate((element) => element.getBoundingClientRect().right)).toBeLessThanOrEqual(360);
  }
  await expectAccessible(page);
  await act(page, row(page, "Dead letters", "mailbox full"), "Redrive", "1 message", "only for mailer");
});
