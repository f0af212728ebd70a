import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import axe from "axe-core";
import type { Job } from "bullmq";
import type { Browser, Locator, Page } from "playwright-core";
import { acceptCancellations } from "../../../src/library/bullmq/index.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { RawJson } from "../../../src/library/client/json.ts";
import { linkTo } from "../../../src/ui/data/place.ts";
import { visible } from "../../../src/ui/format.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp } from "../../support/jobs/bullmq-app.ts";
import { failJob } from "../../support/jobs/sample-jobs.ts";
import { has } from "../../support/needs.ts";
import { card, DESKTOP, launchBrowser, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";
import { deadLetter } from "../../support/telemetry/sample-data.ts";
import { mail, mailWorker, MISTYPED } from "../../support/telemetry/sample-shop.ts";

const ODD = `<img src=x onerror=alert(1)>"'&amp;%2F#?🎉\u202e`;
const REFUSED = 1_200;

let cluster: ProcessCluster;
let client: Cluster;
let app: BullmqApp;
let browser: Browser;
let page: Page;
const faults: string[] = [];
const { shows, button, tab, confirm, act, signIn, expectBothLooksAccessible } = dashboardUser(() => page);

const main = (): Locator => page.locator("main");
const rows = (): Locator => page.locator("tr:has([type=checkbox])");
const stats = (queue: string) => client.call("jobs.stats", { queue });
const open = (name: string, more: object = {}) => visit(page, linkTo({ page: "jobs", name, ...more }).slice(1));

async function search(text: string): Promise<void> {
  await page.getByRole("searchbox").fill(text);
  await page.keyboard.press("Enter");
}

async function addDeadLetters(queue: string, count: number, reason: string): Promise<void> {
  for (let at = 0; at < count; at += 100) {
    const messages = Array.from({ length: 100 }, (_, more) => ({ data: { order: `order-${at + more}.` } }));
    await client.call("queues.publishBatch", { queue, messages });
    await deadLetter(client, queue, 100, reason);
  }
}

// The tests share one page, and run in order.
describe.if(has("chromium"))("the dashboard's pages for jobs and messages", () => {
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ size: 1, tokens: "require" });
    await cluster.featureLevelRaised();
    client = connect(cluster.url("node1"), cluster.credentials);
    app = new BullmqApp(client);
    const mails = Array.from({ length: 2_000 }, (_, at) => mail(at, at === 1_500 ? MISTYPED.address : undefined));
    await app.queue().addBulk(mails);
    const worker = mailWorker(app, ({ customer }) => customer.id < 10_000 + REFUSED);
    const isDone = async () => (await app.queue().getJobCountByTypes("completed", "failed")) === mails.length;
    await eventually(isDone, { what: "all mails", intervalMs: 200, deadlineMs: 50_000 });
    await worker.close();
    await addDeadLetters("orders", 1_200, "card declined");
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
    await app?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  test("the first page lists failures and unattended work beside a healthy cluster", async () => {
    await app.queue("reports").add("daily", {});
    await client.call("queues.pause", { queue: "exports" });
    const attention = card(page, "Needs attention").locator("li");
    await shows(attention, /Failed jobsbull:mail1,20\d jobs/);
    await shows(attention, "Dead lettersorders1,200 messages");
    await shows(attention, "No workerbull:reports");
    await shows(attention, "Pausedexports");
    await shows(card(page, "The cluster itself"), "Cluster healthy");
    await expectBothLooksAccessible();
  });

  test("a customer's failed job is found by its address, corrected and retried", async () => {
    await page.getByRole("link", { name: "bull:mail" }).press("Enter");
    await shows(rows(), "SMTP 421");
    await expectBothLooksAccessible();
    await page.keyboard.press("/");
    await page.keyboard.type("SARI.wijaya");
    await shows(main(), "1 job containing “SARI.wijaya”");
    await rows().locator("a").press("Enter");
    await shows(card(page, "Error").locator("details[open]"), /Attempt 2.*Invalid recipient.*at sendMail/s);
    await shows(card(page, "Logs"), "Rendering");
    await expectBothLooksAccessible();
    await button("Edit data").press("Enter");
    const editor = page.locator("textarea");
    await editor.fill((await editor.inputValue()).replace(MISTYPED.address, MISTYPED.corrected));
    await confirm("Save", "retried the job");
    const worker = mailWorker(app, () => false);
    await shows(card(page, "Result"), "message_id");
    await worker.close();
    await page.goBack();
    await shows(main(), "No job in this state matches");
    await page.getByRole("link", { name: "Search all states" }).press("Enter");
    await shows(rows(), /Completed.*sari\.wijaya@example\.com/s);
  });

  test("all jobs with one error are counted, and retried", async () => {
    await open("mail");
    const group = page.locator(".groups tr", { hasText: "SMTP 421" });
    await shows(group.locator('[data-title="First failure"]'), /\d\d:\d\d:\d\d/);
    await button("Retry these", group).press("Enter");
    await confirm("Retry 1,200 jobs", "Retried 1,200 jobs.");
    expect((await stats("mail")).waiting).toBe(REFUSED);
    await group.waitFor({ state: "detached" });
  });

  test("the history shows the failed attempts", async () => {
    await shows(card(page, "History"), /Failed attempts 2,4\d\d/);
    await button("24 hours").press("Enter");
    await shows(card(page, "History"), /per 5 min.*Added 2,000/s);
  });

  test("a removal takes the selected jobs, or the counted matches and no later one", async () => {
    await tab("Waiting").press("Enter");
    await shows(main(), "1,200 jobs, next to run first");
    for (const at of [0, 2]) await rows().nth(at).getByRole("checkbox").press("Space");
    await act("Remove 2 selected", "Removed 2 jobs.");
    await search("data.customer.id:11100");
    await shows(main(), "1 job whose data has");
    await button("Remove all matches").press("Enter");
    await shows(page.locator("dialog :focus"), "Cancel");
    await shows(page.locator("dialog"), "Remove 1 job?");
    const { name, data } = mail(1_100);
    await app.queue().add(name, data);
    await confirm("Remove 1 job", "Removed 1 job.");
    expect((await stats("mail")).waiting).toBe(REFUSED - 2);
  });

  test("a queue is found without its prefix, and shows and changes how it is served", async () => {
    const queue = app.queue("reports");
    await queue.setGlobalConcurrency(3);
    await queue.upsertJobScheduler("nightly", { pattern: "0 3 * * *", tz: "Asia/Jakarta" });
    await visit(page, "jobs");
    await page.getByRole("searchbox").fill("REPO");
    await page.locator("tbody tr:only-child a").press("Enter");
    await act("Pause", "paused");
    expect(await queue.isPaused()).toBe(true);
    app.worker(async () => {}, { name: "reporter" }, "reports");
    await shows(card(page, "Workers"), "reporter");
    await shows(card(page, "Limits"), "At most 3");
    await shows(card(page, "Schedulers"), "0 3 * * * (Asia/Jakarta)");
    await act("Remove", "Removed the scheduler", card(page, "Schedulers"));
    await act("Resume", "resumed");
    expect(await queue.isPaused()).toBe(false);
  });

  test("a delayed job is edited without rounding, promoted, watched, cancelled and removed", async () => {
    const data = RawJson.from('{"id":12345678901234567890}');
    const { id } = await client.call("jobs.add", { queue: "video", data, delay: 3_600 });
    await open("video", { id });
    await button("Edit data").press("Enter");
    await confirm("Save", "Saved the data.");
    expect(await client.call("jobs.get", { queue: "video", id })).toMatchObject({ data: { text: data.text } });
    await act("Promote", "Promoted");
    const encode = async (job: Job, _?: string, signal?: AbortSignal) => {
      await job.updateProgress(40);
      await new Promise((_resolve, reject) => signal!.addEventListener("abort", () => reject(new Error("stopped"))));
    };
    acceptCancellations(app.worker(encode, {}, "video"));
    await shows(card(page, "Details"), "40%");
    await act("Cancel job", "asked to stop");
    await shows(card(page, "Error"), "stopped");
    await act("Remove", "Removed job");
    await shows(main(), "no such job");
  });

  test("a flow is a tree that includes the job, however many siblings it has", async () => {
    const pages = Array.from({ length: 30 }, (_, at) => ({ name: `page-${at}`, queueName: "pages" }));
    const chapter = { name: "chapter", queueName: "books", children: pages };
    const flow = await app.flows().add({ name: "book", queueName: "books", children: [chapter] });
    await open("pages", { id: flow.children![0]!.children![29]!.job.id });
    await shows(card(page, "Flow").locator("li li li"), /page-29.*this job/);
    await expectBothLooksAccessible();
    await button("19 more…").press("Enter");
    await card(page, "Flow").locator("li li li").nth(29).waitFor();
    await card(page, "Flow").getByRole("link").first().press("Enter");
    await shows(page.locator("main h2"), /book #.*Waiting for children/);
  });

  test("names, ids, data and errors stay text", async () => {
    await failJob(client, ODD, ODD, `\u001b[31m${ODD}`);
    await client.call("jobs.setData", { queue: ODD, id: "1", data: { [ODD]: ODD } });
    await visit(page, "overview");
    await page.locator("li a", { hasText: visible(ODD) }).press("Enter");
    await page.locator(".groups a").press("Enter");
    await search("<img src=x");
    await shows(rows().locator("mark"), "<img src=x");
    await rows().locator("a").press("Enter");
    await shows(card(page, "Error"), visible(`\u001b[31m${ODD}`));
    expect(await page.locator("main img").count()).toBe(0);
  });

  test("dead letters come newest first, are found by id and data, and are all redriven", async () => {
    await visit(page, "queues?name=orders");
    await shows(rows().first(), /order-1199\..*failed \d+ (s|min) ago/s);
    await expectBothLooksAccessible();
    const id = await rows().nth(3).locator("a").innerText();
    await search(id);
    await shows(main(), `1 message containing “${id}”`);
    await rows().locator("a").press("Enter");
    await shows(card(page, "Data"), "order-1196.");
    await act("Drop", "Dropped message");
    await visit(page, "queues?name=orders&state=dead&q=order-11");
    await button("Redrive all matches").press("Enter");
    await confirm("Redrive 110 messages", "Redrove 110 messages.");
    await shows(tab("Dead letters"), "1,089");
    await act("Redrive dead letters", "Redrove 1,089 messages.");
    expect((await client.call("queues.stats", { queue: "orders" })).dead).toBe(0);
  });

  test("a writer with one grant sees only that queue, and is told what acting on all needs", async () => {
    const { token } = await client.call("tokens.create", { role: "writer", allow: ["jobs:bull:mail"] });
    await button("Sign out").click();
    await signIn(token);
    await visit(page, "overview");
    await shows(card(page, "Needs attention").locator("li"), "bull:mail");
    await shows(page.locator(".stats"), "in 1 job queue");
    expect(await page.getByRole("alert").count()).toBe(0);
    await open("mail", { state: "failed" });
    await button("Retry all").press("Enter");
    await shows(page.locator(".toast"), "needs a token with the role operator");
    await act("Retry", "Retried job");
  });
});
