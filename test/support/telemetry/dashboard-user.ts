import { expect } from "bun:test";
import type axe from "axe-core";
import type { Locator, Page } from "playwright-core";
import { DESKTOP, PHONE } from "./browser.ts";

/** What a user does and sees on the dashboard. @param page gives the page, which may be opened later */
export function dashboardUser(page: () => Page) {
  async function shows(where: Locator, text: string | RegExp): Promise<void> {
    await where
      .filter({ hasText: text })
      .first()
      .waitFor()
      .catch(async (cause: unknown) => {
        throw new Error(`no ${String(text)} in: ${await page().innerText("body")}`, { cause });
      });
  }

  function button(name: string, within: Page | Locator = page()): Locator {
    return within.locator(`button:text-is("${name}")`).first();
  }

  function tab(state: string): Locator {
    return page().locator("nav.tabs a", { hasText: new RegExp(`^${state} [\\d,]+$`) });
  }

  /** @param request the text of the confirming button */
  async function confirm(request: string, result: string): Promise<void> {
    await page().locator("dialog .solid:enabled", { hasText: request }).press("Enter");
    await shows(page().locator(".toast"), result);
    await page().locator("dialog").waitFor({ state: "detached" });
  }

  async function act(name: string, result: string, within: Page | Locator = page()): Promise<void> {
    await button(name, within).press("Enter");
    await confirm("", result);
  }

  async function signIn(token: string): Promise<void> {
    await page().locator("[type=password]").fill(token);
    await page().keyboard.press("Enter");
  }

  async function expectNoOverflow(): Promise<void> {
    expect(await page().evaluate(() => document.documentElement.scrollWidth)).toBe(page().viewportSize()!.width);
  }

  async function expectAccessible(): Promise<void> {
    const { violations } = await page().evaluate<axe.AxeResults>(`axe.run({ reporter: "no-passes", preload: false })`);
    expect(
      violations.map(({ id, nodes }) => `${page().url()} ${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`),
    ).toEqual([]);
    await expectNoOverflow();
  }

  async function expectBothLooksAccessible(): Promise<void> {
    for (const [size, colorScheme] of [
      [PHONE, "dark"],
      [DESKTOP, "light"],
    ] as const) {
      await page().setViewportSize(size);
      await page().emulateMedia({ colorScheme });
      await expectAccessible();
    }
  }

  return { shows, button, tab, confirm, act, signIn, expectAccessible, expectBothLooksAccessible, expectNoOverflow };
}
