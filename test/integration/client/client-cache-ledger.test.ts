/** The client's cache and ledger under faults. The tests share a cluster, and the last ones stop its nodes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { type Clock, systemClock } from "../../../src/library/client/clock.ts";
import type { Fetch } from "../../../src/library/client/runtime.ts";
import { connect, type MufakatError } from "../../../src/library/client/index.ts";
import type { Identity } from "../../../src/library/client/ledger/identities.ts";
import { homeRing } from "../../../src/node/engine/cache/cache-host.ts";
import { eventually } from "../../support/eventually.ts";
import { slowClock } from "../../support/patience.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3, ledger: true });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

const settled = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const hasLease = async (id: string) =>
  (await nodes.client(id).call<{ has_lease: boolean }>("GET", "/cache")).body.has_lease;

/** A client whose first POST requests each go through one of the faults. */
function faulty(...faults: Fetch[]) {
  const send: Fetch = (url, init) => ((init.method === "POST" ? faults.shift() : undefined) ?? fetch)(url, init);
  return connect(nodes.url("node1"), { transport: "http", fetch: send });
}

const losesReply: Fetch = async (url, init) => {
  await fetch(url, init);
  throw new Error("connection reset");
};
const isStale: Fetch = async () => Response.json({ error: { code: "stale_timestamp", message: "" } }, { status: 409 });

/** Counts the entries with this id, after a submission that brings the node up to date. */
async function entriesWith(id: string): Promise<number> {
  await using cluster = faulty();
  await cluster.ledger.submit({});
  const entries = await Array.fromAsync(cluster.ledger.entries<{ id?: string }>());
  return entries.filter(({ operation }) => operation.id === id).length;
}

test("a submission whose replies are lost on two nodes is appended once", async () => {
  await using cluster = faulty(losesReply, losesReply);
  await cluster.ledger.submit({ id: "lost" });
  expect(await entriesWith("lost")).toBe(1);
});

test("a submission takes another identity if another process has used its own", async () => {
  await using cluster = faulty(async (url, init) => {
    await fetch(url, { ...init, body: "{}" });
    return fetch(url, init);
  }, isStale);
  await cluster.ledger.submit({ id: "conflict" });
  expect(await entriesWith("conflict")).toBe(1);
});

test("a conflict after a lost reply leaves the outcome unknown, and the error has the identity", async () => {
  await using cluster = faulty(losesReply, isStale);
  const error = (await settled(cluster.ledger.submit({ id: "unknown" }))) as MufakatError;
  expect(error.outcome).toBe("unknown");
  await cluster.ledger.submit({ id: "unknown" }, { identity: error.details?.["identity"] as Identity });
  expect(await entriesWith("unknown")).toBe(1);
});

test("with a genesis, a valid receipt for another operation is refused", async () => {
  await using cluster = faulty((url, init) => fetch(url, { ...init, body: '{"amount":1}' }));
  const submitted = cluster.ledger.submit({ amount: 100 }, { genesis: readFileSync(nodes.genesis, "utf8") });
  expect(await settled(submitted)).toMatchObject({ code: "bad_proof", outcome: "unknown" });
});

test("a cache write whose reply is lost is not sent again", async () => {
  await using cluster = faulty(losesReply);
  expect(await settled(cluster.cache("lost").set(1))).toMatchObject({ code: "outcome_unknown" });
});

test("1,000 callers over HTTP share one load and a few requests", async () => {
  let requests = 0;
  const counted: Fetch = (url, init) => ((requests += Number(url.includes("/cache"))), fetch(url, init));
  await using cluster = connect(nodes.url("node2"), { transport: "http", fetch: counted });
  let loads = 0;
  const loader = () => eventually(() => requests >= 3 && ++loads, { what: "the other callers to wait" });
  const values = await Promise.all(Array.from({ length: 1_000 }, () => cluster.cache("crowd").getOrLoad(loader)));
  expect(new Set(values)).toEqual(new Set([1]));
  expect(requests).toBeLessThan(20);
});

test("a new client writes each value at its home, so that a crash loses only that node's share", async () => {
  // A busy machine can take longer to open a link than the client waits for a key's home.
  await using cluster = connect(nodes.url("node1"), { clock: slowClock });
  const keys = Array.from({ length: 90 }, (_, at) => `spread:${at}`);
  const place = homeRing();
  const homeOf = (key: string) => `node${place(key, [1, 2, 3])}`;
  for (const id of nodes.ids) await eventually(() => hasLease(id), { what: `${id} to join the cache` });
  await Promise.all(keys.map((key) => cluster.cache(key).set(key)));

  await nodes.kill("node1");
  const values = await Promise.all(keys.map((key) => cluster.cache(key).get()));
  expect(values).toEqual(keys.map((key) => (homeOf(key) === "node1" ? undefined : key)));
  expect(values.filter((value) => value === undefined).length).toBeWithin(20, 41);
  nodes.startNode("node1");
  await eventually(() => hasLease("node1").catch(() => false), { what: "node1 to return" });
}, 120_000);

test.if(has("posix"))(
  "reads leave a paused home as soon as the other nodes have excluded it",
  async () => {
    // With these timers, the client never finds a node silent by itself.
    const clock: Clock = { ...systemClock, after: (ms, run) => systemClock.after(ms < 1_000 ? ms : 600_000, run) };
    await using cluster = connect(nodes.url("node1"), { clock, timeoutMs: 60_000 });
    const keys = Array.from({ length: 30 }, (_, at) => `paused:${at}`);
    const readAll = () =>
      Promise.all(keys.map((key) => cluster.cache(key).get({ signal: AbortSignal.timeout(20_000) })));
    await readAll();
    nodes.signal("node2", "SIGSTOP");
    try {
      expect(await readAll()).toEqual(keys.map(() => undefined));
      await Promise.all(keys.map((key) => cluster.cache(key).set(key)));
    } finally {
      nodes.signal("node2", "SIGCONT");
    }
    await eventually(() => hasLease("node2"), { what: "node2 to return" });
  },
  120_000,
);

test("loads survive the death of their node, and never overwrite a later write", async () => {
  await using loading = connect(nodes.url("node1"), { followLeaders: false });
  await using second = connect(nodes.url("node2"), { followLeaders: false });
  await using third = connect(nodes.url("node3"), { followLeaders: false });
  // Several keys of each kind, so that the killed node is the home of some.
  const keysOf = (kind: string) => Array.from({ length: 8 }, (_, at) => `${kind}:${at}`);
  const [awaited, written, alone] = [keysOf("awaited"), keysOf("written"), keysOf("alone")];
  const all = [...awaited, ...written, ...alone];
  const gate = Promise.withResolvers<string>();
  let started = 0;
  const loads = all.map((key) => loading.cache(key).getOrLoad(() => (started++, gate.promise), { leaseMs: 300_000 }));
  await eventually(() => started === all.length, { what: "the loaders to start" });
  // A read copies the placeholder, so these tokens outlive node1.
  for (const key of [...awaited, ...written]) expect(await second.cache(key).get()).toBeUndefined();
  const waiters = awaited.flatMap((key) => [second, third].map((each) => each.cache(key).getOrLoad(() => "second")));

  await nodes.kill("node1");
  for (const key of written) await third.cache(key).set("new");
  for (const key of alone) expect(await third.cache(key).getOrLoad(() => "new")).toBe("new");
  gate.resolve("first");

  expect(new Set(await Promise.all([...loads, ...waiters]))).toEqual(new Set(["first"]));
  for (const key of [...written, ...alone]) expect(await second.cache(key).get()).toBe("new");
}, 120_000);

test.if(has("posix"))(
  "without a quorum, failOpen loads and stores nothing, and a repeatable delete outlasts the outage",
  async () => {
    await using cluster = connect(nodes.url("node3"));
    const key = cluster.cache("outage");
    let outages = 0;
    const load = (value: string) => key.getOrLoad(() => value, { failOpen: true, onFailOpen: () => outages++ });
    await key.set("old");
    nodes.signal("node2", "SIGSTOP");
    await eventually(async () => (await load("unstored")) === "unstored", { what: "the cache to fail open" });
    const before = outages;
    void load("unstored");
    expect(outages).toBe(before + 1);
    const deleting = key.delete({ repeatable: true, timeoutMs: 60_000 });
    nodes.signal("node2", "SIGCONT");
    await deleting;
    await eventually(async () => (await load("new")) === (await key.get()), { what: "the cache to store again" });
    expect(await key.get()).toBe("new");
  },
  120_000,
);
