/** Rule C8, with the pure cores of both sides and a manual clock. */
import { describe, expect, test } from "bun:test";
import { leftMs, Tracker, NearCopies } from "../../../../src/core/cache/near-copies.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { CacheHosts } from "../../../support/cache/cache-hosts.ts";
import { NearClient } from "../../../support/cache/near-client.ts";

const valueOf = (text: string) => ({ body: new TextEncoder().encode(text), contentType: "application/json" });

/** Three nodes, and a client of the first with a copy of the key `k`. */
async function tracked(options: ConstructorParameters<typeof CacheHosts>[1] = {}, ttlMs?: number) {
  const cluster = new CacheHosts(3, options);
  /** @returns how long the write took */
  const write = async (at: number, text: string, key = "k", ttl?: number): Promise<number> => {
    const startMs = cluster.nowMs;
    await cluster.answer(cluster.caches[at]!.write(key, valueOf(text), { ttlMs: ttl }));
    return cluster.nowMs - startMs;
  };
  const client = new NearClient(cluster);
  await write(0, "old", "k", ttlMs);
  expect(await client.fetchTracked("k")).toBe(true);
  expect(client.served("k")).toBe("old");
  return { cluster, client, write, tracking: cluster.hosts[0]!.node.tracking };
}

describe.each([
  ["the lending node", 0],
  ["another node", 1],
])("a write through %s", (_, at) => {
  test("recalls the copy, and waits only for the acknowledgement", async () => {
    const { cluster, client, write } = await tracked();
    cluster.pass(5_000);
    expect(client.served("k")).toBe("old");
    expect(await write(at, "new")).toBe(0);
    expect(client.served("k")).not.toBe("old");
  });

  test("waits for the lease of a paused client, and only once", async () => {
    const { cluster, client, write, tracking } = await tracked();
    await write(0, "old", "other");
    await client.fetchTracked("other");
    client.pause();
    const waitedMs = await write(at, "new");
    expect(client.served("k")).toBeUndefined();
    expect(waitedMs).toBeGreaterThan(500);
    expect(waitedMs).toBeLessThanOrEqual(1_000);
    expect(await write(at, "new", "other")).toBe(0);
    client.resume();
    expect([client.served("k"), client.served("other"), await client.fetchTracked("k")]).toEqual([
      undefined,
      undefined,
      false,
    ]);
    expect(tracking.counts.slowClients).toBe(1);
    cluster.pass(limits.slowClientMs);
    client.poll("reading");
    cluster.settle();
    await client.fetchTracked("k");
    expect([client.served("k"), client.served("other")]).toEqual(["new", undefined]);
  });

  test("whose condition fails recalls nothing", async () => {
    const { cluster, client } = await tracked();
    const written = cluster.answer(cluster.caches[at]!.write("k", valueOf("new"), { condition: "none" }));
    await expect(written).rejects.toMatchObject({ code: "version_mismatch" });
    expect(client.served("k")).toBe("old");
  });
});

test("no node shows the new value while a client may serve the old one", async () => {
  const { cluster, client } = await tracked();
  client.pause();
  const written = cluster.caches[1]!.write("k", valueOf("new"));
  cluster.pass(300);
  expect(client.served("k")).toBe("old");
  expect(cluster.caches.map((cache) => cache.peek("k")?.value)).toEqual([valueOf("old"), undefined, undefined]);
  await cluster.answer(written);
});

test("a resting client delays no write, and keeps the copies that did not change", async () => {
  const { cluster, client, write, tracking } = await tracked();
  await write(0, "same", "other");
  await client.fetchTracked("other");
  client.poll("resting");
  expect([client.served("other"), await write(1, "new"), tracking.clients]).toEqual([undefined, 0, 0]);
  cluster.pass(5_000);
  client.poll("reading");
  cluster.settle();
  expect([client.served("k"), client.served("other")]).toEqual([undefined, "same"]);
});

test("a client that has rested too long drops all copies, and its lines are free again", async () => {
  const { cluster, client, tracking } = await tracked();
  client.poll("resting");
  for (let passedMs = 0; passedMs < limits.maxBorrowerRestMs + 2_000; passedMs += 90) {
    cluster.nowMs += 80;
    cluster.pass(10);
  }
  expect(tracking.copies).toBe(0);
  client.poll("reading");
  cluster.settle();
  expect([client.served("k"), client.copies.bytes]).toEqual([undefined, 0]);
});

test("a delayed goodbye does not end a later lease", async () => {
  const { cluster, client, write } = await tracked();
  const goodbye = client.copies.poll(client.tracker, "resting");
  client.poll("reading");
  cluster.pass(250);
  cluster.hosts[0]!.poll(goodbye, () => {});
  client.pause();
  expect(client.served("k")).toBe("old");
  await write(0, "new");
  expect(client.served("k")).toBeUndefined();
});

test("a client that polls without acknowledging delays a write by one lease", async () => {
  const { cluster, client } = await tracked();
  client.pause();
  let isWritten = false;
  void Promise.resolve(cluster.caches[0]!.write("k", valueOf("new"))).then(() => (isWritten = true));
  for (let passedMs = 0; passedMs <= 1_000; passedMs += 50) {
    client.poll("reading");
    cluster.pass(50);
  }
  await Bun.sleep(0);
  expect(isWritten).toBe(true);
});

test("a value whose recall overtakes it is not kept", async () => {
  const { client, write } = await tracked();
  await write(0, "old", "other");
  expect(await client.fetchTracked("other", () => write(1, "new", "other"))).toBe(true);
  expect(client.served("other")).toBeUndefined();
});

test("a client's lease ends before its node can be excluded", async () => {
  const { cluster, write } = await tracked();
  const client = new NearClient(cluster, 2);
  await client.fetchTracked("k");
  cluster.silent.add(3);
  while (cluster.hosts[2]!.hasLease) cluster.pass(10);
  expect([client.served("k"), cluster.members]).toEqual([undefined, [1, 2, 3]]);
  await write(0, "new");
  cluster.silent.clear();
  cluster.pass(2_000);
  expect([client.served("k"), cluster.members]).toEqual([undefined, [1, 2, 3]]);
});

test("a copy is not served after the machine has slept", async () => {
  const { cluster, client } = await tracked();
  cluster.sleptMs += 1_000;
  expect(client.served("k")).toBeUndefined();
});

test("a pause of the node does not make its clients slow", async () => {
  const { cluster, client, tracking } = await tracked();
  client.pause();
  const written = cluster.caches[0]!.write("k", valueOf("new"));
  cluster.settle();
  cluster.nowMs += 400;
  cluster.pass(10);
  client.resume();
  await cluster.answer(written);
  expect(tracking.counts.slowClients).toBe(0);
});

test("a copy ends with its TTL, and no node serves the value afterwards", async () => {
  const { cluster, client } = await tracked({}, 500);
  cluster.pass(360);
  expect(client.served("k")).toBe("old");
  cluster.pass(140);
  expect(client.served("k")).toBeUndefined();
  for (const at of [1, 0]) expect(await cluster.answer(cluster.caches[at]!.read("k"))).toBe("absent");
});

describe.each([300, 1_200, 1_300, 30_000])("a value with a TTL of %d ms, whose near cache is paused", (ttlMs) => {
  /** The client keeps its copy fresh until 150 ms before the expiry. */
  async function expired() {
    const all = await tracked({}, ttlMs);
    const { cluster, client } = all;
    const expiresAtMs = cluster.nowMs + ttlMs;
    for (; cluster.nowMs < expiresAtMs - 150; cluster.pass(10)) {
      if (client.served("k") === undefined) await client.fetchTracked("k");
      expect(client.served("k")).toBe("old");
    }
    client.pause();
    cluster.pass(150);
    expect(client.served("k")).toBeUndefined();
    return { ...all, expiresAtMs };
  }

  test.each([0, 1])("is a miss at once on node %d", async (at) => {
    const { cluster, expiresAtMs } = await expired();
    expect(await cluster.answer(cluster.caches[at]!.read("k"))).toBe("absent");
    expect(cluster.nowMs).toBe(expiresAtMs);
  });

  test.each([0, 1])("can be replaced at once through node %d", async (at) => {
    const { write } = await expired();
    expect(await write(at, "new")).toBe(0);
  });
});

test("a write that waits for a paused client waits no longer than the copy lives", async () => {
  const { client, write } = await tracked({}, 300);
  client.pause();
  expect(await write(1, "new")).toBeLessThanOrEqual(300);
  expect(client.served("k")).toBeUndefined();
});

test("a jump of the node's clock expires a value, but a write still waits for its copy", async () => {
  const { cluster, client, write } = await tracked({}, 600);
  client.pause();
  cluster.nowMs += 700;
  expect(await write(0, "new")).toBeGreaterThanOrEqual(400);
});

test("a full node keeps its tracked lines, and lends at most half of its cache", async () => {
  const { cluster, client, write, tracking } = await tracked({ bounds: { maxEntries: 8, maxBytes: 100_000 } });
  for (let n = 0; n < 50; n++) await write(0, "x", `cold${n}`);
  expect(cluster.caches[0]!.peek("k")?.value).toEqual(valueOf("old"));
  for (let n = 0; n < 20; n++) {
    await write(0, "x", `hot${n}`);
    await client.fetchTracked(`hot${n}`);
    cluster.settle();
    expect(tracking.copies).toBeLessThanOrEqual(4);
  }
  expect([client.served("k"), client.served("hot18") ?? client.served("hot19")]).toEqual([undefined, "x"]);
});

test("a node leaves only after its copies are recalled, and hands their values on", async () => {
  const { cluster } = await tracked();
  const client = new NearClient(cluster, 2);
  await cluster.answer(cluster.caches[2]!.write("own", valueOf("kept")));
  await client.fetchTracked("own");
  client.pause();
  cluster.hosts[2]!.leave();
  while (!cluster.hosts[2]!.hasLeft) cluster.pass(10);
  expect(client.served("own")).toBeUndefined();
  expect(await cluster.answer(cluster.caches[0]!.read("own"))).toMatchObject({ value: valueOf("kept") });
});

test("a stopping node asks its clients to rest", async () => {
  const { cluster, client, tracking } = await tracked();
  cluster.hosts[0]!.stopTracking();
  cluster.settle();
  expect([client.served("k"), tracking.clients, tracking.counts.slowClients]).toEqual([undefined, 0, 0]);
});

test("an invalidation of a tracked value makes the next read ask the origin", async () => {
  let loads = 0;
  const load = async () => ({ value: valueOf(`load ${++loads}`), expiresInMs: undefined });
  const cluster = new CacheHosts(3, { origin: { servedBy: "origin", load } as never });
  const client = new NearClient(cluster);
  await client.fetchTracked("k");
  expect([client.served("k"), await cluster.caches[0]!.invalidate("k")]).toEqual(["load 1", true]);
  expect(await cluster.answer(cluster.caches[0]!.read("k"))).toMatchObject({ value: valueOf("load 2") });
  expect(client.served("k")).not.toBe("load 1");
});

test("a client stops borrowing a key whose copies are recalled unread, and begins again when they pay", async () => {
  const { client, write } = await tracked();
  let tracking = 0;
  for (let n = 0; n < 200; n++) {
    await write(0, `v${n}`);
    if (await client.fetchTracked("k")) tracking++;
  }
  expect(tracking).toBeLessThan(10);
  while (!(await client.fetchTracked("k")));
  expect(client.served("k")).toBe("v199");
  await write(0, "next");
  expect(await client.fetchTracked("k")).toBe(true);
});

test("a near cache stays within maxBytes, and keeps the keys that are read", async () => {
  const { cluster, write } = await tracked();
  const client = new NearClient(cluster, 0, 3_000);
  await client.fetchTracked("k");
  for (let n = 0; n < 40; n++) {
    await write(0, "x".repeat(n === 20 ? 2_000 : 10 * n), `key${n}`);
    await client.fetchTracked(`key${n}`);
    expect(client.copies.bytes).toBeLessThanOrEqual(3_000);
    expect(client.served("k")).toBe("old");
  }
  expect(client.copies.counts.evictions).toBeGreaterThan(30);
});

test("a lease that ends in the tick of a sweep leaves the lines in order", async () => {
  const cluster = new CacheHosts(1, { bounds: { maxEntries: 100, maxBytes: 10_000 } });
  const [host, cache, client] = [cluster.hosts[0]!, cluster.caches[0]!, new NearClient(cluster)];
  for (const key of ["a", "b"]) {
    await cache.write(key, valueOf("old"));
    await client.fetchTracked(key);
  }
  client.pause();
  const writes = [cache.remove("a"), cache.write("b", valueOf("x".repeat(7_800)))];
  while (host.node.lines.oldestTracked !== undefined) {
    Object.assign(host.node.tracking, { tidyAtMs: 0, needsSweep: true });
    cluster.pass(10);
  }
  await cluster.answer(Promise.all(writes));
  expect(cache.lines(10)).toEqual([{ key: "b", state: "M" }]);
});

describe("a node that crashes and restarts at once", () => {
  const newMark = (isWritable = true) => ({
    isSet: false,
    set() {
      this.isSet = isWritable;
    },
  });

  test.each([1, 2])("serves without waiting for its old lease, if it has never lent (node %d)", (node) => {
    const cluster = new CacheHosts(3, { trackingMark: newMark() });
    cluster.restart(node);
    cluster.pass(500);
    expect(cluster.hosts.map(({ hasLease }) => hasLease)).toEqual([true, true, true]);
  });

  test("lets no write pass a copy that it has lent", async () => {
    const { cluster, client, write } = await tracked({ trackingMark: newMark() });
    client.pause();
    cluster.restart(1);
    expect(await write(0, "new")).toBeGreaterThan(1_000);
    expect(client.served("k")).toBeUndefined();
  });

  test("has lent nothing if it could not record that", async () => {
    const cluster = new CacheHosts(1, { trackingMark: newMark(false) });
    await cluster.caches[0]!.write("k", valueOf("old"));
    expect(await new NearClient(cluster).fetchTracked("k")).toBe(false);
  });
});

describe("the new value of a recalled copy", () => {
  /** Long enough for the reply to a waiting poll. */
  const POLL_MS = 250;

  test("arrives at once without a request, and is recalled in turn", async () => {
    const { cluster, client, write } = await tracked();
    for (const text of ["second", "third"]) {
      await write(0, text);
      expect(client.served("k")).toBe(text);
      cluster.pass(50);
    }
  });

  test("shares the reply to the next recall while writes are frequent", async () => {
    const { client, write } = await tracked();
    for (const key of ["a", "b"]) {
      await write(0, "old", key);
      await client.fetchTracked(key);
      client.served(key);
    }
    await write(0, "new");
    await write(0, "new", "a");
    expect(client.served("a")).toBeUndefined();
    await write(0, "new", "b");
    expect(client.served("a")).toBe("new");
  });

  test("is sent only once if the client never reads it", async () => {
    const { cluster, client, write, tracking } = await tracked();
    for (const text of ["second", "third", "fourth", "fifth"]) {
      await write(0, text);
      cluster.pass(POLL_MS);
    }
    expect(client.replies.flatMap(({ refreshed = [] }) => refreshed)).toHaveLength(1);
    expect(tracking.copies).toBe(0);
  });

  test("is seldom sent while most go unread, and again once they are read", async () => {
    const { cluster, client, write } = await tracked();
    const sent = () => client.replies.splice(0).flatMap(({ refreshed = [] }) => refreshed).length;
    const readAndWrite = async (writes: number) => {
      cluster.pass(50);
      if (client.served("k") === undefined) await client.fetchTracked("k");
      client.served("k");
      for (let i = 0; i < writes; i++) await write(0, "new");
    };
    for (let round = 0; round < 200; round++) await readAndWrite(2);
    expect(sent()).toBeLessThan(20);
    for (let round = 0; round < 200; round++) await readAndWrite(1);
    sent();
    for (let round = 0; round < 20; round++) await readAndWrite(1);
    expect(sent()).toBe(20);
  });

  test("keeps its TTL, although the poll has waited for another client's recall", async () => {
    const { cluster, client } = await tracked();
    const slow = new NearClient(cluster);
    await slow.fetchTracked("k");
    slow.pause();
    const written = cluster.caches[0]!.write("k", valueOf("new"), { ttlMs: 10_000 });
    cluster.pass(150);
    slow.resume();
    await cluster.answer(written);
    cluster.pass(POLL_MS);
    const { monotonicMs, wallMs } = client.now;
    const restMs = leftMs(client.copies.find("k", monotonicMs, wallMs)!, monotonicMs, wallMs);
    expect(restMs).toBeLessThanOrEqual(10_000 - POLL_MS);
    expect(restMs).toBeGreaterThan(10_000 - POLL_MS - 30);
    cluster.pass(10_000 - POLL_MS);
    expect(client.served("k")).toBeUndefined();
  });

  test.each([
    ["is large", valueOf("1".repeat(limits.maxRefreshBytes + 1)), undefined],
    ["is not JSON", { ...valueOf("new"), contentType: "text/plain" }, undefined],
    ["may be served stale", { ...valueOf("new"), contentType: "application/json; mufakat-stale-ms=9000" }, 10_000],
    ["is about to expire", valueOf("new"), 1_000],
  ])("is not sent if it %s", async (_, value, ttlMs) => {
    const { cluster, client, tracking } = await tracked();
    await cluster.answer(cluster.caches[0]!.write("k", value, { ttlMs }));
    cluster.pass(POLL_MS);
    expect(client.served("k")).toBeUndefined();
    expect(tracking.copies).toBe(0);
  });

  test("is not sent for a key that the client has never borrowed", async () => {
    const { cluster, client, write } = await tracked();
    await write(0, "secret", "other");
    client.tracker.refresh.push("other");
    await write(0, "new");
    cluster.pass(POLL_MS);
    expect(client.served("other")).toBeUndefined();
  });

  test("is not asked of a node that does not offer it", () => {
    const copies = new NearCopies(10_000);
    const tracker = new Tracker();
    const now = { monotonicMs: 0, wallMs: 0 };
    const released = { clientId: 7, recalled: [], recalls: 0, leaseMs: 500, barredMs: 0 };
    copies.polled(tracker, copies.poll(tracker, "reading"), now, released);
    copies.fetchTracked("k", tracker, now);
    copies.fetched("k", { text: "1", version: "v", expiresInMs: undefined });
    expect(copies.find("k", 0, 0)).toBeDefined();
    copies.polled(tracker, copies.poll(tracker, "reading"), now, { ...released, recalled: ["k"], recalls: 1 });
    expect(copies.poll(tracker, "reading").refresh).toBeUndefined();
  });
});
