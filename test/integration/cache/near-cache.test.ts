/** Rule C8 with real processes. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, openSync, rmdirSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { Hono } from "hono";
import { cached } from "../../../src/library/client/hono.ts";
import { type Cluster, connect, type ConnectOptions } from "../../../src/library/client/index.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

setDefaultTimeout(120_000);
const nearCache = { maxBytes: 1 << 20 };
const CHAOS_MS = 1_000 * Number(process.env["MUFAKAT_NEAR_SECONDS"] ?? 12);

/** Repeats `read` until the near cache answers it. */
function untilHit<Value>(client: Cluster, read: () => Promise<Value>): Promise<[Value]> {
  const probe = async (): Promise<[Value] | false> => {
    const { hits } = client.nearCacheStats()!;
    const value = await read();
    return client.nearCacheStats()!.hits > hits && [value];
  };
  return eventually(probe, { what: () => `a hit: ${JSON.stringify(client.nearCacheStats())}`, deadlineMs: 90_000 });
}

describe("with TLS and tokens", () => {
  let nodes: ProcessCluster;
  const client = (options: ConnectOptions = {}) => connect(nodes.url("node1"), { ...nodes.credentials, ...options });
  /** The sum over all nodes. */
  const metric = async (name: string): Promise<number> => {
    let sum = 0;
    for (const id of nodes.runningIds) {
      const init = {
        headers: { Authorization: `Bearer ${nodes.adminToken}`, Accept: "text/plain" },
        tls: nodes.credentials,
      };
      const text = await (await fetch(`${nodes.url(id)}/metrics`, init as RequestInit)).text();
      sum += Number(new RegExp(`^mufakat_near_cache_${name} (\\d+)$`, "m").exec(text)![1]);
    }
    return sum;
  };
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 3, secure: true });
    await nodes.featureLevelRaised();
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  test("a hit refuses an unknown option too", async () => {
    await using near = client({ nearCache });
    const key = near.cache("options");
    await untilHit(near, () => key.getOrLoad(() => 1));
    await expect(key.getOrLoad(() => 1, { ttl: 1 } as never)).rejects.toMatchObject({ code: "bad_request" });
  });

  test("get, read, getOrLoad and cached() hit, and each sees the next write", async () => {
    await using near = client({ nearCache });
    await using other = client();
    const app = new Hono().get("/", cached(near, { ttlMs: 600_000, key: () => "page" }), async (c) =>
      c.json(await other.cache("a").get()),
    );
    const page = async () => (await app.request("/")).json();
    const reads = {
      get: () => near.cache("a").get(),
      read: async () => (await near.cache("a").read())?.value,
      getOrLoad: () => near.cache("a").getOrLoad(() => "loaded"),
      page,
    };
    for (const [name, read] of Object.entries(reads)) {
      await other.cache("a").set({ name });
      await other.cache("page").delete();
      expect(await read()).toEqual({ name });
      expect(await untilHit(near, read)).toEqual([{ name }]);
    }
    await other.cache("a").delete();
    expect([await reads.get(), await reads.getOrLoad()]).toEqual([undefined, "loaded"]);
    expect(near.nearCacheStats()!.invalidations).toBeGreaterThan(2);
    expect(other.nearCacheStats()).toBeUndefined();
    expect(await metric("invalidations_total")).toBeGreaterThan(2);
    await eventually(async () => (await metric("hits_total")) >= 4, { what: "the nodes count the hits" });
  });

  test("with freeze, every read is frozen, and hits share one value until the next write", async () => {
    await using near = client({ nearCache: { freeze: true } });
    await using other = client();
    type Value = { list: { name: string }[] };
    const key = near.cache<Value>("frozen");
    const space = near.cacheNamespace<Value>("frozen");
    const loader = (): Value => ({ list: [{ name: "loaded" }] });
    const reads = {
      get: () => key.get(),
      read: async () => (await key.read())?.value,
      getOrLoad: () => key.getOrLoad(loader),
      namespaceGet: () => space.get("k"),
      namespaceLoad: () => space.getOrLoad("k", loader, { tags: "t" }),
    };
    for (const [name, read] of Object.entries(reads)) {
      const value = { list: [{ name }] };
      await other.cache("frozen").set(value);
      await other.cacheNamespace("frozen").set("k", value, { tags: "t" });
      const miss = await read();
      const share = async () => {
        const [first, second] = await Promise.all([read(), read()]);
        return first === second && first!;
      };
      for (const each of [miss!, await eventually(share, { what: `${name} shares a value` })]) {
        expect(each).toEqual(value);
        expect([each, each.list, each.list[0]].map(Object.isFrozen)).toEqual([true, true, true]);
      }
    }
    expect(await near.cache("frozen:~key:k").get()).toMatchObject({ tags: ["t"] });
    expect(await space.get("k")).toEqual({ list: [{ name: "namespaceLoad" }] });
    await other.cacheNamespace("frozen").invalidate("t");
    expect(await space.get("k")).toBeUndefined();
    const own = loader();
    expect([await space.getOrLoad("k", () => own), own].map(Object.isFrozen)).toEqual([true, false]);
  });

  test("frozen values count towards maxBytes until they are recalled or evicted", async () => {
    await using near = client({ nearCache: { maxBytes: 30_000, freeze: true } });
    const hit = async (name: string, length: number) => {
      await near.cache(name).set(Array.from({ length }, () => ({})));
      expect((await untilHit(near, () => near.cache(name).get()))[0]).toHaveLength(length);
      return near.nearCacheStats()!;
    };
    expect((await hit("first", 200)).bytes).toBeWithin(20_000, 30_000);
    expect(await hit("second", 200)).toMatchObject({ entries: 1, evictions: 1 });
    await near.cache("second").delete();
    expect(near.nearCacheStats()!.bytes).toBeLessThan(1_000);
    expect((await hit("fits only as text", 1_000)).bytes).toBeLessThan(10_000);
  });

  test("a value from parse that cannot be frozen is never shared", async () => {
    const parse = (text: string) => ({ at: new Date(Number(text)) });
    await using near = client({ nearCache: { freeze: true }, parse });
    await near.cache("date").set(5);
    const read = () => near.cache<{ at: Date }>("date").get();
    (await untilHit(near, read))[0]!.at.setTime(6);
    expect(await untilHit(near, read)).toEqual([{ at: new Date(5) }]);
  });

  test("a hit is the caller's own object, has its TTL, and honours the signal and close()", async () => {
    const near = client({ nearCache });
    const key = near.cache<{ n: number }>("own");
    const { version } = await key.set({ n: 1 }, { ttlMs: 600_000 });
    const [entry] = await untilHit(near, () => key.read());
    expect(entry).toMatchObject({ text: '{"n":1}', version });
    expect(entry!.expiresInMs).toBeWithin(1, 600_000);
    entry!.value.n = 2;
    expect(await key.get()).toEqual({ n: 1 });
    await expect(key.get({ signal: AbortSignal.abort() })).rejects.toMatchObject({ code: "aborted" });
    await near.close();
    await expect(key.get()).rejects.toMatchObject({ code: "closed" });
  });

  test("readers that miss at once share their requests, but none gets a reply that is older than it is", async () => {
    const names: string[] = [];
    let release = (): void => {};
    let held: Promise<void> | undefined;
    let isHolding = false;
    await using near = client({
      nearCache,
      async trace(name, call) {
        const waited = name === "cache.borrow" || name === "cache.read" ? held : undefined;
        names.push(name);
        const reply = await call();
        isHolding ||= waited !== undefined;
        await waited;
        return reply;
      },
    });
    const key = near.cache("hot");
    await key.set(0);
    await untilHit(near, () => key.get());
    await key.set(1);
    held = new Promise((resolve) => (release = resolve));
    names.length = 0;
    const first = key.get();
    await eventually(() => isHolding, { what: "the first reply" });
    await key.set(2);
    const later = Promise.all(Array.from({ length: 20 }, () => key.get()));
    release();
    expect(new Set(await later)).toEqual(new Set([2]));
    expect(await first).toBe(1);
    expect(names).toHaveLength(3);
  });

  test("a value that is not JSON fails as it does without a near cache", async () => {
    await using near = client({ nearCache });
    await near.cache("bytes").set(1);
    await untilHit(near, () => near.cache("bytes").get());
    await near.call("cache.writeContent", { key: "bytes", content: { type: "text/plain", base64: "aGk=" } });
    await expect(near.cache("bytes").get()).rejects.toMatchObject({ code: "bad_reply" });
  });

  test("an idle client gives up its lease, and later finds its copies still valid", async () => {
    await using near = client({ nearCache });
    const read = (key: string) => () => near.cache(key).get();
    const keys = Array.from({ length: 12 }, (_, n) => `idle${n}`);
    for (const key of keys)
      await near
        .cache(key)
        .set(key)
        .then(() => untilHit(near, read(key)));
    await eventually(async () => (await metric("clients")) === 0, { what: "the client rests" });
    // Count keys instead of misses. Only the first key of each node misses, but it does so on every read until the new
    // lease arrives.
    let missedKeys = 0;
    for (const key of keys) {
      const { misses } = near.nearCacheStats()!;
      expect(await untilHit(near, read(key))).toEqual([key]);
      if (near.nearCacheStats()!.misses > misses) missedKeys++;
    }
    expect(missedKeys).toBeLessThan(keys.length);
  });

  test("a reader's token needs the grant", async () => {
    await using admin = client();
    await admin.cache("t").set(1);
    const create = async (allow: string[]) => (await admin.call("tokens.create", { role: "reader", allow })).token;
    await using granted = client({ nearCache, token: await create(["cache:t", "near-cache:*"]) });
    await using plain = client({ nearCache, token: await create(["cache:t"]) });
    await expect(plain.call("cache.poll", { intent: "reading" })).rejects.toMatchObject({ code: "forbidden" });
    await untilHit(granted, async () =>
      expect([await plain.cache("t").get(), await granted.cache("t").get()]).toEqual([1, 1]),
    );
    await expect(granted.cache("secret").get()).rejects.toMatchObject({ code: "forbidden" });
    expect(plain.nearCacheStats()).toMatchObject({ hits: 0, entries: 0 });
  });

  test("a rolling restart loses no tracked value, and lending resumes", async () => {
    await using near = client({ nearCache });
    const keys = Array.from({ length: 12 }, (_, n) => near.cache(`rolling${n}`));
    const allHit = async (): Promise<void> => {
      for (const key of keys) expect(await untilHit(near, () => key.get())).toEqual(["kept"]);
    };
    for (const key of keys) await key.set("kept");
    await allHit();
    expect(await nodes.stop("node2")).toBe(0);
    nodes.startNode("node2");
    await nodes.ready("node2");
    await allHit();
  });

  test("a node lends only once its data directory records that", async () => {
    await using alone = await ProcessCluster.start({ size: 1 });
    await alone.featureLevelRaised();
    const mark = join(alone.node("node1").dataDirectory, "has-lent");
    await using near = connect(alone.url("node1"), { nearCache });
    const key = near.cache("marked");
    mkdirSync(mark);
    await key.set(1);
    const isRefused = async () => (await key.get()) === 1 && alone.node("node1").output.includes("get no copies");
    await eventually(isRefused, { what: "the node's warning" });
    expect(near.nearCacheStats()!.entries).toBe(0);
    rmdirSync(mark);
    await untilHit(near, () => key.get());
    expect(statSync(mark).isFile()).toBe(true);
  });
});

test(
  "no reader sees an overwritten value while nodes and readers are killed and paused",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 3 });
    await nodes.featureLevelRaised();
    const urls = nodes.ids.map((id) => nodes.url(id)).join();
    const file = join(nodes.directory, "floor");
    const descriptor = openSync(file, "w");
    const seen = { hits: 0, writes: 0, stale: [] as string[], faults: 0 };
    const startReader = () => {
      const program = join(import.meta.dir, "../../support/programs/near-reader.ts");
      const child = Bun.spawn([process.execPath, program, urls, "k", file], { stdout: "pipe", stderr: "ignore" });
      createInterface(Readable.fromWeb(child.stdout as never)).on("line", (line) => {
        if (line.startsWith("hits")) seen.hits += Number(line.slice(5));
        else seen.stale.push(line);
      });
      return child;
    };
    const readers = [startReader(), startReader(), startReader()];
    await using writer = connect(urls, { timeoutMs: 2_000 });
    let isOver = false;
    const writing = (async () => {
      for (let dueMs = performance.now(); !isOver; dueMs = Math.max(dueMs + 10, performance.now())) {
        await Bun.sleep(dueMs - performance.now());
        const written = await writer
          .cache("k")
          .set(seen.writes)
          .catch(() => undefined);
        if (written === undefined) continue;
        writeSync(descriptor, `${written.version} ${written.version} `.padEnd(128), 0);
        seen.writes++;
      }
    })();
    const random = new Prng(34);
    const pause = async (signal: (name: NodeJS.Signals) => void): Promise<void> => {
      signal("SIGSTOP");
      await Bun.sleep(random.pick([100, 700, 1_500]));
      signal("SIGCONT");
    };
    // Each fault replaces its reader in the end, because a reader that was slow keeps no copies for a minute.
    const faults = [
      async (at: number) => {
        await pause((name) => readers[at]!.kill(name));
        const { writes } = seen;
        await eventually(() => seen.writes > writes + 5, { what: "writes after a reader's pause" });
      },
      async (at: number) => {
        await nodes.kill(nodes.ids[at]!);
        nodes.startNode(nodes.ids[at]!);
        await nodes.ready(nodes.ids[at]!);
      },
      (at: number) => pause((name) => nodes.signal(nodes.ids[at]!, name)),
    ];
    try {
      for (const endMs = performance.now() + CHAOS_MS; seen.faults < 6 || performance.now() < endMs; seen.faults++) {
        const { hits, writes } = seen;
        await eventually(() => seen.hits > hits && seen.writes > writes + 20, { what: () => JSON.stringify(seen) });
        const at = random.pick([0, 1, 2]);
        await faults[seen.faults % faults.length]!(at);
        readers[at]!.kill("SIGKILL");
        readers[at] = startReader();
      }
    } finally {
      isOver = true;
      for (const reader of readers) reader.kill("SIGKILL");
      await writing;
    }
    console.log(`${seen.faults} faults, ${seen.writes} writes, ${seen.hits} hits, ${seen.stale.length} stale reads`);
    expect(seen.stale.slice(0, 10)).toEqual([]);
  },
  CHAOS_MS + 120_000,
);
