import { AxeBuilder } from "@axe-core/playwright";
import { expect, type Page } from "@playwright/test";

/** Fails if axe finds a serious or critical violation on the page as it is, in either theme. */
export async function expectAccessible(page: Page): Promise<void> {
  for (const colorScheme of ["dark", "light"] as const) {
    // Without motion, no colour is measured in the middle of a transition.
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    // The legacy mode saves a second page for each run. It only omits frames of other origins.
    const { violations } = await new AxeBuilder({ page })
      .setLegacyMode()
      .options({ resultTypes: ["violations"] })
      .analyze();
    const serious = violations
      .filter(({ impact }) => impact === "serious" || impact === "critical")
      .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html}: ${node.failureSummary ?? ""}`));
    expect(serious, `accessibility in the ${colorScheme} theme`).toEqual([]);
  }
}
