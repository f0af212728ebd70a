/**
 * Photographs the dashboard under `mufakat bench` load, into docs/images. With a folder as its argument, it also writes
 * every page there, at both widths and in both colour schemes. Debian's fonts-inter has the typeface.
 */
import { join } from "node:path";
import type { Page } from "playwright-core";
import { connect } from "../../src/library/client/connect.ts";
import { DESKTOP, launchBrowser, PHONE, visit } from "../../test/support/telemetry/browser.ts";
import { cleanEnvironment, ProcessCluster } from "../../test/support/cluster/process-cluster.ts";
import { addSampleData } from "../../test/support/telemetry/sample-data.ts";
import { root } from "./command.ts";

const KEPT = new Set([
  "cluster-desktop-light",
  "queues-desktop-dark",
  "queue-desktop-dark",
  "locks-desktop-light",
  "failover-phone-dark",
]);
/** The load runs this long before the page opens, so the charts show the nodes' history. */
const CHART_MS = 120_000;
const [folder] = process.argv.slice(2);

async function photograph(page: Page, subject: string): Promise<void> {
  for (const [device, size] of Object.entries({ desktop: DESKTOP, phone: PHONE })) {
    for (const colorScheme of ["light", "dark"] as const) {
      const name = `${subject}-${device}-${colorScheme}`;
      if (folder === undefined && !KEPT.has(name)) continue;
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      await Bun.sleep(300);
      if (KEPT.has(name)) await page.screenshot({ path: join(root, "docs/images", `${name}.png`) });
      if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
    }
  }
}

/** Three named workers share a queue whose load rises and falls. */
async function serveOrders(load: AsyncDisposableStack, urls: string): Promise<void> {
  for (const name of ["shop-1:4182", "shop-2:3977", "shop-3:4051"]) {
    load
      .use(connect(urls, { name }))
      .queue("orders")
      .work(() => Bun.sleep(400), { concurrency: 4 });
  }
  const shop = load.use(connect(urls));
  await shop.call("schedules.set", { queue: "orders", schedule: "sweep", every: 30, overlap: "skip", data: "sweep" });
  const publish = (): void => {
    const length = Math.round(13 + 6 * Math.sin(performance.now() / 12_000));
    const messages = Array.from({ length }, (_, order) => ({ data: { order } }));
    shop.call("queues.publishBatch", { queue: "orders", messages }).catch(console.error);
  };
  load.adopt(setInterval(publish, 500), clearInterval);
}

await using cluster = await ProcessCluster.start({ size: 3, ledger: true });
await cluster.featureLevelRaised();
const urls = cluster.ids.map((id) => cluster.url(id)).join();
await using client = connect(urls);
await addSampleData(client);
await using browser = await launchBrowser();
const page = await browser.newPage();
page.on("pageerror", console.error);
await using load = new AsyncDisposableStack();
for (const [kind, outstanding] of Object.entries({ queue: "16", locks: "2", cache: "1", ledger: "1" })) {
  const command = [...cluster.program, "bench", kind, "--url", urls, "--outstanding", outstanding, "--duration", "600"];
  load.use(Bun.spawn(command, { env: cleanEnvironment(), stdout: "ignore" }));
}
await serveOrders(load, urls);
await Bun.sleep(CHART_MS);
await page.goto(`${cluster.url("node1")}/ui#queues`);
for (const hash of [
  "queues",
  "cluster",
  "locks",
  "jobs?name=bull:invoices",
  "cache",
  "ledger",
  "performance",
  "queues?name=orders",
]) {
  await visit(page, hash);
  if (hash === "cache") await page.getByRole("searchbox").fill("user:7");
  await Bun.sleep(2_500);
  await photograph(page, hash.includes("?") ? "queue" : hash);
}
await visit(page, "cluster");
await cluster.kill(await cluster.leader());
await Bun.sleep(2_000);
await photograph(page, "failover");
