import { type Browser, chromium, type Locator, type Page } from "playwright-core";

const executablePath = Bun.which("chromium") ?? "";

export const DESKTOP = { width: 1280, height: 920 };
export const PHONE = { width: 390, height: 844 };

export function launchBrowser(): Promise<Browser> {
  if (executablePath === "") throw new Error("This needs `chromium` on the PATH.");
  // Playwright already turns background traffic off. The rule keeps any that remains on this machine.
  const offline = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1";
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--no-proxy-server", offline] });
}

export function card(page: Page, title: string): Locator {
  return page.locator(`section[aria-label="${title}"]`);
}

/** Opens one of the dashboard's pages without reloading. */
export async function visit(page: Page, hash: string): Promise<void> {
  await page.evaluate((wanted) => void (location.hash = wanted), hash);
  await page.locator("h1", { hasText: hash.split("?")[0]! }).waitFor();
}
