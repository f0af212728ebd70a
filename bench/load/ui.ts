import type { Browser, Page } from "playwright-core";
import { connect } from "../../src/client/connect.ts";
import { POLL } from "../../src/ui/data/feed.ts";
import { Live, TICK_MS } from "../../src/ui/data/live.ts";
import { launchBrowser } from "../../test/support/telemetry/browser.ts";
import { ProcessCluster, type Program } from "../../test/support/cluster/process-cluster.ts";
import { addSampleData } from "../../test/support/telemetry/sample-data.ts";
import { processUsage } from "./machine.ts";
import { show, type Summary, summarize } from "./samples.ts";

/** Measures the dashboard's size, its first useful paint, its cost to a node, and how soon it shows an election. */
export async function benchUi(options: {
  program: Program;
  size: number;
  runs: number;
  seconds: number;
}): Promise<Record<string, Summary>> {
  const { program, size, runs, seconds } = options;
  await using cluster = await ProcessCluster.start({ size, program, ledger: true });
  await cluster.featureLevelRaised();
  const url = cluster.url("node1");
  await using client = connect(url);
  await addSampleData(client);
  await using browser = await launchBrowser();
  const samples: Record<string, number[]> = {};
  const record = (name: string, value: number): void => void (samples[name] ??= []).push(value);

  const response = await fetch(`${url}/ui`, { headers: { "Accept-Encoding": "gzip" }, decompress: false });
  record("page with gzip, kB", (await response.bytes()).length / 1000);
  for (let run = 0; run < runs; run++) {
    await using page = await browser.newPage();
    await page.goto(`${url}/ui`, { waitUntil: "commit" });
    record(
      "first useful paint, ms",
      (await leaderShownAtMs(page, "")) - (await page.evaluate(() => performance.timeOrigin)),
    );
  }
  // The order is symmetric, so that the nodes' warm-up favours no count.
  for (const pages of [50, 1, 0, 0, 1, 50]) {
    await using _open = await openPages(browser, url, pages);
    record(
      `cpu of the serving node with ${pages} pages, % of a core`,
      await cpuPercent(cluster.node("node1").process!.pid, seconds),
    );
  }
  const leader = await cluster.leader();
  const page = await browser.newPage();
  await page.goto(`${cluster.url(leader)}/ui`);
  await page
    .locator(".node.up")
    .nth(size - 1)
    .waitFor();
  const killedAtMs = Date.now();
  await cluster.kill(leader);
  record("from killing the leader to showing the next, ms", (await leaderShownAtMs(page, leader)) - killedAtMs);

  const results = Object.entries(samples).map(([name, values]) => [name, summarize(values)] as const);
  for (const [name, summary] of results) console.log(`${name}: ${show(summary, "", 1)}`);
  return Object.fromEntries(results);
}

/** The wall time of the first frame whose topology shows a leader other than `former`. */
async function leaderShownAtMs(page: Page, former: string): Promise<number> {
  return page.evaluate(async (id) => {
    while ((document.querySelector(".node.leader .strong")?.textContent ?? id) === id)
      await new Promise(requestAnimationFrame);
    await new Promise(requestAnimationFrame);
    return Date.now();
  }, former);
}

/**
 * Opens the list of queues, which reads every shard. One page is real. The others run its polling code in this process,
 * spread over a tick, because drawing 50 pages would take the cores from the nodes.
 */
async function openPages(browser: Browser, url: string, pages: number): Promise<AsyncDisposable> {
  const open = new AsyncDisposableStack();
  if (pages > 0) await open.use(await browser.newPage()).goto(`${url}/ui#queues`);
  for (let opened = 1; opened < pages; opened++) {
    const live = open.adopt(new Live(url, undefined, () => {}), (each) => each.close());
    const poll = () =>
      live
        .view()
        ?.caller.call("queues.overview", {}, POLL)
        .catch((error: unknown) => open.disposed || console.error(error));
    open.adopt(
      setInterval(() => void poll(), TICK_MS),
      clearInterval,
    );
    await Bun.sleep(TICK_MS / pages);
  }
  await Bun.sleep(TICK_MS);
  return open;
}

async function cpuPercent(pid: number, seconds: number): Promise<number> {
  const [before, startMs] = [await processUsage(pid), performance.now()];
  await Bun.sleep(seconds * 1000);
  return (100_000 * ((await processUsage(pid))!.cpuSeconds - before!.cpuSeconds)) / (performance.now() - startMs);
}
