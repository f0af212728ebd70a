/** Builds the documentation site from a copy of the project, and reads it in Chromium. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { appendFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { copyWorkingTree, runIn } from "../../support/consumer-projects.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { DESKTOP, launchBrowser, PHONE } from "../../support/telemetry/browser.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const BUILD_MS = 900_000;
/** GitHub Pages serves a project's site under such a path. */
const SITE_URL = "https://example.com/mufakat/";
const REPOSITORY = ["GITHUB_SERVER_URL=https://example.com", "GITHUB_REPOSITORY=team/mufakat"];
const PAGE_FOR_TERM = {
  "distributed lock": "guides/locks",
  "leader election": "guides/leader-election",
  "cache stampede": "guides/cache",
  "compare-and-set": "guides/cache",
  backpressure: "guides/managing-queues",
  "graceful shutdown": "guides/workers",
  "rolling upgrade": "operating/upgrade",
  "high availability": "operating/checklist",
  "replication factor": "operating/checklist",
  "split brain": "concepts/faq",
  "exactly-once": "concepts/faq",
  "point-in-time": "operating/backup",
  "disaster recovery": "operating/recover",
  RBAC: "operating/tokens",
  mTLS: "operating/secure",
  WebSocket: "reference/connection",
  webhook: "guides/push",
  "initial members": "operating/deploy",
  // What the users of other products type.
  DLQ: "guides/managing-queues",
  SETNX: "guides/from-redlock-or-etcd",
  "pub/sub": "concepts/faq",
  mutex: "guides/locks",
  "lock ttl": "guides/locks",
  rollback: "operating/upgrade",
  downgrade: "operating/upgrade",
  "lease keepalive": "guides/from-redlock-or-etcd",
  "Go client": "concepts/faq",
  "long polling": "guides/queues",
  "delayed job": "guides/jobs",
  ECONNREFUSED: "operating/troubleshoot",
};

describe.if(has("registry") && has("chromium"))("the documentation site", () => {
  const stack = new AsyncDisposableStack();
  let project: string;
  let site: string;
  let url: string;
  let browser: Browser;
  const build = () => runIn(site, "env", `SITE_URL=${SITE_URL}`, ...REPOSITORY, "npm", "run", "build");

  beforeAll(async () => {
    project = stack.use(temporaryDirectory()).path;
    site = join(project, "deploy/site");
    copyWorkingTree(project);
    for (const path of ["bench", "test", "SECURITY.md"]) {
      cpSync(join(projectRoot, path), join(project, path), { recursive: true });
    }
    await runIn(site, "npm", "ci", "--prefer-offline");
    await build();
    const served = join(project, "served");
    cpSync(join(site, "dist"), join(served, "mufakat"), { recursive: true });
    const fetch = async (request: Request) => {
      const file = Bun.file(served + new URL(request.url).pathname.replace(/\/$/, "/index.html"));
      return (await file.exists()) ? new Response(file) : new Response(null, { status: 404 });
    };
    url = `${stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch })).url.origin}/mufakat/`;
    browser = stack.use(await launchBrowser());
  }, BUILD_MS);
  afterAll(() => stack.disposeAsync());

  async function firstResults(page: Page, term: string): Promise<string[]> {
    const results = page.locator(".VPLocalSearchBox a.result");
    await page.fill("#localsearch-input", "");
    await results.first().waitFor({ state: "detached" });
    await page.fill("#localsearch-input", term);
    await results.first().waitFor();
    const links = await results.evaluateAll((all) => all.map((link) => link.getAttribute("href")!));
    return links.slice(0, 3).map((link) => link.replaceAll(/^\/mufakat\/docs\/|\.html.*/g, ""));
  }

  test("has no type errors", async () => {
    expect(await runIn(site, "npm", "run", "--silent", "typecheck")).toBe("");
  });

  describe.each([DESKTOP, PHONE])("at a width of $width", (viewport) => {
    test("the search finds each term's page among its first three results", async () => {
      await using page = await browser.newPage({ viewport });
      await page.goto(url, { waitUntil: "networkidle" });
      await page.getByRole("button", { name: "Search" }).click();
      const missed = [];
      for (const [term, wanted] of Object.entries(PAGE_FOR_TERM)) {
        const found = await firstResults(page, term);
        if (!found.includes(wanted)) missed.push({ term, found });
      }
      expect(missed).toEqual([]);
    });

    test.each(["concepts/fencing", "internals/architecture", "internals/cache-protocol"])(
      "%s draws its diagrams, and fits the screen",
      async (name) => {
        await using page = await browser.newPage({ viewport });
        const errors: Error[] = [];
        page.on("pageerror", (error) => errors.push(error));
        await page.goto(`${url}docs/${name}.html`);
        const count = readFileSync(join(project, `docs/${name}.md`), "utf8").split("```mermaid").length - 1;
        expect(count).toBeGreaterThan(0);
        await eventually(async () => (await page.locator("main figure svg").count()) === count, {
          deadlineMs: 60_000,
          what: () => `the diagrams: ${errors.join()}`,
        });
        expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(viewport.width);
      },
    );
  });

  test("shows the whole diagram of fencing on a small phone", async () => {
    await using page = await browser.newPage({ viewport: { width: 375, height: 667 } });
    await page.goto(`${url}docs/concepts/fencing.html`);
    await page.locator("main figure svg").waitFor({ timeout: 60_000 });
    expect(await page.locator("main figure").evaluate((figure) => figure.scrollWidth - figure.clientWidth)).toBe(0);
  });

  test("shows long lines of code in full on a desktop", async () => {
    await using page = await browser.newPage({ viewport: DESKTOP });
    await page.goto(`${url}docs/guides/locks.html`);
    const hidden = await page
      .locator("main pre")
      .evaluateAll((all) => all.map((pre) => pre.scrollWidth - pre.clientWidth));
    expect(new Set(hidden)).toEqual(new Set([0]));
  });

  test("leads from a page to the repository, and to the lines that the examples leave out", async () => {
    await using page = await browser.newPage();
    await page.goto(`${url}docs/install.html`);
    expect(await page.locator('main a[href="https://example.com/team/mufakat"]').count()).toBe(1);
    await page.goto(`${url}docs/guides/semaphores.html`);
    await page.locator("main blockquote a").click();
    await page.locator("main pre", { hasText: "const cluster = connect(" }).waitFor();
  });

  test("llms.txt links to the pages as Markdown", async () => {
    const links = [...(await (await fetch(`${url}llms.txt`)).text()).matchAll(/\]\((.+?)\)/g)].map(([, to]) => to!);
    expect(links).toContain(`${SITE_URL}docs/guides/locks.md`);
    for (const link of links) expect((await fetch(link.replace(SITE_URL, url))).status, link).toBe(200);
  });

  test("serves the files that pages link to", async () => {
    await using page = await browser.newPage();
    await page.goto(`${url}docs/`);
    const description = await page.getByRole("link", { name: "OpenAPI description" }).getAttribute("href");
    expect(await (await fetch(new URL(description!, url))).json()).toHaveProperty("openapi");
    await page.getByRole("link", { name: "examples/" }).click();
    await page.getByRole("link", { name: "lock.mjs" }).click();
    await page.locator("main code", { hasText: 'from "mufakat"' }).waitFor();
  });

  test.each(["none.md", "install.md#none"])(
    "the dead link %s fails the build",
    async (link) => {
      const path = join(project, "docs/start.md");
      const before = readFileSync(path);
      appendFileSync(path, `\n[a link](${link})\n`);
      await expect(build().finally(() => writeFileSync(path, before))).rejects.toThrow(/dead link[^]*none/);
    },
    BUILD_MS,
  );
});
