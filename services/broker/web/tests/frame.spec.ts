import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, stack, test, unique } from "./support";

const links = (page: Page) => page.getByRole("navigation", { name: "Views" }).getByRole("link");

async function loaded(page: Page) {
  await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
}

/** Returns the addresses of all views in the navigation. */
async function allViews(page: Page): Promise<string[]> {
  await page.goto("/");
  await loaded(page);
  return links(page).evaluateAll((all: HTMLAnchorElement[]) => all.map((link) => link.href));
}

/** Creates a queue that has one partition with a message. */
async function seed(prefix = "orders") {
  const names = { queue: unique(prefix), partition: unique("customer") };
  await api.push(names.queue, names.partition, [{ note: "first order" }]);
  await api.refreshStats();
  return names;
}

test("the dashboard works behind a proxy that strips a path prefix", async ({ page, allowErrors }) => {
  const prefix = "/tools/queen";
  const outside: string[] = [];
  const proxy = createServer((incoming, outgoing) => {
    const path = incoming.url ?? "";
    if (!path.startsWith(prefix)) {
      outside.push(path);
      outgoing.writeHead(404).end();
      return;
    }
    const forwarded = request(
      stack().url + path.slice(prefix.length),
      { method: incoming.method, headers: incoming.headers },
      (response) => {
        response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers));
      },
    );
    incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const base = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${prefix}`;
  const { queue, partition } = await seed();
  const view = `#/partition?queue=${queue}&partition=${partition}`;
  try {
    await page.goto(`${base}/${view}`);
    await expect(page.getByRole("main")).toContainText("first order");
    expect(outside).toEqual([]);

    // The browser may ask for the assets before the page has added the slash.
    allowErrors(/\/tools\/assets\//);
    await page.goto(base + view, { waitUntil: "commit" });
    await expect(page).toHaveURL(`${base}/${view}`);
    await expect(page.getByRole("main")).toContainText("first order");
  } finally {
    await page.close();
    proxy.closeAllConnections();
    proxy.close();
  }
});

test("the policy blocks an injected script", async ({ page, allowErrors }) => {
  allowErrors(/Content Security Policy/);
  await page.goto("/");
  const ran = await page.evaluate(() => {
    document.body.append(Object.assign(document.createElement("script"), { textContent: "window.injected = true" }));
    return "injected" in window;
  });
  expect(ran).toBe(false);
});

test("a failed call stays visible beside the last good data", async ({ page, allowErrors }) => {
  allowErrors(/status of 503/);
  const { queue, partition } = await seed();
  await page.goto(`/#/partition?queue=${queue}&partition=${partition}`);
  await expect(page.getByRole("main")).toContainText("first order");
  await loaded(page);

  await page.route("**/api/**", (route) => route.fulfill({ status: 503, json: { error: "the database is away" } }));
  await page.getByRole("button", { name: "Refresh" }).click();
  const failures = page.getByRole("alert").filter({ hasText: "the database is away" });
  await expect(failures.filter({ hasText: "Showing the data of" }).first()).toBeVisible();
  await expect(page.getByRole("main")).toContainText("first order");

  await page.unrouteAll();
  await page.getByRole("button", { name: "Refresh" }).click();
  await expect(failures).toHaveCount(0);
});

test("an open tab makes a bounded number of calls, and a hidden one none", async ({ page }) => {
  test.slow(); // it steps through a minute in every view
  const maxCallsPerMinute = 72;
  await Promise.all(Array.from({ length: 12 }, () => seed()));
  await page.addInitScript(() => {
    const calls = { started: 0, running: 0 };
    const send = window.fetch.bind(window);
    Object.assign(window, { calls });
    window.fetch = async (...args) => {
      calls.started++;
      calls.running++;
      try {
        const response = await send(...args);
        await response.clone().text();
        return response;
      } finally {
        calls.running--;
      }
    };
  });
  const calls = () => page.evaluate(() => (window as unknown as { calls: { started: number; running: number } }).calls);
  // A tick is skipped while a call is under way, so each step of the clock waits for the calls.
  const settled = async () => {
    for (let last = -1; ;) {
      const { started, running } = await calls();
      if (running === 0 && started === last) return started;
      last = running === 0 ? started : -1;
    }
  };
  const callsInAMinute = async () => {
    const before = await settled();
    for (let step = 0; step < 12; step++) {
      await page.clock.fastForward(5000);
      await settled();
    }
    return (await settled()) - before;
  };

  await page.clock.install();
  for (const view of await allViews(page)) {
    await page.goto(view);
    await loaded(page);
    expect(await callsInAMinute(), view).toBeLessThanOrEqual(maxCallsPerMinute);
  }

  await page.goto("/#/");
  await loaded(page);
  expect(await callsInAMinute()).toBeGreaterThan(0);
  await page.getByLabel("Live", { exact: true }).uncheck();
  expect(await callsInAMinute(), "with live updates off").toBe(0);
  await page.getByLabel("Live", { exact: true }).check();
  // A headless browser never hides a tab.
  await page.evaluate(() => Object.defineProperty(document, "hidden", { value: true }));
  expect(await callsInAMinute(), "in a hidden tab").toBe(0);
});

test("the keyboard alone finds a partition", async ({ page }) => {
  const { queue, partition } = await seed();
  await page.goto("/#/streams");
  await loaded(page);
  await page.keyboard.press("Tab");
  await expect(page.getByRole("button", { name: "Skip to the content" })).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(page.getByRole("main")).toBeFocused();

  await page.keyboard.press("/");
  await expect(page.getByRole("searchbox", { name: "Find a key" })).toBeFocused();
  await page.keyboard.type(partition);
  await page.keyboard.press("Enter");
  await expect(page).toHaveURL(new RegExp(`#/partition\\?.*queue=${queue}`));
  await expect(page.getByRole("main")).toContainText("first order");
});

test("the navigation has groups, and on a phone opens from a button", async ({ page }) => {
  const consumers = page.getByRole("navigation", { name: "Views" }).getByRole("group", { name: "Consumers" });
  const menu = page.getByRole("button", { name: "Menu" });
  await page.goto("/");
  await expect(consumers.getByRole("link")).toHaveText(["Groups", "Webhooks", "Streams"]);
  await expect(menu).toBeHidden();

  await page.setViewportSize({ width: 360, height: 740 });
  await expect(links(page)).toHaveCount(0);
  await menu.click();
  for (const link of await links(page).all()) await expect(link).toBeInViewport({ ratio: 1 });
  await expectAccessible(page);
  await consumers.getByRole("link", { name: "Streams" }).click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Streams");
  await expect(links(page)).toHaveCount(0);
});

test("no view scrolls sideways on a phone", async ({ page }) => {
  const { queue, partition } = await seed("a".repeat(120));
  await api.halt(queue, partition, "billing", "b".repeat(300));
  await api.deadLetter(queue, "other", "billing", "c".repeat(300));
  await api.refreshStats();
  const all = await allViews(page);
  await page.setViewportSize({ width: 360, height: 740 });
  const details = ["queue?", "group?group=billing&", `partition?partition=${partition}&`, "dead-letters?"].map(
    (view) => `/#/${view}queue=${queue}`,
  );
  for (const view of [...all, ...details]) {
    await page.goto(view);
    await loaded(page);
    const overflow = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
    expect.soft(overflow, view).toBe(0);
  }
  await expectAccessible(page);
});
