import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { linkTo } from "../../../src/ui/data/place.ts";
import { visible } from "../../../src/ui/format.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { card, DESKTOP, launchBrowser, PHONE, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";

const ODD = `<img src=x onerror=alert(1)>"'&amp;%2F#?+ 🎉\u202e`;
const BIG = "12345678901234567890";
const store = "shop";

let cluster: ProcessCluster;
let client: Cluster;
let browser: Browser;
let page: Page;
const faults: string[] = [];
const { shows, button, confirm, act, signIn, expectBothLooksAccessible } = dashboardUser(() => page);

const main = (): Locator => page.locator("main");
const keys = (): Locator => card(page, "Keys").locator("tbody tr");
const target = (name: string): Locator => card(page, "Waiting effects").locator("tbody tr", { hasText: name });
const open = (name: string, id?: string) => visit(page, linkTo({ page: "stores", name, id }).slice(1));
const set = (key: string, value: unknown, ttl?: number) => client.call("stores.set", { store, key, value, ttl });
const read = async (key: string) => (await client.call("stores.read", { store, keys: [key] })).entries[0]!;

async function openKey(key: string, value: unknown, ttl?: number): Promise<void> {
  const { version } = await set(key, value, ttl);
  await open(store, key);
  await shows(card(page, "Details"), version);
}

async function openDialog(name: string, fields: Readonly<Record<string, string>> = {}): Promise<void> {
  await button(name).press("Enter");
  for (const [field, text] of Object.entries(fields)) await page.fill(`dialog [name=${field}]`, text);
}

async function expectRefusal(message: RegExp): Promise<void> {
  await page.locator("dialog .solid").press("Enter");
  await shows(page.locator("dialog").getByRole("alert"), message);
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
}

async function signInAs(role: "reader" | "writer" | "operator", allow: readonly string[]): Promise<void> {
  const { token } = await client.call("tokens.create", { role, allow });
  await button("Sign out").click();
  await signIn(token);
}

async function expectQuietOverview(): Promise<void> {
  await shows(card(page, "Needs attention"), "Nothing needs attention");
  expect(await page.getByRole("alert").count()).toBe(0);
}

/** Commits 30 orders with their receipts, of which the queue takes only the first. */
async function placeOrders(): Promise<void> {
  await client.queue("receipts").configure({ maxMessages: 1 });
  const operations = Array.from({ length: 30 }, (_, at) => [
    { op: "set", key: `order:${100 + at}`, value: { state: "paid" } } as const,
    { op: "publish", queue: "receipts", data: at } as const,
  ]);
  await client.call("stores.transaction", { store, operations: operations.flat() });
}

// The tests share one page, and run in order.
describe.if(has("chromium"))("the dashboard's pages for stores", () => {
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ size: 1, tokens: "require" });
    await cluster.featureLevelRaised();
    client = connect(cluster.url("node1"), cluster.credentials);
    await placeOrders();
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

  test("the first page leads to a store with blocked effects, and that to their target", async () => {
    const entry = card(page, "Needs attention").locator("li", { hasText: "Blocked effects" });
    await entry.getByRole("link", { name: store }).press("Enter");
    await shows(target("receipts").locator('[data-title="Effects"]'), "29");
    await shows(target("receipts").locator('[data-title="State"]'), /Blocked.*queue/);
    await keys().first().waitFor();
    await expectBothLooksAccessible();
    await target("receipts").getByRole("link").press("Enter");
    await shows(page.locator("main h2"), /All queues.*receipts.*Full/);
  });

  test.each([320, 375, 521])("the navigation fits a width of %d pixels", async (width) => {
    await page.setViewportSize({ ...PHONE, width });
    const hiddenWidth = await page.locator(".side nav").evaluate((nav) => nav.scrollWidth - nav.clientWidth);
    await page.setViewportSize(DESKTOP);
    expect(hiddenWidth).toBe(0);
  });

  test("the keys come in pages, and are narrowed by a prefix that the URL keeps", async () => {
    await open(store);
    await shows(keys().first(), "order:100");
    await button("Next").press("Enter");
    await shows(keys().first(), "order:125");
    await page.getByRole("searchbox").fill("order:11");
    await shows(keys().first(), "order:110");
    expect(await keys().count()).toBe(10);
    await keys().first().getByRole("link").press("Enter");
    await shows(card(page, "Value"), '"state": "paid"');
    await expectBothLooksAccessible();
    await page.goBack();
    await shows(keys().first(), "order:110");
  });

  test("the list comes in pages, and is narrowed by a prefix or to blocked stores", async () => {
    const names = Array.from({ length: limits.overviewRows + 1 }, (_, at) => `cart-${1_000 + at}`);
    await Promise.all(names.map((name) => client.call("stores.set", { store: name, key: "total", value: 1 })));
    const first = page.locator("tbody tr:first-child");
    await visit(page, "stores");
    await shows(first, "cart-1000");
    await button("Next").press("Enter");
    await shows(first, names.at(-1)!);
    await expectBothLooksAccessible();
    await page.getByRole("searchbox").fill("cart-1007");
    await shows(page.locator("tbody tr:only-child"), "cart-1007");
    await page.getByRole("searchbox").fill("");
    await button("With blocked effects").press("Enter");
    await shows(page.locator("tbody tr:only-child"), /shop.*Blocked effects/);
  });

  test("the pages' own reads are not in the charts", async () => {
    const { uptime_ms: sinceMs } = await client.call("node.history", {});
    const sample = async () => {
      const figures = await client.call("node.figures", {});
      return figures.uptime_ms > sinceMs && figures;
    };
    const { requests } = await eventually(sample, { what: "a new sample" });
    const charted = requests.map(({ route }) => route).filter((route) => route.startsWith("stores."));
    expect(charted.sort()).toEqual(["stores.set", "stores.transaction"]);
  });

  test("a key is created with its TTL, and a big number is neither stored nor shown rounded", async () => {
    await open(store);
    await openDialog("Create key", { key: "big", data: `{ "id": ${BIG} }`, ttl: "600" });
    await expectBothLooksAccessible();
    await confirm("Create key", "Created key big");
    await shows(keys(), `{"id":${BIG}}`);
    expect((await read("big")).expires_in_ms).toBeLessThanOrEqual(600_000);
    await open(store, "big");
    await shows(card(page, "Value"), `"id": ${BIG}`);
    await act("Edit", "Saved key big");
    expect((await read("big")).value?.text).toBe(`{"id":${BIG}}`);
  });

  test("creating a key does not replace an existing one", async () => {
    await open(store);
    await openDialog("Create key", { key: "order:100", data: "1" });
    await expectRefusal(/has this key already.*Nothing was changed/);
    expect((await read("order:100")).value?.text).toBe('{"state":"paid"}');
  });

  test.each([
    ["invalid JSON", { key: "new", data: "[1,\n2,]" }, /The value is not JSON: line 2, column 3/],
    ["a long key", { key: "k".repeat(limits.maxStoreKeyBytes + 1), data: "1" }, /key.*512 bytes/],
  ])("%s is refused with its cause", async (_, fields, message) => {
    await openDialog("Create key", fields);
    await expectRefusal(message);
  });

  test("an edit keeps the TTL", async () => {
    await openKey("session", 1, 600);
    const before = (await read("session")).expires_in_ms!;
    await openDialog("Edit", { data: "2" });
    await confirm("Save", "Saved");
    await shows(card(page, "Value"), "2");
    expect((await read("session")).expires_in_ms).toBeLessThanOrEqual(before);
  });

  test("an edit can replace the TTL", async () => {
    await openKey("session", 1, 600);
    await openDialog("Edit", { ttl: "9000" });
    await confirm("Save", "Saved");
    await shows(card(page, "Details"), "ExpiresIn 2 h");
  });

  test("an edit can remove the TTL", async () => {
    await openKey("session", 1, 600);
    await openDialog("Edit");
    await page.getByLabel("Remove the TTL").check();
    await confirm("Save", "Saved");
    await shows(card(page, "Details"), "ExpiresNever");
  });

  test.each(["Edit", "Delete"])("“%s” leaves a key that has changed since its dialog opened", async (name) => {
    await openKey("stock", 5);
    await openDialog(name);
    await shows(card(page, "Details"), (await set("stock", 4)).version);
    await expectRefusal(/has changed since the page showed it.*Nothing was changed/);
    expect((await read("stock")).value?.text).toBe("4");
  });

  test("after a conflict, even a frozen list shows the current value", async () => {
    await visit(page, linkTo({ page: "stores", name: store, q: "stock" }).slice(1));
    await shows(keys().locator('[data-title="Value"]'), "4");
    await button("Freeze view").press("Enter");
    await openDialog("Edit");
    await set("stock", 3);
    await expectRefusal(/has changed/);
    await shows(keys().locator('[data-title="Value"]'), "3");
    await button("Freeze view").press("Enter");
  });

  test("an edit does not revive a deleted key", async () => {
    await openKey("stock", 5);
    await openDialog("Edit");
    await client.call("stores.delete", { store, key: "stock" });
    await expectRefusal(/has been deleted or has expired/);
    expect((await read("stock")).version).toBe("none");
  });

  test("a deleted key's page does not show the next key", async () => {
    await openKey("order:10", 1);
    await act("Delete", "Deleted key order:10");
    await shows(main(), "The store has no such key");
  });

  test("names, keys and values stay text, also in links", async () => {
    const key = ` ${ODD}\n`.padEnd(500, "w");
    await client.call("stores.set", { store: ODD, key, value: "<img src=x>" });
    await visit(page, "stores");
    await page.locator("td a", { hasText: visible(ODD) }).press("Enter");
    await shows(keys(), `${visible(key)}"<img src=x>"`);
    await expectBothLooksAccessible();
    await keys().getByRole("link").press("Enter");
    await shows(card(page, "Value"), '"<img src=x>"');
    expect(await page.locator("main img").count()).toBe(0);
    await act("Delete", "Deleted key");
    expect((await client.call("stores.stats", { store: ODD })).keys).toBe(0);
  });

  test("a token without a grant for stores is told so, and sees no error", async () => {
    await signInAs("reader", ["queues:nothing"]);
    await visit(page, "stores");
    await shows(main(), "needs a token with the grant stores:NAME");
    await visit(page, "overview");
    await expectQuietOverview();
  });

  test("a reader sees only its stores, and gets no link to a target outside its grants", async () => {
    await signInAs("reader", ["stores:shop"]);
    await open("cart-1000", "total");
    await shows(main(), "needs a token with the grant stores:cart-1000");
    await visit(page, "stores");
    await page.locator("tbody tr:only-child a", { hasText: store }).press("Enter");
    await target("receipts").waitFor();
    expect(await target("receipts").getByRole("link").count()).toBe(0);
  });

  test.each([
    ["Create key", "writer"],
    ["Edit", "writer"],
    ["Delete", "writer"],
    ["Delete store", "operator"],
  ])("“%s” tells a reader that it needs the role %s", async (name, role) => {
    await button(name).press("Enter");
    await shows(page.locator(".toast"), `“${name}” needs a token with the role ${role}`);
  });

  test("deleting a store asks first, and its effects still reach their target", async () => {
    await signInAs("operator", ["stores:shop"]);
    await button("Delete store").press("Enter");
    await shows(page.locator("dialog :focus"), "Cancel");
    await shows(page.locator("dialog"), "all keys (now 32)");
    await confirm("Delete store", "Deleted the store with its 32 keys");
    await shows(card(page, "Keys"), "The store has no keys");
    await client.queue("receipts").configure({ maxMessages: 100 });
    await shows(card(page, "Waiting effects"), "No message, event or job waits");
    expect((await client.call("queues.stats", { queue: "receipts" })).ready).toBe(30);
  });

  test("a cluster whose feature level is held explains why it has no stores", async () => {
    await using held = await ProcessCluster.start({ size: 1, flags: ["--hold-level", String(BASE_LEVEL)] });
    await held.featureLevelRaised();
    await page.goto(`${held.url("node1")}/ui`);
    await expectQuietOverview();
    await visit(page, "stores");
    await shows(main().getByRole("status"), "--hold-level");
    await open(store);
    await shows(page.locator("main h2"), store);
    await shows(main().getByRole("status"), "--hold-level");
  });

  test.if(has("redis-server"))("a cluster whose queues are in Redis has stores", async () => {
    await using redis = await RedisServer.start();
    await using other = await ProcessCluster.start({
      size: 1,
      flags: ["--queue-store", "redis", "--redis", redis.url],
    });
    await other.featureLevelRaised();
    await page.goto(`${other.url("node1")}/ui`);
    await expectQuietOverview();
    await open("flags");
    await openDialog("Create key", { key: "beta", data: "true" });
    await confirm("Create key", "Created key beta");
    await visit(page, "stores");
    await shows(page.locator("tbody tr"), "flags");
  });
});
