import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { clockTime, visible } from "../../../src/ui/format.ts";
import { card, DESKTOP, launchBrowser, PHONE, visit } from "../../support/telemetry/browser.ts";
import { dashboardUser } from "../../support/telemetry/dashboard-user.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { addSampleData, deadLetter } from "../../support/telemetry/sample-data.ts";
import { has } from "../../support/needs.ts";

const ODD = `<img src=x onerror=alert(1)>"'&amp;%2F#?🎉\u202e`;
const LONG = ODD.padEnd(500, "w");
const ESCAPES = `\u001b[31m${ODD}`;
/** For each page, a card that shows a rate or a duration only while figures arrive. */
const PAGES = {
  cluster: "Throughput",
  locks: "Held locks",
  queues: "Rates",
  cache: "Latency",
  ledger: "Executed entries",
  performance: "Operations",
};
const LIVE_FIGURE = /[1-9][\d.]*(\/s| ms| min)/;

let cluster: ProcessCluster;
let client: Cluster;
let browser: Browser;
let page: Page;
let load: ReturnType<typeof setInterval>;
const faults: string[] = [];

const { shows, confirm, button, tab, act, signIn, expectAccessible, expectNoOverflow } = dashboardUser(() => page);

async function useEverything(): Promise<void> {
  await Promise.allSettled([
    client.withLock("load", () => {}),
    client.call("queues.publish", { queue: "load", data: 1 }),
    client.call("cache.write", { key: "load", data: 1 }),
    client.ledger.submit({ load: 1 }),
  ]);
}

// The tests share one page, which is never reloaded, and run in order.
describe.if(has("chromium"))("the dashboard in Chromium", () => {
  beforeAll(async () => {
    cluster = await ProcessCluster.start({
      size: 3,
      ledger: true,
      tokens: "require",
      flags: ["--push-to=http://127.0.0.1:*"],
    });
    await cluster.featureLevelRaised();
    client = connect(
      cluster.ids.map((id) => cluster.url(id)),
      cluster.credentials,
    );
    browser = await launchBrowser();
    page = await browser.newPage({ viewport: DESKTOP });
    const url = `${cluster.url("node1").replace("127.0.0.1", "localhost")}/ui`;
    await page.setContent(`<a href="${url}">A link from another site</a>`);
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("request", (request) => request.url() === url || faults.push(request.url()));
    // Chromium logs each failed connection, and a poll that crosses the closing of one.
    page.on(
      "console",
      (line) => /^WebSocket (connection to|is already in CLOSING)/.test(line.text()) || faults.push(line.text()),
    );
    await page.click("a");
    await card(page, "Sign in").waitFor();
    await page.evaluate(`${axe.source}; undefined`);
  });
  afterEach(() => expect(faults.splice(0)).toEqual([]));
  afterAll(async () => {
    clearInterval(load);
    await Promise.all([browser?.close(), cluster?.[Symbol.asyncDispose]()]);
    await client?.close();
  });

  test("asks for a token, keeps to its role and grants, and asks again after its revocation", async () => {
    await signIn("wrong");
    await shows(page.getByRole("alert"), "token");
    await expectAccessible();
    const { id, token } = await client.call("tokens.create", { role: "reader", allow: ["queues:emails"] });
    await signIn(token);
    await visit(page, "queues");
    await shows(card(page, "Queues by name"), "no queues yet");
    await addSampleData(client);
    await shows(card(page, "Queues by name"), "emails");
    expect(await page.innerText("main")).not.toContain("thumbnails");
    expect((await cluster.client("node1", token).call("GET", "/monitor/queues")).status).toBe(403);
    await page.click("td a");
    for (const name of ["Purge", "Pause", "Publish"]) expect(await button(name).isDisabled()).toBe(true);
    await button("Pause").press("Enter");
    await shows(page.locator(".toast"), "needs a token with the role writer");
    await visit(page, "locks");
    await shows(card(page, "Held locks").getByRole("alert"), "token");
    expect(page.url() + JSON.stringify(await page.context().cookies())).not.toContain(token);
    await client.call("tokens.revoke", { id });
    await signIn(cluster.adminToken!);
    await shows(card(page, "Wait-for graph"), "wants invoices/2041");
  });

  test("shows odd lock names as text, and releases only the confirmed grant", async () => {
    await page.setViewportSize(PHONE);
    const acquire = (owner: string) => client.call("locks.acquire", { lock_name: LONG, owner, ttl: 600, timeout: 60 });
    await acquire(ODD);
    const waiting = acquire("__proto__");
    await shows(card(page, "Wait-for graph"), `${visible(ODD)}holds ${visible(LONG)}`);
    const row = page.locator("tr", { has: page.getByTitle(visible(LONG)) });
    await button("Release", row).click();
    await expectAccessible();
    await client.call("locks.release", { lock_name: LONG, owner: ODD });
    await waiting;
    await button("Release", page.locator("dialog")).click();
    await shows(page.locator("dialog"), "Nothing was changed");
    await page.keyboard.press("Escape");
    await act(
      "Release",
      "Released the hold of __proto__",
      row.locator("[data-title=Holders]", { hasText: "__proto__" }),
    );
    for (const owner of ["reader-a", "reader-b"])
      await client.call("locks.acquire", { lock_name: LONG, owner, lock_type: "shared", ttl: 600 });
    await act("Release", "reader-b", row.locator("li", { hasText: "reader-b" }));
    expect((await client.call("locks.inspect", { lock_name: LONG })).owners).toEqual(["reader-a"]);
  });

  test("names the client of a holder and of a waiter, and releases the shared hold of a named session", async () => {
    const name = `${"h".repeat(120)}:4711`;
    await using other = connect(cluster.url("node2"), { ...cluster.credentials, name });
    const { session } = await client.call("sessions.open", { ttl: 600, name: "web-1:47" });
    await client.call("locks.acquire", { lock_name: "named", session, lock_type: "shared" });
    await client.call("locks.acquire", { lock_name: "named", owner: "reader-c", lock_type: "shared", ttl: 600 });
    const waiting = other.withLock("named", () => {}, { waitMs: 60_000 });
    const row = page.locator("tr", { hasText: "named" });
    await shows(row.locator("[data-title=Waiters]"), `${name}exclusive`);
    await shows(card(page, "Wait-for graph").locator(".owner bdi + bdi"), /^hhh:4711$/);
    await expectNoOverflow();
    await act("Release", "@web-1:47", row.locator("li", { hasText: "@web-1:47" }));
    await client.call("locks.release", { lock_name: "named", owner: "reader-c" });
    await waiting;
  });

  test("lists a semaphore with its holders and waiters, and releases one holder's permits", async () => {
    const acquire = (owner: string, permits: number) =>
      client.call("semaphores.acquire", { semaphore: ODD, limit: 3, permits, owner, ttl: 600, timeout: 60 });
    await acquire("trainer", 2);
    await acquire("encoder", 1);
    const waiting = acquire("renderer", 1);
    const row = card(page, "Semaphores").locator("tr", { hasText: visible(ODD) });
    await shows(row.locator("[data-title=Waiters]"), "renderer1 permit");
    await shows(card(page, "Wait-for graph"), `rendererwants ${visible(ODD)}`);
    await act("Release", "Released the permits of trainer", row.locator("li", { hasText: "trainer2 permits" }));
    await waiting;
    await shows(row, "1 of 3");
  });

  test("browses, redrives, pauses and purges a queue with an odd name, by keyboard", async () => {
    const stats = () => client.call("queues.stats", { queue: LONG });
    await client.call("queues.publishBatch", {
      queue: LONG,
      messages: Array.from({ length: 29 }, () => ({ data: LONG })),
    });
    await deadLetter(client, LONG, 3, ESCAPES);
    await visit(page, "queues");
    await page.locator("td a", { has: page.getByTitle(visible(LONG)) }).press("Enter");
    await tab("Ready").press("Enter");
    await shows(card(page, "Messages"), "26 messages");
    await button("Next").press("Enter");
    await card(page, "Messages").locator("tbody tr:only-child").waitFor();
    await tab("Dead letters").press("Enter");
    await shows(card(page, "Messages"), visible(ESCAPES));
    await expectNoOverflow();
    await act("Drop", "Dropped");
    await act("Redrive dead letters", "Redrove 2 messages");
    await act("Pause", "paused");
    await button("Purge").press("Enter");
    await shows(page.locator("dialog :focus"), "Cancel");
    expect(await stats()).toMatchObject({ ready: 28, dead: 0, paused: true });
    // A dialog reports its closing a frame late, when the next one may be open.
    await button("Purge").evaluate((purge: HTMLElement) => {
      document.querySelector<HTMLElement>("dialog :focus")!.click();
      purge.click();
    });
    await confirm("Purge", "Purged 28 messages");
    expect((await stats()).ready).toBe(0);
  });

  test("marks a push in the list of queues, and one whose messages all fail", async () => {
    await using endpoint = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: () => new Response(null, { status: 401 }),
    });
    const hooks = client.queue("hooks");
    await hooks.push({ url: endpoint.url, secret: `whsec_${btoa("the only secret of this test")}` });
    await visit(page, "queues");
    await shows(page.locator("tr"), /hooks\s+Push/);
    await hooks.publishBatch([1, 2, 3].map((data) => ({ data })));
    await shows(page.locator("tr"), /hooks\s+Push failing/);
    await page.getByRole("link", { name: "hooks", exact: true }).click();
    await shows(card(page, "Push"), /Failing.*401/s);
    await client.call("queues.delete", { queue: "hooks" });
  });

  test("marks the queues of SQS, names their dead-letter queues, and moves dead letters back from either", async () => {
    const queue = "pay.fifo";
    const dead = "pay-dead.fifo";
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: `arn:aws:sqs:::${dead}`, maxReceiveCount: 1 });
    const headers = { authorization: `Bearer ${cluster.adminToken}`, "x-amz-target": "AmazonSQS.CreateQueue" };
    for (const QueueName of [dead, queue]) {
      const Attributes = { FifoQueue: "true", ...(QueueName === queue && { RedrivePolicy }) };
      const creation = { method: "POST", headers, body: JSON.stringify({ QueueName, Attributes }) };
      await eventually(async () => (await fetch(cluster.url("node1"), creation)).ok, { what: QueueName });
    }
    const isBack = async () => (await client.call("queues.stats", { queue })).ready === 1;
    await client.call("queues.publish", { queue, data: 1, group: "g" });
    await deadLetter(client, queue, 1, "declined");
    await visit(page, "queues");
    await shows(page.locator("tr"), /pay.fifo SQS FIFO.*in pay-dead.fifo/);
    await visit(page, `queues?name=${queue}`);
    await shows(card(page, "Settings"), "Messages expireDropped after 4 d");
    await shows(page.locator("main > .notice"), `${dead}, which holds 1 message`);
    await expectAccessible();
    await act("Redrive dead letters", "Redrove 1 message");
    await eventually(isBack, { what: "the first move" });
    await deadLetter(client, queue, 1, "declined again");
    await card(page, "Settings").locator("a").press("Enter");
    await shows(card(page, "Settings"), `Holds the dead letters of${queue}`);
    await shows(card(page, "Messages"), "declined again");
    await act("Redrive dead letters", "Redrove 1 message");
    await eventually(isBack, { what: "the second move" });
  });

  test("shows a queue's workers, settings and schedules, with odd names as text", async () => {
    const queue = "served";
    const name = `${ODD.slice(0, -1).padEnd(110, "w")}:4182`;
    await using other = connect(cluster.url("node2"), { ...cluster.credentials, name });
    await client.call("queues.configure", { queue, visibility: 150, rate_limit: 40, max_deliveries: 0 });
    await client.call("schedules.set", { queue, schedule: LONG, cron: "0 7 * * *", zone: "Asia/Jakarta", data: ODD });
    await client.call("schedules.set", { queue, schedule: "sweep", every: 5_400, overlap: "skip", data: 1 });
    await client.call("queues.publish", { queue, data: 1 });
    const { promise: held, resolve: finish } = Promise.withResolvers<void>();
    using _ = { [Symbol.dispose]: finish };
    other.queue(queue).work(() => held, { concurrency: 3, prefetch: 0 });
    await visit(page, `queues?name=${queue}`);
    await shows(card(page, "Workers").locator("tr", { hasText: visible(name) }), /1 of 3\d+ s ago/);
    await shows(card(page, "Settings"), /timeout150 sDead letter afterNever.*Rate limit40 per 1 s/);
    await shows(
      card(page, "Schedules").locator("tr", { has: page.getByTitle(visible(LONG)) }),
      "0 7 * * * (Asia/Jakarta)",
    );
    await shows(card(page, "Schedules"), "Every 90 minunless its last message waits or runs");
    await expectAccessible();
  });

  test("publishes JSON as it was typed, once despite a double click and a lost reply", async () => {
    const dialog = page.locator("dialog");
    await visit(page, "queues?name=typed");
    await button("Publish").press("Enter");
    await page.keyboard.insertText(`{"id": 1,\n 'to': 2}`);
    await button("Publish", dialog).click();
    await shows(dialog.getByRole("alert"), /line 2, column 2: .*straight double quotes.*Nothing was changed/);
    await expectAccessible();
    const data = `{"id": 12345678901234567890,\n "to": ${JSON.stringify(ODD)}}`;
    for (const [name, value] of Object.entries({ data: ` ${data}\n`, delay: "600", priority: "7", group: ODD }))
      await page.fill(`dialog [name=${name}]`, value);
    await page.evaluate(() => {
      const { prototype } = WebSocket;
      const send = Reflect.get(prototype, "send");
      prototype.send = function (frame): void {
        send.call(this, frame);
        const text = typeof frame === "string" ? frame : new TextDecoder().decode(frame as ArrayBuffer);
        if (!text.includes("queues.publish")) return;
        prototype.send = send;
        this.close();
      };
      const submit = document.querySelector<HTMLElement>("dialog .solid")!;
      submit.click();
      submit.click();
    });
    await shows(page.locator(".toast"), "Published message");
    expect(await page.evaluate(() => String(Reflect.get(WebSocket.prototype, "send")))).toContain("native code");
    const { messages } = await client.call("queues.browse", { queue: "typed", state: "delayed" });
    expect(messages.map((each) => [each.data.text, each.priority, each.group])).toEqual([[data, 7, ODD]]);
  });

  test("shows a key on every node without changing its state", async () => {
    const path = `/cache/${encodeURIComponent(LONG)}`;
    await cluster.client("node2").call("POST", path, { body: { data: 1 } });
    await visit(page, "cache");
    await page.fill("[type=search]", LONG);
    const hasStates = (wanted: string) =>
      eventually(
        async () => new RegExp(wanted).test((await page.locator(".copies .badge").allTextContents()).join("")),
        { what: wanted, intervalMs: 250 },
      );
    await hasStates("IMI");
    await cluster.client("node3").call("GET", path);
    // The home may keep a copy as it passes the value on.
    await hasStates("[IS]SS");
    await shows(card(page, "Hash ring"), /node\dis the key's home/);
  });

  test("shows the near cache once a client has one, and counts a slow client", async () => {
    const tile = (label: string): Locator => card(page, "Near cache").locator(`dt:text-is("${label}") + dd`);
    await shows(card(page, "Near cache"), "No node reports a client");
    {
      await using near = connect(cluster.url("node1"), { ...cluster.credentials, nearCache: { maxBytes: 1 << 20 } });
      const flags = near.cache("flags");
      const showsRates = async (): Promise<boolean> => {
        await flags.set(1);
        for (let read = 0; read < 10; read++) await flags.get();
        const texts = await Promise.all(
          ["Clients", "Hits", "Invalidations"].map((label) => tile(label).allInnerTexts()),
        );
        return /^1 [1-9]\S*\/s [1-9]\S*\/s$/.test(texts.join(" "));
      };
      // A busy machine can make this client slow, which costs it its copies for a minute.
      await eventually(showsRates, { what: "one client, its hits and its invalidations", deadlineMs: 90_000 });
    }
    // This client never acknowledges the recall.
    await using silent = connect(cluster.url("node1"), {
      ...cluster.credentials,
      discover: false,
      followLeaders: false,
    });
    const delaysWrite = async (): Promise<boolean> => {
      const poll = { borrower: 0, round: 1, acked: 0, intent: "reading", hits: 0, client: "web-7:<b>" } as const;
      const { borrower } = await silent.call("cache.poll", poll);
      await silent.call("cache.borrow", { key: "flags", borrower });
      await client.cache("flags").set(2);
      return ((await silent.call("node.figures", {})).near_cache?.slow_clients ?? 0) > 0;
    };
    // On a busy machine, the lease can end before the write arrives.
    await eventually(delaysWrite, { what: "a slow client" });
    await shows(tile("Slow clients"), /^[1-9]/);
    await shows(card(page, "Near cache").locator("tr"), "web-7:<b>node1");
  });

  test("verifies an entry with the cluster's genesis, and not with another", async () => {
    const other = join(cluster.directory, "other");
    writeGenesis(other, "test", new Map(cluster.ids.map((id) => [id, { host: "127.0.0.1", port: 1 }])));
    await visit(page, "ledger");
    await page.fill("[name=entry]", "1");
    for (const [file, verdict] of [
      [cluster.genesis, "is verified"],
      [join(other, "genesis.json"), "is not verified"],
    ]) {
      await page.setInputFiles("[type=file]", file!);
      await button("Verify").press("Enter");
      await shows(card(page, "Verify an entry"), `Entry 1 ${verdict}`);
    }
  });

  test("shows the election when the leader that served it is killed under load", async () => {
    load = setInterval(() => void useEverything(), 400);
    await eventually(() => client.call("cluster.transfer", { to: "node1" }), { what: "node1 to lead" });
    await visit(page, "cluster");
    await shows(card(page, "Throughput"), LIVE_FIGURE);
    await cluster.kill("node1");
    await shows(page.locator(".node.leader"), /node[23]/);
    await shows(card(page, "Timeline"), "node1 disconnected");
    const { leader, term } = (await cluster.root(await cluster.leader()))!;
    await shows(card(page, "Timeline"), `${leader} was elected leader in term ${term}`);
    await shows(card(page, "Nodes").locator("tr"), /^node1 Gone[\d.:]+–{6}$/);
  });

  test("has charts from before it was opened, and marks the totals that lack the killed node", async () => {
    const backlog = async (prefix: string, token?: string) => {
      const reply = await cluster.client("node2", token).call("GET", `/monitor/queues/history?prefix=${prefix}`);
      return (reply.body as unknown as { points: { ready: number }[] }).points.map(({ ready }) => ready);
    };
    await eventually(async () => (await backlog("thumb")).slice(-3).join() === "37,37,37", {
      what: "three samples",
      intervalMs: 500,
    });
    const { token } = await client.call("tokens.create", { role: "reader", allow: ["queues:emails"] });
    expect([(await backlog("thumb", token)).at(-1), (await backlog("", token)).at(-1)]).toEqual([0, 11]);
    const earlier = Array.from({ length: 900 }, (_, seconds) => clockTime(Date.now() - 5_000 - 1_000 * seconds));
    await using late = await browser.newPage({ viewport: DESKTOP });
    await late.goto(`${cluster.url("node2")}/ui`);
    await late.fill("[type=password]", cluster.adminToken!);
    await late.keyboard.press("Enter");
    for (const hash of ["queues", "queues?name=emails", "cache", "ledger", "performance"]) {
      await visit(late, hash);
      if (hash.includes("?")) await button("Live", late).click();
      const starts = async (): Promise<boolean> => {
        const labels = await late.locator(".chart [role=img]").evaluateAll((all) => all.map((each) => each.ariaLabel));
        return labels.length >= 2 && labels.every((label) => earlier.includes(/since (.*?)\./.exec(label!)?.[1] ?? ""));
      };
      await eventually(starts, { what: `the charts of ${hash} to start earlier`, intervalMs: 100 });
    }
    await shows(card(late, "Throughput"), "Without node1");
  });

  test.each(Object.entries(PAGES))("keeps #%s live without that node, and passes axe-core", async (hash, title) => {
    await visit(page, hash);
    await shows(card(page, title), LIVE_FIGURE);
    await shows(page.locator("main > .notice"), "node1 is unreachable");
    // The pages share their styles, so they take turns with the two looks.
    const isPhone = Object.keys(PAGES).indexOf(hash) % 2 === 1;
    await page.setViewportSize(isPhone ? PHONE : DESKTOP);
    await page.emulateMedia({ colorScheme: isPhone ? "dark" : "light" });
    await expectAccessible();
  });

  test("shows no figures while no node answers, and recovers", async () => {
    clearInterval(load);
    await visit(page, "locks");
    for (const id of cluster.others("node1")) cluster.signal(id, "SIGSTOP");
    await shows(page.locator("main"), "No node answers");
    expect(await page.locator(".stats, .card").count()).toBe(0);
    for (const id of cluster.others("node1")) cluster.signal(id, "SIGCONT");
    cluster.startNode("node1", { "--published": "node1=localhost:1,node9=localhost:9" });
    await shows(page.locator(".badge"), "Cluster healthy");
  });

  test("accepts the published address of a member as an origin, and not that of another node", async () => {
    const status = async (origin: string) =>
      (await fetch(`${cluster.url("node1")}/connect`, { headers: { origin } })).status;
    expect([await status("http://localhost:1"), await status("http://localhost:9")]).toEqual([400, 403]);
  });
});
