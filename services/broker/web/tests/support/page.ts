// Finds and operates the parts that many views have.
import { expect, type Locator, type Page } from "@playwright/test";

export const markup = "<img src=x onerror=alert(1)><script>alert(2)</script>";
export const longInteger = "12345678901234567891";

export const address = (view: string, params: Record<string, string> = {}) =>
  `/#/${view}?${new URLSearchParams(params).toString()}`;
export const row = (page: Page, table: string, text: string) =>
  page.getByRole("table", { name: table, exact: true }).getByRole("row").filter({ hasText: text });

/** Opens an action, checks what it announces, confirms it, and checks its result. */
export async function act(page: Page, within: Locator, label: string, announced: string | RegExp, result: string) {
  await within.getByRole("button", { name: label, exact: true }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(announced);
  await dialog.getByRole("button", { name: label, exact: true }).click();
  await expect(dialog).toContainText(result);
  await dialog.getByRole("button", { name: "Close" }).click();
}

export async function signIn(page: Page, value: string) {
  await page.getByLabel("Token").fill(value);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/** Enters a text into the search box of the header. */
export async function find(page: Page, text: string) {
  await page.getByRole("searchbox", { name: "Find a key" }).fill(text);
  await page.keyboard.press("Enter");
}
