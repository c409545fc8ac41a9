import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";
import { defineConfig } from "@playwright/test";

/** Returns the browser that QUEEN_CHROMIUM names, or else the first one on the PATH. */
function findChromium(): string {
  if (process.env.QUEEN_CHROMIUM) return process.env.QUEEN_CHROMIUM;
  const folders = (process.env.PATH ?? "").split(delimiter);
  for (const name of ["chromium", "chromium-browser", "google-chrome"]) {
    for (const path of folders.map((folder) => join(folder, name))) {
      try {
        accessSync(path, constants.X_OK);
        return path;
      } catch {
        // Try the next folder.
      }
    }
  }
  throw new Error("Chromium is not on the PATH. Install it (apt install chromium) or set QUEEN_CHROMIUM to its path.");
}

export default defineConfig({
  testDir: "tests",
  globalSetup: "./tests/support/stack.ts",
  // The tests share one stack, and some of them set switches that affect all of it.
  workers: 1,
  forbidOnly: Boolean(process.env.CI),
  reporter: "list",
  // These limits only end a test that hangs. They must hold on a busy machine.
  timeout: 120_000,
  expect: { timeout: 30_000 },
  use: {
    locale: "en-US",
    timezoneId: "UTC",
    viewport: { width: 1280, height: 900 },
    screenshot: "only-on-failure",
    launchOptions: { executablePath: findChromium(), args: ["--disable-gpu", "--disable-quic"] },
  },
});
