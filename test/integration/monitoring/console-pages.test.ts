import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { linkTo, type Place } from "../../../src/ui/data/place.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp } from "../../support/jobs/bullmq-app.ts";
import { has } from "../../support/needs.ts";
import { card, DESKTOP, launchBrowser, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";

const LONG = "billing.invoices.reminders.production.europe-west.tenant-";
const DAY_MS = 86_400_000;

let cluster: ProcessCluster;
let client: Cluster;
let app: BullmqApp;
let browser: Browser;
let page: Page;
const faults: string[] = [];
const { shows, button, tab, confirm, act, signIn, expectBothLooksAccessible, expectNoOverflow } = dashboardUser(
  () => page,
);

const main = (): Locator => page.locator("main");
const dialog = (): Locator => page.locator("dialog");
const rows = (): Locator => page.locator("tr:has([type=checkbox])");
const open = (place: Place) => visit(page, linkTo(place).slice(1));
const range = (length: number): number[] => Array.from({ length }, (_, at) => at);
const stats = (queue: string) => client.call("jobs.stats", { queue });

async function search(text: string): Promise<void> {
  await page.getByRole("searchbox").fill(text);
  await page.keyboard.press("Enter");
}

async function finish(queue: string, done: number, run: Parameters<BullmqApp["worker"]>[0]): Promise<void> {
  const worker = app.worker(run, { concurrency: 10 }, queue);
  await eventually(async () => (await app.queue(queue).getJobCountByTypes("completed", "failed")) === done, {
    what: `the jobs of ${queue}`,
  });
  await worker.close();
}

// The tests share one page, and run in order.
describe.if(has("chromium"))("the dashboard's lists and lookups", () => {
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ size: 1, ledger: true, tokens: "require" });
    await cluster.featureLevelRaised();
    client = connect(cluster.url("node1"), cluster.credentials);
    app = new BullmqApp(client);
    browser = await launchBrowser();
    page = await browser.newPage({ viewport: DESKTOP });
    page.on("pageerror", (error) => faults.push(error.message));
    await page.goto(`${cluster.url("node1")}/ui`);
    await page.evaluate(`${axe.source}; undefined`);
    await signIn(cluster.adminToken!);
  });
  afterEach(() => expect(faults.splice(0)).toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await app?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  test("failures are grouped by their port, and not by their ids", async () => {
    const data = (n: number) => ({ n, email: `user${n}@example.com`, channel: "#general" });
    await app
      .queue("orders")
      .addBulk(range(63).map((n) => ({ name: "ship", data: data(n), opts: { jobId: `order-${n}` } })));
    await finish("orders", 63, async ({ data: { n } }) => {
      if (n < 60)
        throw new Error(
          [`User ${n} not found`, `connect ECONNREFUSED 10.0.0.${n}:5432`, "connect ECONNREFUSED 10.0.0.1:6379"][n % 3],
        );
    });
    await open({ page: "jobs", name: "orders" });
    await shows(page.locator(".groups"), "<ip>:6379");
    expect(await page.locator('.groups [data-title="Count"]').allInnerTexts()).toEqual(["20", "20", "20"]);
    await expectBothLooksAccessible();
  });

  test("the groups follow new failures while a retention keeps their number the same", async () => {
    const fail = async (reason: string): Promise<void> => {
      await client.call("jobs.add", { queue: "capped", data: 1, remove_on_fail: 1 });
      const [job] = (await client.call("jobs.claim", { queue: "capped" })).jobs;
      await client.call("jobs.fail", { queue: "capped", id: job!.id, token: job!.token, reason });
    };
    await fail("The disk is full");
    await open({ page: "jobs", name: "capped" });
    await shows(card(page, "Failures by error"), "The disk is full");
    await fail("The font is missing");
    await shows(card(page, "Failures by error"), "The font is missing");
  });

  test("Back returns to the same page of a search, and closes a dialog", async () => {
    await open({ page: "jobs", name: "orders" });
    await search("example.com");
    await shows(main(), "containing “example.com”");
    await button("Next").press("Enter");
    await shows(rows(), "#order-20");
    await rows().locator("a", { hasText: "#order-20" }).press("Enter");
    await shows(card(page, "Error"), "Attempt 1");
    await button("Remove").press("Enter");
    await dialog().waitFor();
    await page.goBack();
    await dialog().waitFor({ state: "detached" });
    await shows(rows(), "#order-20");
    await shows(page.locator(".pager"), "Page 2");
  });

  test.each([
    ['"email": "user41@example.com",', "1 job containing"],
    ['{   "n": 41,   "email"', "1 job containing"],
    ["#order-41", "1 job with the id “order-41”"],
    ["ship #order-41", "1 job with the id “order-41”, named “ship”"],
    ["#general", "At least 25 jobs containing “#general”"],
  ])("the copied text %s finds its jobs", async (text, summary) => {
    await search("nothing");
    await shows(main(), "No job matches");
    await search(text);
    await shows(main(), summary);
  });

  test("a selection retries its failed jobs, and offers to rerun the completed ones", async () => {
    await search("example.com");
    for (const id of [59, 60, 61]) await page.getByLabel(`Select job order-${id}`).press("Space");
    await button("Rerun 2 selected").press("Enter");
    await shows(dialog(), /Completed: 2 of 3 selected jobs.*A completed job runs again/s);
    await expectBothLooksAccessible();
    await page.keyboard.press("Escape");
    await act("Retry 1 selected", "Retried 1 job.");
    expect((await stats("orders")).completed).toBe(3);
  });

  test("a removal by error among all states says that it takes the failed jobs", async () => {
    await search("error:5432");
    await shows(main(), "20 jobs whose error contains");
    await button("Remove failed matches").press("Enter");
    await shows(dialog(), "bull:orders, Failed: all jobs whose error contains");
    await confirm("Remove 20 jobs", "Removed 20 jobs.");
  });

  test("a cancelled job fails although it has attempts left", async () => {
    const { id } = await app.queue("video").add("encode", {}, { attempts: 5 });
    const stopped = Promise.withResolvers<void>();
    const worker = app.worker(() => stopped.promise, {}, "video");
    await open({ page: "jobs", name: "video", id });
    await button("Cancel job").press("Enter");
    await shows(dialog(), "is not retried");
    await confirm("Cancel job", "Cancelled the job");
    stopped.reject(new Error("interrupted"));
    await shows(page.locator("main h2"), "Failed");
    await worker.close();
  });

  test("traces are numbered by attempt after older ones were dropped", async () => {
    const { id } = await app.queue("sync").add("pull", {}, { attempts: 4, stackTraceLimit: 2 });
    await finish("sync", 1, ({ attemptsMade }) => Promise.reject(new Error(`try ${attemptsMade + 1}`)));
    await open({ page: "jobs", name: "sync", id });
    await shows(page.locator(".trace"), /Attempt 3Error: try 3/);
    await expectBothLooksAccessible();
  });

  test("a scheduler shows the year of a distant run, and no run once it has ended", async () => {
    const queue = app.queue("reports");
    const startDate = Date.now() + 400 * DAY_MS;
    await queue.upsertJobScheduler("later", { every: DAY_MS, startDate });
    await queue.upsertJobScheduler("once", { every: DAY_MS, limit: 1 });
    await finish("reports", 1, async () => {});
    await open({ page: "jobs", name: "reports" });
    const next = (name: string) =>
      card(page, "Schedulers").locator("tr", { hasText: name }).locator('[data-title="Next job"]');
    await shows(next("later"), String(new Date(startDate).getFullYear()));
    await shows(next("once"), "Ended");
    await expectBothLooksAccessible();
  });

  const creators = {
    jobs: (queue: string) => client.call("jobs.add", { queue, data: 1 }),
    queues: (queue: string) => client.call("queues.publish", { queue, data: 1 }),
    topics: (topic: string) => client.topic(topic).publish(1),
    stores: (store: string) => client.store(store).set("k", 1),
    locks: (name: string) => client.call("locks.acquire", { lock_name: name, owner: "web", ttl: 300 }),
  };

  test.each(Object.entries(creators))(
    "the list of %s shows whole names, and Back keeps its filter and page",
    async (section, create) => {
      await Promise.all(range(52).map((n) => create(`${LONG}${100 + n}`)));
      await open({ page: section });
      await search(` ${LONG}1`);
      await shows(page.locator("tbody .name"), `${LONG}149`);
      await button("Next").press("Enter");
      const name = page.locator("tbody .name", { hasText: `${LONG}151` });
      expect(await name.evaluate((element) => element.scrollWidth <= element.clientWidth)).toBe(true);
      await expectNoOverflow();
      await open({ page: "cluster" });
      await page.goBack();
      await name.waitFor();
      expect(await page.getByRole("searchbox").inputValue()).toBe(` ${LONG}1`);
    },
  );

  test.each(["jobs", "queues", "topics", "stores"] as const)(
    "a mistyped name among the %s is not shown as empty",
    async (section) => {
      await creators[section](`${section}-payments`);
      await open({ page: section, name: `${section}-paymnets` });
      await shows(main(), new RegExp(`There is no .* of this name.*Did you mean .*${section}-payments`, "s"));
      await creators[section](`${section}-paymnets`);
      await page.getByText("of this name").waitFor({ state: "detached" });
    },
  );

  test("a job queue's name among the message queues leads to the job queue", async () => {
    await open({ page: "queues", name: "orders", id: "1-1" });
    await shows(main(), "Did you mean the job queue");
    await expectBothLooksAccessible();
    await page.getByRole("link", { name: "bull:orders" }).press("Enter");
    await tab("Failed").waitFor();
  });

  test("a topic shows its dedupe window, which can be changed", async () => {
    await client.call("topics.publish", { topic: "refunds", data: 1 });
    await open({ page: "topics", name: "refunds" });
    await button("Change limits").press("Enter");
    await page.getByLabel("Dedupe window in seconds").fill("16.1");
    await confirm("Save", "Changed the limits");
    expect((await client.call("topics.stats", { topic: "refunds" })).dedupe_window_ms).toBe(16_100);
    await shows(main().locator(".stats"), /dedupe window is 16,?100 ms/);
  });

  test("a topic shows which subscription groups by key, and a message leads back to its topic", async () => {
    await client.call("topics.subscribe", { topic: "sales", queue: "shipping", group_by_key: true });
    await client.call("topics.publish", { topic: "sales", key: "order-41", data: "placed" });
    await open({ page: "topics", name: "sales" });
    await shows(card(page, "Subscriptions"), "Grouped by key");
    await expectBothLooksAccessible();
    await open({ page: "queues", name: "shipping" });
    await rows().locator("a").press("Enter");
    await shows(card(page, "Details"), "Keyorder-41");
    await expectBothLooksAccessible();
    await card(page, "Details").getByRole("link", { name: "sales" }).press("Enter");
    await card(page, "Subscriptions").waitFor();
  });

  test("the ledger is paged, searched and looked up", async () => {
    const sequences: number[] = [];
    for (const n of range(25))
      sequences.push((await client.ledger.submit({ invoice: `inv-${n}.`, audit: n })).sequence);
    await open({ page: "ledger" });
    const entries = card(page, "Entries");
    await shows(entries.locator("tbody tr").first(), "inv-24.");
    await expectBothLooksAccessible();
    await button("Next").press("Enter");
    await shows(entries.locator("tbody tr").first(), "inv-14.");
    await entries.locator("tbody a").first().press("Enter");
    await shows(entries.locator("pre"), '"invoice": "inv-14."');
    await expectBothLooksAccessible();
    await page.goBack();
    await shows(entries, "Page 2");
    await search('"invoice": "inv-0."');
    await shows(entries.locator("tbody tr:only-child a"), String(sequences[0]));
    await search("999999");
    await shows(entries, "There is no entry 999999");
  });

  test("a cached value is shown as text, and looking is no read", async () => {
    await client.call("cache.write", { key: "user:7", data: { name: "<b>Ani</b>" } });
    const reads = async () => {
      const { hits, misses } = await client.call("cache.statistics", {});
      return hits + misses;
    };
    const before = await reads();
    await open({ page: "cache" });
    await search("user:7");
    await shows(main().locator("pre"), '"name": "<b>Ani</b>"');
    await expectBothLooksAccessible();
    await search("user:8");
    await shows(main().locator(".empty"), "Not cached.");
    expect(await reads()).toBe(before);
  });

  test.each([
    ["text/plain", new TextEncoder().encode(`a${"é".repeat(50_000)}`), "Only its start is shown"],
    ["image/png", Uint8Array.of(0x89, 0xff), "2 B of image/png, which is not text"],
  ])("a cached value of the type %s is described", async (type, body, note) => {
    const headers = { "Content-Type": type, Authorization: `Bearer ${cluster.adminToken}` };
    await fetch(`${cluster.url("node1")}/cache/file`, { method: "PUT", headers, body });
    await search("file");
    await shows(main(), note);
  });

  test("a key that a client is loading has no value", async () => {
    await client.call("cache.beginFill", { key: "slow" });
    expect((await client.call("cache.line", { key: "slow", value: true })).copy).toBeNull();
  });

  test("a token sees only the values of its keys", async () => {
    const { token } = await client.call("tokens.create", { role: "reader", allow: ["cache:user:*"] });
    await button("Sign out").click();
    await signIn(token);
    await shows(main(), "This key needs a token with the grant cache:file");
    await search("user:7");
    await shows(main().locator("pre"), "Ani");
  });
});
