import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { linkTo } from "../../../src/ui/data/place.ts";
import { visible } from "../../../src/ui/format.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { card, DESKTOP, launchBrowser, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";

const ODD = `<img src=x onerror=alert(1)>"'&amp;%2F#?🎉\u202e`;

let cluster: ProcessCluster;
let client: Cluster;
let browser: Browser;
let page: Page;
const faults: string[] = [];
const { shows, button, confirm, act, signIn, expectBothLooksAccessible } = dashboardUser(() => page);

const main = (): Locator => page.locator("main");
const events = (): Locator => card(page, "Kept events").locator("tbody tr");
const subscription = (queue: string): Locator => card(page, "Subscriptions").locator("tbody tr", { hasText: queue });
const open = (name: string) => visit(page, linkTo({ page: "topics", name }).slice(1));

/** Fills most of a topic with 60 events, of which each of the queues takes only the first. */
async function fillTopic(topic: string, queues: readonly string[]): Promise<void> {
  await client.call("topics.configure", { topic, max_bytes: limits.minTopicBytes });
  for (const queue of queues) {
    await client.queue(queue).configure({ maxMessages: 1 });
    await client.call("topics.subscribe", { topic, queue, keys: ["order.*"] });
  }
  const batch = Array.from({ length: 60 }, (_, at) => ({
    key: at === 40 ? "order.refunded" : "order.paid",
    data: { order: `order-${at}.`, note: "x".repeat(900) },
  }));
  await client.call("topics.publishBatch", { topic, events: batch });
}

async function signInAs(role: "reader" | "writer" | "operator", allow: readonly string[]): Promise<void> {
  const { token } = await client.call("tokens.create", { role, allow });
  await button("Sign out").click();
  await signIn(token);
}

async function expectExplanation(other: ProcessCluster, explanation: string): Promise<void> {
  await other.ready("node1");
  await page.goto(`${other.url("node1")}/ui`);
  await shows(card(page, "Needs attention"), "Nothing needs attention");
  expect(await page.getByRole("alert").count()).toBe(0);
  await visit(page, "topics");
  await shows(main().getByRole("status"), explanation);
  await open("orders");
  await shows(page.locator("main h2"), "orders");
  await shows(main().getByRole("status"), explanation);
}

// The tests share one page, and run in order.
describe.if(has("chromium"))("the dashboard's pages for topics", () => {
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ size: 1, tokens: "require" });
    await cluster.featureLevelRaised();
    client = connect(cluster.url("node1"), cluster.credentials);
    await fillTopic("orders", ["billing", "shipping"]);
    browser = await launchBrowser();
    page = await browser.newPage({ viewport: DESKTOP });
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("dialog", (dialog) => faults.push(dialog.message()));
    await page.goto(`${cluster.url("node1")}/ui`);
    await page.evaluate(`${axe.source}; undefined`);
    await signIn(cluster.adminToken!);
  });
  afterEach(() => expect(faults.splice(0)).toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await client?.close();
    await cluster?.[Symbol.asyncDispose]();
  });

  test("the first page leads to a nearly full topic, and that to the queue that is behind", async () => {
    const entry = card(page, "Needs attention").locator("li", { hasText: "Topic nearly full" });
    await entry.getByRole("link", { name: "orders" }).press("Enter");
    await shows(page.locator(".stats"), "of at most 64 KiB");
    await shows(subscription("billing").locator('[data-title="Keys"]'), "order.*");
    await shows(subscription("billing").locator('[data-title="Backlog"]'), "59");
    await events().first().waitFor();
    await expectBothLooksAccessible();
    await subscription("billing").getByRole("link").press("Enter");
    await shows(page.locator("main h2"), /All queues.*billing.*Full/);
  });

  test("the kept events come in pages, and are found by key", async () => {
    await open("orders");
    await shows(events().first(), "order-0.");
    await button("Next").press("Enter");
    await shows(events().first(), "order-25.");
    await page.getByRole("searchbox").fill("order.ref*");
    await shows(events().first(), "order-40.");
    expect(await events().count()).toBe(1);
  });

  test("a key is found behind more events than one read examines", async () => {
    const filler = { topic: "clicks", key: "common", data: "x".repeat(500_000) };
    for (let bytes = 0; bytes <= limits.maxSearchStepBytes; bytes += 500_000)
      await client.call("topics.publish", filler);
    await client.call("topics.publish", { topic: "clicks", key: "rare", data: "rare" });
    await open("clicks");
    await page.getByRole("searchbox").fill("rare");
    await shows(events().first(), '"rare"');
  });

  test("the list comes in pages, and is narrowed by a prefix or to subscribed topics", async () => {
    const names = Array.from({ length: limits.overviewRows + 1 }, (_, at) => `answer-${1_000 + at}`);
    await Promise.all(names.map((topic) => client.call("topics.publish", { topic, data: 1 })));
    const first = page.locator("tbody tr:first-child");
    await visit(page, "topics");
    await shows(first, "answer-1000");
    await button("Next").press("Enter");
    await shows(first, names.at(-1)!);
    await expectBothLooksAccessible();
    await page.getByRole("searchbox").fill("answer-1007");
    await shows(page.locator("tbody tr:only-child"), "answer-1007");
    await page.getByRole("searchbox").fill("");
    await button("With subscriptions").press("Enter");
    await shows(page.locator("tbody tr:only-child"), /orders.*nearly full/);
  });

  test("names, keys and data stay text", async () => {
    await client.call("topics.subscribe", { topic: ODD, queue: ODD, keys: [ODD] });
    await client.call("topics.publish", { topic: ODD, key: ODD, data: "<img src=x>" });
    await page.locator("td a", { hasText: visible(ODD) }).press("Enter");
    await shows(card(page, "Subscriptions").locator('[data-title="Keys"]'), visible(ODD));
    await shows(events(), `${visible(ODD)}"<img src=x>"`);
    expect(await page.locator("main img").count()).toBe(0);
    await act("Unsubscribe", "Unsubscribed");
    await shows(card(page, "Subscriptions"), "No queue is subscribed");
  });

  test("a token without a grant for topics is told so, and sees no error", async () => {
    await signInAs("reader", ["queues:nothing"]);
    await visit(page, "topics");
    await shows(main(), "needs a token with the grant topics:NAME");
    await visit(page, "overview");
    await shows(card(page, "Needs attention"), "Nothing needs attention");
  });

  test("a writer sees only its topics, and is told which grant or role a button needs", async () => {
    await signInAs("writer", ["topics:orders", "queues:billing"]);
    await open("clicks");
    await shows(main(), "needs a token with the grant topics:clicks");
    await visit(page, "topics");
    await page.locator("tbody tr:only-child a", { hasText: "orders" }).press("Enter");
    await button("Unsubscribe", subscription("shipping")).press("Enter");
    await shows(page.locator(".toast"), "the grant queues:shipping");
    expect(await subscription("shipping").getByRole("link").count()).toBe(0);
    await button("Drop backlog", subscription("billing")).press("Enter");
    await shows(page.locator(".toast"), "needs a token with the role operator");
  });

  test("an unsubscribed queue still gets its backlog", async () => {
    await act("Unsubscribe", "Unsubscribed", subscription("billing"));
    await shows(subscription("billing"), "Ending");
    await client.queue("billing").configure({ maxMessages: 100 });
    await subscription("billing").waitFor({ state: "detached" });
    expect((await client.call("queues.stats", { queue: "billing" })).ready).toBe(60);
  });

  test("dropping a backlog asks first, and frees the topic", async () => {
    await signInAs("operator", ["topics:orders", "queues:shipping"]);
    await button("Drop backlog", subscription("shipping")).press("Enter");
    await shows(page.locator("dialog :focus"), "Cancel");
    await shows(page.locator("dialog"), "now 59 events");
    await confirm("Drop and unsubscribe", "Dropped the backlog");
    const isFree = async () => (await client.call("topics.stats", { topic: "orders" })).backlog_bytes === 0;
    await eventually(isFree, { what: "the backlog to go" });
    expect((await client.call("queues.stats", { queue: "shipping" })).ready).toBe(1);
  });

  test.if(has("redis-server"))("a cluster with the Redis store explains why it has no topics or jobs", async () => {
    await using redis = await RedisServer.start();
    await using other = await ProcessCluster.start({
      size: 1,
      flags: ["--queue-store", "redis", "--redis", redis.url],
    });
    await expectExplanation(other, "keeps its queues in Redis");
    await visit(page, "jobs");
    await shows(main(), "use BullMQ directly");
    expect(await page.getByRole("alert").count()).toBe(0);
  });
});
