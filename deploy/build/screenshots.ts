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
import { BullmqApp } from "../../test/support/jobs/bullmq-app.ts";
import { mail, mailWorker, MISTYPED } from "../../test/support/telemetry/sample-shop.ts";
import { root } from "./command.ts";

const KEPT = new Set([
  "cluster-desktop-light",
  "overview-desktop-dark",
  "job-queue-desktop-light",
  "job-desktop-light",
  "queue-desktop-dark",
  "locks-desktop-light",
  "failover-phone-dark",
]);
/** The load runs this long before the page opens, so the charts show the nodes' history. */
const CHART_MS = 600_000;
const BENCH_MS = 90_000;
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

/** A shop sends mail, and its mail server refuses most of it for a while. @returns the id of a job with a wrong address */
async function sendMails(load: AsyncDisposableStack, urls: string): Promise<string> {
  const app = load.use(new BullmqApp(connect(urls)));
  const queue = app.queue("mail");
  const startMs = performance.now();
  const share = (): number => (performance.now() - startMs) / CHART_MS;
  const isDown = (): boolean => share() > 0.55 && share() < 0.8;
  await queue.setGlobalRateLimit(33, 1_000);
  await queue.upsertJobScheduler("daily-digest", { pattern: "0 7 * * *", tz: "Asia/Jakarta" }, mail(1));
  for (const name of ["mailer-1", "mailer-2"]) mailWorker(app, ({ customer }) => isDown() && customer.id % 3 > 0, name);
  let added = 0;
  const add = (): void => {
    const length = Math.round(26 + 5 * Math.sin(7 * share()));
    queue.addBulk(Array.from({ length }, () => mail(++added))).catch(console.error);
  };
  load.adopt(setInterval(add, 1_000), clearInterval);
  const { name, data, opts } = mail(0, MISTYPED.address);
  return (await queue.add(name, data, opts)).id ?? "";
}

await using cluster = await ProcessCluster.start({ size: 3, ledger: true });
await cluster.featureLevelRaised();
const urls = cluster.ids.map((id) => cluster.url(id)).join();
await using client = connect(urls);
await using browser = await launchBrowser();
const page = await browser.newPage();
page.on("pageerror", console.error);
await using load = new AsyncDisposableStack();
await serveOrders(load, urls);
const mistyped = await sendMails(load, urls);
await Bun.sleep(CHART_MS - BENCH_MS);
for (const [kind, outstanding] of Object.entries({ queue: "16", locks: "2", cache: "1", ledger: "1" })) {
  const command = [...cluster.program, "bench", kind, "--url", urls, "--outstanding", outstanding, "--duration", "600"];
  load.use(Bun.spawn(command, { env: cleanEnvironment(), stdout: "ignore" }));
}
await addSampleData(client);
await Bun.sleep(BENCH_MS);
await page.goto(`${cluster.url("node1")}/ui`);
for (const [subject, hash] of Object.entries({
  overview: "overview",
  jobs: "jobs",
  "job-queue": "jobs?name=bull:mail",
  job: `jobs?name=bull:mail&id=${mistyped}`,
  queues: "queues",
  queue: "queues?name=orders",
  store: "stores?name=flags",
  ...Object.fromEntries(["stores", "locks", "cache", "ledger", "cluster", "performance"].map((name) => [name, name])),
})) {
  await visit(page, hash);
  if (hash === "cache") await page.getByRole("searchbox").fill("user:7");
  await Bun.sleep(2_500);
  await photograph(page, subject);
}
await visit(page, "cluster");
await cluster.kill(await cluster.leader());
await Bun.sleep(2_000);
await photograph(page, "failover");
