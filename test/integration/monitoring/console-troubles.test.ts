/** Each trouble that the first page can list is caused, found there and in `mufakat status`, and repaired. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import axe from "axe-core";
import type { Locator, Page } from "playwright-core";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { type Kind, TROUBLES } from "../../../src/troubles/trouble.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { card, DESKTOP, launchBrowser, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { Clocks } from "../../torture/clocks.ts";

const SECRET = "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0";
const MINUTE_MS = 60_000;

let cluster: ProcessCluster;
let clocks: Clocks;
let client: Cluster;
let page: Page;
let cleanup: AsyncDisposableStack;
const faults: string[] = [];
const seen = new Set<Kind>();
const { shows, button, confirm, act, signIn, expectBothLooksAccessible } = dashboardUser(() => page);

const main = (): Locator => page.locator("main");
const attention = (): Locator => card(page, "Needs attention");
const entry = (kind: Kind, name: string): Locator =>
  attention()
    .locator("li", { has: page.getByRole("link", { name, exact: true }) })
    .filter({ has: page.locator(`.badge:text-is("${TROUBLES[kind][0]}")`) })
    .first();

async function status(token = cluster.adminToken!): Promise<{ troubles: object[]; unchecked: object[] }> {
  const { stdout } = await cli(["status", "--json", "--url", cluster.url("node1")], {
    environment: { MUFAKAT_TOKEN: token },
  });
  return JSON.parse(stdout);
}

/** Finds the trouble on the first page and in the status, and follows its link. */
async function find(kind: Kind, name: string, cause: RegExp): Promise<void> {
  await visit(page, "overview");
  await shows(entry(kind, name), cause);
  expect((await status()).troubles).toContainEqual(
    expect.objectContaining({ kind, name, detail: expect.stringMatching(cause) }),
  );
  await entry(kind, name).getByRole("link").press("Enter");
  await attention().waitFor({ state: "detached" });
  seen.add(kind);
}

async function expectRepaired(kind: Kind, name: string): Promise<void> {
  await visit(page, "overview");
  await attention().getByText("Checking…").waitFor({ state: "detached" });
  await entry(kind, name).waitFor({ state: "detached" });
}

async function changeLimit(label: string, field: string, value: string): Promise<void> {
  await button(label).press("Enter");
  await page.locator("dialog").getByLabel(field, { exact: true }).fill(value);
  await confirm("Save", "Changed the limits");
}

async function passMinutes(minutes: number): Promise<void> {
  await Promise.all(cluster.ids.map((id) => clocks.change(cluster, id, { wallMs: minutes * MINUTE_MS })));
}

async function signInWith(token: string): Promise<void> {
  await button("Sign out").click();
  await signIn(token);
}

function connectAs(name: string): Cluster {
  const other = connect(cluster.url(cluster.ids.at(-1)!), { ...cluster.credentials, name });
  cleanup.defer(() => other.close());
  return other;
}

function serveWebhook(answer: (body: string) => number): string {
  const fetch = async (request: Request) => new Response("", { status: answer(await request.text()) });
  const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  cleanup.defer(() => server.stop(true));
  return server.url.href;
}

/** Leaves a message in flight, so that the queue has a consumer and stays as it is. */
async function holdMessage(queue: string): Promise<string> {
  const reply = await client.call("queues.receive", { queue, wait: 20, visibility: 36_000 });
  return (reply as { ack_token: string }).ack_token;
}

async function claimJob(queue: string) {
  const [job] = (await client.call("jobs.claim", { queue, wait: 20 })).jobs;
  return { queue, id: job!.id, token: job!.token };
}

async function openCluster(size: number): Promise<void> {
  cleanup = new AsyncDisposableStack();
  clocks = new Clocks(cleanup.use(temporaryDirectory()).path);
  cluster = cleanup.use(
    await ProcessCluster.start({
      size,
      tokens: "require",
      flags: ["--push-to", "http://127.0.0.1:*"],
      // With a space, `bun build` would run the package's script when a node bundles the dashboard.
      environment: (id) => ({ ...clocks.environment(id), BUN_OPTIONS: `--preload=${Clocks.preload}` }),
    }),
  );
  await cluster.featureLevelRaised();
  client = connectAs("shop");
  page = await cleanup.use(await launchBrowser()).newPage({ viewport: DESKTOP });
  page.on("pageerror", (error) => faults.push(error.message));
  await page.goto(`${cluster.url("node1")}/ui`);
  await page.evaluate(`${axe.source}; undefined`);
  await signIn(cluster.adminToken!);
}

afterEach(() => expect(faults.splice(0)).toEqual([]));

// The tests share one page, and run in order.
describe.if(has("chromium"))("stuck work", () => {
  beforeAll(() => openCluster(1));
  afterAll(() => cleanup.disposeAsync());

  test("a busy cluster has none", async () => {
    const busy = new AbortController();
    const worker = client.queue("busy").work(async () => {});
    await client.call("topics.subscribe", { topic: "busy", queue: "busy" });
    const loops = [1, 2].map(async (group) => {
      while (!busy.signal.aborted) {
        await client.withLock("busy", () =>
          client.call("queues.publish", { queue: "busy", data: 1, group: `${group}` }),
        );
        await client.call("topics.publish", { topic: "busy", data: 1 });
      }
    });
    await shows(attention(), "Nothing needs attention");
    const { troubles, unchecked } = await status();
    busy.abort();
    await Promise.all(loops);
    await worker.stop();
    await client.call("topics.unsubscribe", { topic: "busy", queue: "busy", drop_backlog: true });
    await client.call("queues.delete", { queue: "busy" });
    expect(troubles).toEqual([]);
    expect(unchecked).toEqual([]);
  });

  test("a hung lock whose waiters give up and try again is released", async () => {
    await client.call("locks.acquire", { lock_name: "payroll", owner: "hung", ttl: 600 });
    const waiter = connectAs("clerk");
    const granted = eventually(() => waiter.withLock("payroll", () => true).catch(() => false), {
      what: "the lock",
      deadlineMs: 110_000,
    });
    await eventually(async () => JSON.stringify((await status()).troubles).includes("lock_wait"), {
      what: "the trouble",
      deadlineMs: 60_000,
      intervalMs: 2_000,
    });
    await find("lock_wait", "payroll", /timed out.*Held by hung/);
    await shows(main().getByRole("status"), "timed out");
    await act("Release", "Released the hold of hung");
    await granted;
    await expectRepaired("lock_wait", "payroll");
  });

  test("a deadlock is drawn as a cycle, and ends with a release", async () => {
    const [ani, budi] = [connectAs("ani"), connectAs("budi")];
    await Promise.all([ani.lock("accounts"), budi.lock("orders")]);
    const waits = [ani.lock("orders", { waitMs: 2 * MINUTE_MS }), budi.lock("accounts", { waitMs: 2 * MINUTE_MS })];
    await find("deadlock", "orders", /ani waits for orders, which budi holds/);
    await shows(card(page, "Possible deadlock").locator("svg"), /budiwants accounts.*aniwants orders/);
    await expectBothLooksAccessible();
    await act("Release", "Released the hold of budi");
    await Promise.race(waits);
    await expectRepaired("deadlock", "orders");
    await Promise.allSettled([ani.close(), budi.close(), ...waits]);
  });

  test("a full queue gets a higher limit, which a reader cannot give", async () => {
    await client.call("queues.configure", { queue: "mail", max_messages: 1 });
    await client.call("queues.publish", { queue: "mail", data: 1 });
    await holdMessage("mail");
    await find("full", "mail", /1 of at most 1 message/);
    await signInWith((await client.call("tokens.create", { role: "reader", allow: ["queues:mail"] })).token);
    await button("Change limits").press("Enter");
    await shows(page.locator(".toast"), "the role writer");
    await signInWith((await client.call("tokens.create", { role: "writer", allow: ["queues:mail"] })).token);
    await shows(main().getByRole("status"), "Raise its limits");
    await button("Change limits").press("Enter");
    await expectBothLooksAccessible();
    await page.keyboard.press("Escape");
    await changeLimit("Change limits", "Messages", "100");
    await expectRepaired("full", "mail");
    await signInWith(cluster.adminToken!);
    expect((await client.call("queues.stats", { queue: "mail" })).in_flight).toBe(1);
  });

  test("a topic that refuses a large event, or is nearly full, gets room", async () => {
    await client.call("queues.configure", { queue: "billing", max_messages: 1 });
    await client.call("topics.configure", { topic: "orders", max_bytes: limits.minTopicBytes });
    await client.call("topics.subscribe", { topic: "orders", queue: "billing" });
    const publish = (bytes: number) => client.call("topics.publish", { topic: "orders", data: "x".repeat(bytes) });
    for (let events = 0; events < 11; events++) await publish(3_000);
    await eventually(async () => (await client.call("topics.stats", { topic: "orders" })).backlog_age_ms > 2_000, {
      what: "a backlog",
    });
    await expect(publish(40_000)).rejects.toMatchObject({ code: "limit" });
    await find("full", "orders", /was refused.*Queue billing is full/);
    await shows(main().getByRole("status"), "Queue billing is full");
    await changeLimit("Change limits", "Size in MiB", "0.125");
    await expectRepaired("full", "orders");
  });

  test("a token sees only the refusals of its own names", async () => {
    const { token } = await client.call("tokens.create", { role: "reader", allow: ["queues:mail"] });
    await using restricted = connect(cluster.url("node1"), { token });
    expect((await restricted.call("node.obstacles", {})).refusals).toEqual([]);
    expect(await status(token)).toMatchObject({ troubles: [], unchecked: [] });
  });

  test("a nearly full topic drains into its queue once that has room", async () => {
    await client.call("topics.configure", { topic: "refunds", max_bytes: limits.minTopicBytes });
    await client.call("topics.subscribe", { topic: "refunds", queue: "billing" });
    await client.call("topics.publishBatch", {
      topic: "refunds",
      events: Array.from({ length: 30 }, () => ({ data: "x".repeat(1_900) })),
    });
    await find("nearly_full", "refunds", /Queue billing is full/);
    await changeLimit("Change queue limits", "Messages", "100");
    await expectRepaired("nearly_full", "refunds");
    await eventually(async () => (await client.call("queues.stats", { queue: "billing" })).ready === 41, {
      what: "all events",
    });
  });

  test("a queue without a worker gets one", async () => {
    await passMinutes(1);
    await find("no_worker", "billing", /41 messages are waiting/);
    // A consumer that pauses between its receives is a worker too.
    const { ack_token } = (await client.call("queues.receive", { queue: "billing" })) as { ack_token: string };
    await client.call("queues.ack", { ack_token });
    await expectRepaired("no_worker", "billing");
    await passMinutes(1);
    await find("no_worker", "billing", /40 messages are waiting/);
    const worker = client.queue("billing").work(async () => {});
    await expectRepaired("no_worker", "billing");
    await worker.stop();
  });

  test("a store's blocked effects go on once their target has room, and so do its writes", async () => {
    await client.call("queues.configure", { queue: "receipts", max_messages: 1 });
    const operations = [{ op: "publish" as const, queue: "receipts", data: "x".repeat(700_000) }];
    const isRefused = () =>
      client.call("stores.transaction", { store: "shop", operations }).then(
        () => false,
        (error) => error.details?.limit === "blockedTarget",
      );
    await eventually(isRefused, { what: "a refusal", intervalMs: 0, deadlineMs: 90_000 });
    await find("refused", "shop", /effects already wait/);
    await find("blocked_effects", "shop", /for queue receipts\. The queue is full/);
    await changeLimit("Change target limits", "Messages", "0");
    await expectRepaired("blocked_effects", "shop");
    expect(await isRefused()).toBe(false);
    await client.call("queues.purge", { queue: "receipts" });
  });

  test("a full job queue gets a higher limit", async () => {
    await client.call("jobs.setBound", { max_bytes: 1_000 });
    await client.call("jobs.add", { queue: "pdf", data: "x".repeat(2_000) });
    await find("full", "bull:pdf", /New jobs are refused\. The queue holds/);
    await shows(main().getByRole("status"), "Raise the size limit");
    await changeLimit("Change size limit", "Size in MiB", "64");
    await expectRepaired("full", "bull:pdf");
  });

  test("a paused job queue is resumed", async () => {
    await client.call("jobs.pause", { queue: "pdf" });
    await find("paused", "bull:pdf", /1 job has waited/);
    await act("Resume", "resumed");
    await expectRepaired("paused", "bull:pdf");
  });

  test("a backlog behind a job queue's concurrency gets a higher one", async () => {
    await visit(page, "jobs?name=bull:pdf");
    await changeLimit("Change limits", "Active jobs", "1");
    const first = await claimJob("pdf");
    await client.call("jobs.add", { queue: "pdf", data: 2, delay: 60 });
    await passMinutes(7);
    await find("backlog", "bull:pdf", /allows only 1 active job/);
    await changeLimit("Change limits", "Active jobs", "0");
    const second = await claimJob("pdf");
    await expectRepaired("backlog", "bull:pdf");
    for (const job of [first, second]) await client.call("jobs.complete", job);
  });

  test("a job queue's rate limit is set, and its wait is ended", async () => {
    await visit(page, "jobs?name=bull:pdf");
    await button("Change limits").press("Enter");
    await page.getByLabel("Jobs per interval").fill("1");
    await page.getByLabel("Interval in seconds").fill("3600");
    await confirm("Save", "Changed the limits");
    await client.call("jobs.addBatch", { queue: "pdf", jobs: [{ data: 1 }, { data: 2 }] });
    await client.call("jobs.complete", await claimJob("pdf"));
    await act("End the wait", "start jobs again");
    await client.call("jobs.complete", await claimJob("pdf"));
    expect((await client.call("jobs.stats", { queue: "pdf" })).rate_limit).toEqual({ max: 1, duration_ms: 3_600_000 });
  });

  test("a flow goes on once its failed child is retried", async () => {
    await client.call("jobs.addFlow", {
      queue: "books",
      id: "book-7",
      children: [{ queue: "chapters", id: "chapter-1" }],
    });
    await client.call("jobs.fail", { ...(await claimJob("chapters")), reason: "The font is missing." });
    await find("failed", "bull:chapters", /1 job failed/);
    await find("stuck_flow", "bull:books", /waits for job chapter-1 of bull:chapters, which has failed/);
    await act("Retry the failed job", "runs again");
    await expectRepaired("stuck_flow", "bull:books");
    await expectRepaired("failed", "bull:chapters");
    for (const queue of ["chapters", "books"]) await client.call("jobs.complete", await claimJob(queue));
  });

  test("a group behind a message that its webhook rejects goes on", async () => {
    const url = serveWebhook((body) => (body.includes("poison") ? 500 : 200));
    await client.call("queues.configure", { queue: "hooks", backoff: 3_600, max_backoff: 3_600 });
    await client.call("queues.setPush", { queue: "hooks", url, secret: SECRET });
    for (const data of ["poison", "next"]) await client.call("queues.publish", { queue: "hooks", data, group: "ani" });
    await passMinutes(1);
    await find("blocked_groups", "hooks", /Group ani has waited.*answered 500/);
    await page.getByRole("link", { name: /^Open message/ }).press("Enter");
    await shows(card(page, "Data"), "poison");
    await act("Deliver now", "Ended the delay");
    await shows(card(page, "Details"), /Deliveries\s*2.*Failures\s*2/s);
    await act("Move to dead letters", "Made a dead letter");
    await expectRepaired("blocked_groups", "hooks");
    await client.call("queues.purge", { queue: "hooks", part: "dead" });
  });

  test("the dead letters of a failing webhook are redriven once it works", async () => {
    let answer = 500;
    await client.call("queues.configure", { queue: "sms", max_deliveries: 1 });
    await client.call("queues.setPush", { queue: "sms", url: serveWebhook(() => answer), secret: SECRET });
    await client.call("queues.publishBatch", { queue: "sms", messages: [1, 2, 3, 4].map((data) => ({ data })) });
    await find("webhook", "sms", /failing.*answered 500/);
    await find("dead", "sms", /4 messages failed/);
    answer = 200;
    await button("Redrive dead letters").press("Enter");
    await confirm("Redrive", "Redrove 4");
    await expectRepaired("dead", "sms");
    await expectRepaired("webhook", "sms");
  });

  test("a schedule whose message hangs fires again once that is acked", async () => {
    await client.call("schedules.set", {
      queue: "reports",
      schedule: "hourly",
      every: 3_600,
      overlap: "skip",
      data: 1,
    });
    await passMinutes(60);
    const ack_token = await holdMessage("reports");
    for (const ticks of [1, 2]) {
      await passMinutes(60);
      await eventually(
        async () => (await client.call("schedules.list", { queue: "reports" })).schedules[0]?.skipped === ticks,
        { what: "a skipped tick" },
      );
    }
    await find("skipping", "reports", /hourly has skipped 2 ticks/);
    await client.call("queues.ack", { ack_token });
    await expectRepaired("skipping", "reports");
  });

  test("a job scheduler that has stopped goes on once it is restarted", async () => {
    const set = (cron: string) => client.call("jobs.setScheduler", { queue: "digests", scheduler: "daily", cron });
    const runNow = async (): Promise<string> => {
      const [job] = (await client.call("jobs.browse", { queue: "digests", state: "delayed" })).jobs;
      await client.call("jobs.promote", { queue: "digests", id: job!.id });
      await client.call("jobs.complete", await claimJob("digests"));
      return job!.id;
    };
    // Removed and set again after two early runs, the scheduler finds that the id of its next job but one is taken.
    await set("0 6 * * *");
    const id = await runNow();
    await runNow();
    await client.call("jobs.removeScheduler", { queue: "digests", scheduler: "daily" });
    await client.call("jobs.remove", { queue: "digests", id });
    await set("0 6 * * *");
    await runNow();
    await passMinutes(25 * 60);
    await find("stopped_scheduler", "bull:digests", /Scheduler daily has no next job/);
    await act("Restart the scheduler", "Its next job is due");
    await expectRepaired("stopped_scheduler", "bull:digests");
  });

  test("a list that is held still says how old it is", async () => {
    await client.call("queues.publish", { queue: "mail", data: 2 });
    await visit(page, "queues?name=mail&state=ready");
    await page.locator("tbody [type=checkbox]").check();
    await client.call("queues.publish", { queue: "mail", data: 3 });
    await shows(page.locator(".age"), "Not current");
    await expectBothLooksAccessible();
    await button("Refresh").press("Enter");
    await page.locator("tbody [type=checkbox]").nth(1).waitFor();
    await page.locator(".age").waitFor({ state: "detached" });
    await client.call("queues.purge", { queue: "mail" });
  });
});

describe.if(has("chromium"))("a cluster of three nodes", () => {
  beforeAll(() => openCluster(3));
  afterAll(() => cleanup.disposeAsync());

  test("a refusal is found although only another node knows of it", async () => {
    await client.call("queues.configure", { queue: "mail", max_messages: 1 });
    await using other = connect(cluster.url("node3"), {
      ...cluster.credentials,
      discover: false,
      followLeaders: false,
    });
    const batch = { queue: "mail", messages: [{ data: 1 }, { data: 2 }] };
    await expect(other.call("queues.publishBatch", batch)).rejects.toMatchObject({ code: "limit" });
    await find("full", "mail", /A publish of 2 messages/);
    await changeLimit("Change limits", "Messages", "2");
    await expectRepaired("full", "mail");
  });

  test("pages name a lost quorum, and do not blame the node that is left", async () => {
    await visit(page, "queues?name=mail");
    for (const id of cluster.others("node1")) await cluster.kill(id);
    await shows(main().getByRole("alert"), /lost its quorum.*not current/);
    expect(await main().innerText()).not.toContain("does not answer");
    await find("node", "node2", /node2 is unreachable/);
    await find("quorum", "cluster", /node2, node3 are unreachable/);
    await visit(page, "overview");
    await entry("quorum", "cluster").waitFor();
    for (const id of cluster.others("node1")) cluster.startNode(id);
    await entry("quorum", "cluster").waitFor({ state: "detached" });
    await attention().getByRole("alert").first().waitFor({ state: "detached" });
  });

  test("the first page is current after reads that have waited out an outage", async () => {
    await attention().getByText("Checking…").waitFor({ state: "detached" });
    const others = cluster.others("node1");
    for (const id of others) cluster.signal(id, "SIGSTOP");
    await shows(page.locator(".badge"), "Cluster without leader");
    await entry("quorum", "cluster").waitFor();
    for (const id of others) cluster.signal(id, "SIGCONT");
    await client.call("queues.pause", { queue: "mail" });
    await entry("paused", "mail").waitFor();
  });

  test("the tests of this file have caused every kind of trouble", () => {
    expect([...seen].sort() as string[]).toEqual(Object.keys(TROUBLES).sort());
  });
});
