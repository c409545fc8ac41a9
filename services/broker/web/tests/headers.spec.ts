import { api, expect, test, unique } from "./support";
import { address, markup } from "./support/page";

test("headers that are typed into a push are shown as text, and a copy keeps them", async ({ page }) => {
  const names = { queue: unique("orders"), partition: "ada" };
  const headers = { [markup]: `two\nlines ${markup}` };
  await api.configure(names.queue);
  await page.goto(address("queue", { queue: names.queue }));
  await page.getByRole("button", { name: "Push message" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Partition").fill("ada");
  await dialog.getByLabel("Headers").fill('{"attempt": 1}');
  await expect(dialog).toContainText('The value of the header "attempt" must be text');
  await expect(dialog.getByRole("button", { name: "Push message" })).toBeDisabled();
  await dialog.getByLabel("Headers").fill(JSON.stringify(headers));
  await dialog.getByRole("button", { name: "Push message" }).click();
  await dialog.getByRole("link", { name: "Open the partition" }).click();

  const expectHeaders = async (role: "group" | "region") => {
    const list = page.getByRole(role, { name: "Headers" });
    await expect(list.getByRole("term")).toHaveText(Object.keys(headers));
    await expect(list.getByRole("definition")).toHaveText(Object.values(headers));
  };
  await page.getByRole("listitem", { name: "Message #0" }).locator("summary").click();
  await expectHeaders("group");
  await page.getByRole("link", { name: "#0", exact: true }).click();
  await expectHeaders("region");
  await page.getByLabel("Hide payloads").check();
  await expect(page.getByRole("main")).not.toContainText(markup);

  await page.getByRole("button", { name: "Push a copy" }).click();
  await dialog.getByRole("button", { name: "Push a copy" }).click();
  await expect(dialog).toContainText("The message was stored");
  const popped = await api.pop(names.queue, "ada", "mailer", 2);
  expect(popped).toMatchObject([{ headers }, { headers }]);

  await api.ack(popped[0], { status: "dlq", error: "mailbox full" });
  await page.goto(address("dead-letters", names));
  await page.getByRole("table", { name: "Dead letters" }).getByRole("link", { name: "mailbox full" }).click();
  await expectHeaders("group");
});
