import { api, expect, expectAccessible, test, unique } from "./support";
import { act, address, row } from "./support/page";

test("an old staging backlog is a finding, appears on its queue and in System, and a purge counts it", async ({ page }) => {
  const queue = unique("<b>invoices");
  await api.push(queue, "ada", [1]);
  // The sweeper leaves a row where it is while it lacks the row's key.
  api.sql(
    `BEGIN;
     SELECT queen.send(:'queue', '2');
     SELECT queen.send(:'queue', '3', deliver_at => now() + interval '1 day') FROM generate_series(1, 2);
     UPDATE queen.log_staged SET key_id = 'unknown', created_at = now() - interval '2 hours' WHERE queue = :'queue';
     COMMIT;`,
    { queue },
  );
  const figures = [queue, "1", /^2 h/, "2"];

  await page.goto(address("system", { tab: "staging" }));
  await expect(row(page, "Staging backlog", queue).getByRole("cell")).toHaveText(figures);
  await page.getByRole("link", { name: "Overview" }).click();
  const finding = page.getByRole("list", { name: "Findings" }).getByRole("listitem").filter({ hasText: "queen.send" });
  await expect(finding).toContainText(/sweeper.*read its log/);
  await expect(row(page, "Staging backlog", queue).getByRole("cell")).toHaveText(figures);

  await finding.getByRole("link", { name: queue }).click();
  const notice = page.getByRole("status").filter({ hasText: "Staging backlog" });
  await expect(notice).toContainText(/1 message is due, and the oldest has waited for 2 h.*2 messages are to be delivered later/);
  await expectAccessible(page);
  await act(page, page.getByRole("main"), "Purge", /deletes 4 messages.*includes 3 staged messages/, "Deleted 4 messages.");
  await expect(notice).toHaveCount(0);
});

test("a dead letter of queen.send is explained, and can be redriven", async ({ page }) => {
  const queue = unique("invoices");
  // The constraint makes storing the message fail for good.
  api.sql(
    `ALTER TABLE queen.log_partitions ADD CONSTRAINT broken CHECK (name <> :'queue' OR last_offset < 0) NOT VALID;
     SELECT queen.send(:'queue', '1', partition => :'queue', headers => '{"source":"billing"}');`,
    { queue },
  );
  await expect.poll(() => api.get(`/api/v1/dlq?queue=${queue}`)).toMatchObject({ messages: [{ consumerGroup: "__send__" }] });
  api.sql("ALTER TABLE queen.log_partitions DROP CONSTRAINT broken");

  await page.goto(address("dead-letters", { queue }));
  const listed = row(page, "Dead letters", "(queen.send)");
  await listed.getByRole("link").first().click();
  await expect(listed).toContainText("This message from a delayed push, queen.send or a schedule could not be stored.");
  await expect(listed.getByRole("group", { name: "Headers" })).toContainText("billing");
  await listed.getByRole("link", { name: queue, exact: true }).click();
  await expect(page.getByRole("list", { name: "Messages" })).toContainText("Dead letter of (queen.send)");

  await page.goBack();
  await act(page, listed, "Redrive", "sends 1 message", "Sent 1 message");
  expect(await api.pop(queue, queue, "accounting")).toMatchObject([{ headers: { source: "billing" } }]);
});
