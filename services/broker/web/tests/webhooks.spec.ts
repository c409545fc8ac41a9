import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "@playwright/test";
import { api, test as base, expect, expectAccessible, stack, token, unique } from "./support";
import { act, address, markup, row, signIn } from "./support/page";

interface Endpoint {
  url: string;
  /** The status of the next responses. Null leaves a request without one. */
  status: number | null;
  requests: IncomingHttpHeaders[];
}

const test = base.extend<{ endpoint: Endpoint; queue: string }>({
  // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from this pattern
  endpoint: async ({}, use) => {
    const server = createServer((request, response) => {
      endpoint.requests.push(request.headers);
      if (endpoint.status !== null) response.writeHead(endpoint.status).end(`Unknown customer ${markup}`);
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const endpoint: Endpoint = {
      url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`,
      status: 204,
      requests: [],
    };
    await use(endpoint);
    server.close().closeAllConnections();
  },
  // eslint-disable-next-line @typescript-eslint/no-unused-vars -- the dependency keeps the endpoint open until its webhooks are deleted
  queue: async ({ endpoint }, use) => {
    const queue = unique("orders");
    await use(queue);
    await api.call("DELETE", `/api/v1/resources/queues/${queue}`);
  },
});

const put = (queue: string, group: string, settings: object) =>
  api.call("PUT", `/api/v1/webhooks/${queue}/${encodeURIComponent(group)}`, settings);
const card = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const stat = (page: Page, label: string) => page.locator(".stats > div").filter({ hasText: label });

test("a failing webhook is found, tested and retried, and its texts stay text", async ({ page, queue, endpoint }) => {
  const group = `a/b ${markup}`;
  endpoint.status = 500;
  await put(queue, group, {
    url: `${endpoint.url}?key=private-key`,
    headers: { Authorization: "private-token" },
    filter: { type: ["paid", markup] },
    ratePerSecond: 12.5,
    retryLimit: 1,
    retryDelay: 100,
  });
  await api.post("/api/v1/push", { items: [{ queue, partition: markup, payload: 1, headers: { type: "paid" } }] });

  const main = page.getByRole("main");
  await page.goto(address("webhooks", { queue }));
  await expect(row(page, "Webhooks", group)).toContainText("Failing 1 halted");
  await expect(main).not.toContainText("private-");
  await page.getByRole("link", { name: group }).click();
  await expect(card(page, "Summary")).toContainText("1 halted partition");
  const webhookPage = page.url();
  await page.goto("/");
  await card(page, "Verdict")
    .getByRole("link", { name: `${queue}" is failing` })
    .click();
  await expect(page).toHaveURL(webhookPage);
  await expect(row(page, "Recent errors", markup)).toHaveCount(2);
  await expect(row(page, "Recent errors", markup).first().getByRole("cell")).toHaveText([/\d/, /500/, markup, "#0", "2"]);
  await expect(row(page, "Recent errors", markup).first()).toContainText(`Unknown customer ${markup}`);
  await expect(card(page, "Settings").getByRole("definition")).toContainText([endpoint.url, "Authorization", markup]);
  await expect(card(page, "Limits and retries")).toContainText("12.5 per second");
  await expect(row(page, "Failing partitions", markup)).toContainText("Halted");
  await expect(main).not.toContainText("private-");
  await expectAccessible(page);
  await row(page, "Failing partitions", markup).getByRole("link").click();
  await expect(main).toContainText("1 of 1 retries used");
  await page.goBack();

  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Send test" }).click();
  await dialog.getByRole("button", { name: "Send test" }).click();
  await expect(dialog.getByRole("alert")).toContainText(/The test failed after .*: [^.]*500/);
  endpoint.status = 204;
  await dialog.getByRole("button", { name: "Send test" }).click();
  await expect(dialog).toContainText("The endpoint responded with 204");
  await expect(dialog).toContainText(String(endpoint.requests.at(-1)?.["webhook-id"]));
  await dialog.getByRole("button", { name: "Close" }).click();

  await expect(stat(page, "Last success")).toContainText("None yet");
  await act(page, main, "Retry all", "1 halted partition", "Retrying");
  await expect(card(page, "Summary")).toHaveText("Active. A broker runs this webhook.");
  await expect(stat(page, "Last success").locator("time")).toBeVisible();
});

test("a repaired webhook is retried without waiting for its delay", async ({ page, queue, endpoint }) => {
  endpoint.status = 500;
  await put(queue, "billing", { url: endpoint.url, retryDelay: 3_600_000 });
  await api.push(queue, "ada", [1]);
  await page.goto(address("webhook", { queue, group: "billing" }));
  await expect(row(page, "Failing partitions", "ada")).toContainText("Waits to retry");
  endpoint.status = 204;
  await act(page, page.getByRole("main"), "Retry all", "1 partition waits for a retry", "Ended the retry delay of 1 partition.");
  await expect(stat(page, "Last success").locator("time")).toBeVisible();
});

test("a webhook that got a 410 is resumed, paused and deleted", async ({ page, queue, endpoint, allowErrors }) => {
  endpoint.status = 410;
  await put(queue, "billing", { url: endpoint.url, timeoutMs: 600_000 });
  await api.push(queue, "ada", [1, 2]);
  const main = page.getByRole("main");
  await page.goto(address("webhook", { queue, group: "billing" }));
  await expect(card(page, "Summary")).toContainText("Paused. The last response was 410");

  endpoint.status = null;
  await act(page, main, "Resume", "2 pending messages", "The group is resumed.");
  await expect(stat(page, "Requests under way").getByRole("definition")).toHaveText(["1 of 16", /on the broker \S+/]);
  await act(page, main, "Pause", "2 pending messages", "The group is paused");
  await expect(card(page, "Summary")).toContainText("Paused.");

  allowErrors(/status of 404/);
  await act(page, main, "Delete", "2 pending messages will not be sent", "The webhook was deleted.");
  await expect(page.getByRole("heading", { name: "Webhooks" })).toBeVisible();
  await page.goBack();
  await expect(main).toContainText("has no webhook with this name");
});

test("a group and a queue link to their webhooks, and count them before a deletion", async ({ page, queue, endpoint }) => {
  const main = page.getByRole("main");
  const dialog = page.getByRole("dialog");
  await api.push(queue, "ada", [1]);
  await api.pop(queue, "ada", "workers");
  await Promise.all(
    ["audit", "billing", "mail"].map((group) => put(queue, group, { url: endpoint.url, subscriptionMode: "new" })),
  );

  await page.goto(address("group", { queue, group: "workers" }));
  await page.getByRole("button", { name: "Delete" }).click();
  await expect(dialog).toContainText("A consumer that is still running");
  await expect(dialog).not.toContainText("webhook");

  await page.goto(address("group", { queue, group: "billing" }));
  await page.getByRole("link", { name: "Open its webhook" }).click();
  await page.getByRole("link", { name: "Its consumer group" }).click();
  await expect(page.getByRole("link", { name: "Open its webhook" })).toBeVisible();
  await act(page, main, "Delete", "also deletes its 1 webhook,", "The group is deleted.");
  await expect(page.getByRole("heading", { name: "Groups" })).toBeVisible();

  await page.goto(address("queue", { queue }));
  await main.getByRole("link", { name: "Webhooks" }).click();
  await expect(row(page, "Webhooks", queue)).toContainText(["audit", "mail"]);
  await page.goBack();
  await act(page, main, "Delete queue", "also deletes its 2 webhooks", "The queue was deleted");
  await expect(page.getByRole("heading", { name: "Queues" })).toBeVisible();
  await page.goto(address("webhooks", { queue }));
  await expect(main).toContainText("This queue has no webhooks.");
  await expect(main.getByRole("code")).toContainText("/api/v1/webhooks/example/");
});

test("a broker with webhooks off says so, and offers each role only what it may do", async ({
  context,
  queue,
  endpoint,
  allowErrors,
}) => {
  allowErrors(/status of 401.*auth\/me/);
  await put(queue, "billing", { url: endpoint.url });
  for (const [role, buttons] of [
    ["read-only", []],
    ["read-write", ["Pause"]],
    ["admin", ["Pause", "Delete"]],
  ] as const) {
    const page = await context.newPage();
    const main = page.getByRole("main");
    await page.goto(stack().secureUrl + address("webhooks", { queue }));
    await signIn(page, token(role));
    await expect(main).toContainText("Webhooks are off on this broker");
    await page.getByRole("link", { name: "billing" }).click();
    await expect(card(page, "Settings").getByRole("definition").first()).toHaveText(
      role === "admin" ? endpoint.url : new URL(endpoint.url).origin,
    );
    await expect(main).toContainText("Webhooks are off on this broker");
    await expect(main.getByRole("button")).toHaveText(buttons);
    await page.close();
  }
});
