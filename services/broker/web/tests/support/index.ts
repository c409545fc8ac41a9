// What the browser tests import: Playwright's test with our fixtures, and the helpers.
import { basename, join } from "node:path";
import { test as base, expect, type BrowserContext } from "@playwright/test";
import { stack } from "./stack";

export * as api from "./api";
export { unique } from "./api";
export { expectAccessible } from "./axe";
export { token } from "./tokens";
export { expect, stack };

/** Serves the dashboard from a folder instead of the broker's embedded copy, under the broker's policy. */
async function serveFrom(context: BrowserContext, dist: string) {
  const policy = (await fetch(stack().url, { method: "HEAD" })).headers.get("content-security-policy");
  const headers: Record<string, string> = policy ? { "content-security-policy": policy } : {};
  await context.route(
    (url) => url.pathname === "/" || url.pathname.startsWith("/assets/"),
    (route) => {
      const { pathname } = new URL(route.request().url());
      return route.fulfill({
        headers,
        path: pathname === "/" ? join(dist, "index.html") : join(dist, "assets", basename(pathname)),
      });
    },
  );
}

interface Fixtures {
  /**
   * Permits console errors that match. Chromium logs one for each failed call, such as "status of
   * 404". Any other console error, uncaught exception, alert or request to another host fails the
   * test. Violations of the content security policy are console errors.
   */
  allowErrors: (pattern: RegExp) => void;
}

export const test = base.extend<Fixtures>({
  // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from this pattern
  baseURL: async ({}, use) => {
    await use(stack().url);
  },
  allowErrors: [
    async ({ context }, use) => {
      const errors: string[] = [];
      const allowed: RegExp[] = [];
      context.on("console", (message) => {
        if (message.type() === "error") errors.push(`${message.text()} (${message.location().url})`);
      });
      context.on("weberror", (event) => errors.push(`uncaught: ${event.error().stack ?? event.error().message}`));
      context.on("dialog", (dialog) => {
        errors.push(`a script opened a dialog: ${dialog.type()} ${dialog.message()}`);
        void dialog.dismiss();
      });
      await context.route(
        (url) => url.hostname !== "127.0.0.1",
        (route) => {
          errors.push(`request to another host: ${route.request().url()}`);
          return route.abort();
        },
      );
      if (process.env.QUEEN_WEB_DIST) await serveFrom(context, process.env.QUEEN_WEB_DIST);
      await use((pattern) => allowed.push(pattern));
      expect(
        errors.filter((error) => !allowed.some((pattern) => pattern.test(error))),
        "errors in the browser",
      ).toEqual([]);
    },
    { auto: true },
  ],
});
