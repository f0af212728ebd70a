/** The listings and figures of a real node say what its applications did. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type Cluster, connect, type ConnectOptions } from "../../../src/library/client/index.ts";
import { ClusterStore } from "../../../src/library/next/cluster-store.ts";
import { PART_LENGTH } from "../../../src/library/next/parts.ts";
import { nowMs } from "../../../src/library/next/store.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { add, commands } from "../../support/jobs/sample-jobs.ts";

let nodes: ProcessCluster;
let client: Cluster;

function open(options: ConnectOptions = {}): Cluster {
  return connect(nodes.url("node1"), { ...nodes.credentials, ...options });
}

async function openReader(label: string, allow: string[]): Promise<Cluster> {
  return open({ token: (await client.call("tokens.create", { label, role: "reader", allow })).token });
}

async function printed(command: string): Promise<string> {
  const environment = { MUFAKAT_URL: nodes.url("node1"), MUFAKAT_TOKEN: nodes.adminToken! };
  const { stdout, stderr } = await cli(command.split(" "), { environment });
  return stdout + stderr;
}

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
  await nodes.featureLevelRaised();
  client = open();
});

afterAll(async () => {
  await client.close();
  await nodes[Symbol.asyncDispose]();
});

describe("semaphores", () => {
  const acquire = (semaphore: string, owner = "alice", permits = 2) =>
    client.call("semaphores.acquire", { semaphore, limit: permits, permits, owner, ttl: 600, timeout: 60 });

  test("are listed with their holders and waiters while they are in use", async () => {
    await acquire("gpu");
    const waiting = acquire("gpu", "bob");
    await eventually(async () => (await client.call("semaphores.inspect", { semaphore: "gpu" })).queue.length > 0, {
      what: "a waiter",
    });
    const listed = await printed("semaphore ls");
    const shown = await printed("semaphore show gpu");
    await client.call("semaphores.release", { semaphore: "gpu", owner: "alice" });
    await waiting;
    await client.call("semaphores.release", { semaphore: "gpu", owner: "bob" });
    expect(listed).toMatch(/^gpu .* 0 of 2 .*alice .*bob /m);
    expect(shown).toMatch(/bob .* 2 /);
    expect(await printed("semaphore ls")).toBe("no permits are held\n");
  });

  test("are paged by name, within the token's grants", async () => {
    for (const name of ["c/1", "b/2", "a/1", "b/1"]) await acquire(name);
    await using reader = await openReader("b", ["locks:b/*"]);
    expect(await reader.call("semaphores.list", { limit: 1 })).toMatchObject({
      semaphores: [{ semaphore: "b/1" }],
      next: "b/1",
    });
    const last = await reader.call("semaphores.list", { limit: 1, after: "b/1" });
    expect([last.semaphores.map(({ semaphore }) => semaphore), last.next]).toEqual([["b/2"], undefined]);
    expect((await reader.call("semaphores.list", { prefix: "a" })).semaphores).toEqual([]);
  });

  test("end a page early if they have many slots", async () => {
    await Promise.all(Array.from({ length: 11 }, (_, at) => acquire(`wide/${10 + at}`, "alice", 1_024)));
    expect((await client.call("semaphores.list", { prefix: "wide/" })).next).toBe("wide/19");
  });
});

/** The dashboard's request counts by route, from a sample that was taken after this call began. */
async function chartedRequests(): Promise<Record<string, number>> {
  const { uptime_ms: sinceMs } = await client.call("node.history", {});
  const { requests } = await eventually(
    async () => {
      const figures = await client.call("node.figures", {});
      return figures.uptime_ms > sinceMs && figures;
    },
    { what: "a new sample" },
  );
  return Object.fromEntries(requests.map(({ route, counts }) => [route, counts.reduce((sum, each) => sum + each, 0)]));
}

test("the throughput includes rate limits, and leaves out the dashboard's own reads", async () => {
  await client.call("rateLimits.reset", { name: "logins", key: "alice", limit: 1, window: 1 });
  await client.call("jobs.list", {});
  const routes = Object.keys(await chartedRequests());
  expect(routes).toContain("rateLimits.reset");
  expect(routes.filter((route) => /^node|list$/.test(route))).toEqual([]);
});

describe("the cache", () => {
  const nearCache = { maxBytes: 1 << 20 };

  async function untilHit(near: Cluster, key: string): Promise<void> {
    const { hits } = near.nearCacheStats()!;
    await eventually(
      () =>
        near
          .cache(key)
          .getOrLoad(() => 1)
          .then(() => near.nearCacheStats()!.hits > hits),
      { what: "a hit" },
    );
  }

  async function countedDuring(work: () => Promise<void>): Promise<{ hits: number; misses: number }> {
    const before = await client.call("cache.statistics", {});
    await work();
    const after = await client.call("cache.statistics", {});
    return { hits: after.hits - before.hits, misses: after.misses - before.misses };
  }

  test("counts a load through a near cache as one miss", async () => {
    await using near = open({ nearCache });
    await untilHit(near, "warm");
    const counted = await countedDuring(async () => {
      for (let at = 0; at < 40; at++) await near.cache(`load/${at}`).getOrLoad(() => at);
    });
    expect(counted).toEqual({ hits: 0, misses: 40 });
  });

  test.each([
    ["getOrLoad", "without"],
    ["getOrLoad", "with"],
    ["get and set", "without"],
    ["get and set", "with"],
  ])("counts a tagged read by %s once, %s a near cache", async (how, near) => {
    await using own = open(near === "with" ? { nearCache } : {});
    if (near === "with") await untilHit(own, "warm");
    const pages = own.cacheNamespace(`${how} ${near}`);
    const options = { tags: ["a", "b"] };
    const nearHits = () => own.nearCacheStats()?.hits ?? 0;
    const read = async () => {
      if (how === "getOrLoad") await pages.getOrLoad("k", () => 1, options);
      else if ((await pages.get("k")) === undefined) await pages.set("k", 1, options);
    };
    const before = nearHits();
    // Only the total is exact: the node's own sampling may report a hit just before it turns out as a miss.
    const { hits, misses } = await countedDuring(async () => {
      await read();
      await pages.invalidate("a");
      await read();
      await pages.clear();
      for (let n = 0; n < 5; n++) await read();
      await pages.set("k", 2, options);
    });
    expect({ hits: hits + nearHits() - before, misses }).toEqual({ hits: 4, misses: 3 });
  });

  test("counts the reads of Next.js once, even of a page in several parts", async () => {
    const store = new ClusterStore(client.cacheNamespace("next"));
    const read = () => store.read('["page"]', { tags: [], isDue: () => false });
    const counted = await countedDuring(async () => {
      for (let n = 0; n < 2; n++) {
        await store.invalidate(["a"], false);
        expect(await read()).toBeUndefined();
        const age = { loadMs: nowMs(), sinceMs: nowMs(), isStale: false };
        store.write('["page"]', { value: "x".repeat(PART_LENGTH), tags: ["a"], expire: 60, ...age });
        expect(await read()).toBeDefined();
      }
    });
    expect(counted).toEqual({ hits: 2, misses: 2 });
  });

  test("counts a wait for another client's load as one miss", async () => {
    const key = "awaited";
    const { fill_token } = (await client.call("cache.beginFill", { key, lease: 60 })) as { fill_token: string };
    const counted = await countedDuring(async () => {
      const { fill_id } = (await client.call("cache.beginFill", { key })) as { fill_id: string };
      await client.call("cache.beginFill", { key, fill_id, wait: 0.001 });
      await client.call("cache.completeFill", { key, fill_token, data: 1 });
      await client.call("cache.beginFill", { key, fill_id, wait: 0.001 });
    });
    expect(counted).toEqual({ hits: 0, misses: 1 });
  });

  test("counts readers that miss a near cache together as misses only", async () => {
    const nearHits = async () => (await client.call("cache.loans", {})).hits;
    const before = await nearHits();
    await using near = open({ nearCache });
    await client.cache("hot").set(1);
    await untilHit(near, "warm");
    const { hits, misses } = near.nearCacheStats()!;
    await Promise.all(Array.from({ length: 40 }, () => near.cache("hot").get()));
    expect(near.nearCacheStats()).toMatchObject({ hits, misses: misses + 40 });
    await near.close();
    expect((await nearHits()) - before).toBeLessThan(20);
  });

  test("leaves a near cache's own requests out of the throughput", async () => {
    const routes = Object.keys(await chartedRequests());
    expect(routes).toContain("cache.beginFill");
    expect(routes.filter((route) => /poll|keep/.test(route))).toEqual([]);
  });

  test("includes the hits of near caches in the command's ratio", async () => {
    await client.call("cache.poll", { intent: "resting", hits: 1e9 });
    expect(await printed("cache stats")).toContain("100.0 %");
  });

  test("names a client that has delayed a write, but not to a token with grants", async () => {
    const request = JSON.stringify({ method: "DELETE", headers: { authorization: `Bearer ${nodes.adminToken}` } });
    // On a busy machine, the client's lease can end before the write arrives.
    await eventually(
      async () => {
        await using near = open({ nearCache, name: "web-7:4711" });
        await untilHit(near, "flag");
        // The synchronous child blocks the client's event loop during the write.
        Bun.spawnSync([process.execPath, "-e", `await fetch("${nodes.url("node1")}/cache/flag", ${request})`]);
        return (await printed("cache stats")).includes("web-7:4711");
      },
      { what: "the slow client's name", deadlineMs: 90_000 },
    );
    await eventually(() => nodes.outputs().includes("web-7:4711"), { what: "the name in the log" });
    await using reader = await openReader("other", ["cache:other/*"]);
    expect((await reader.call("cache.loans", {})).slow_clients).toEqual([]);
  }, 120_000);
});

async function fetchText(path: string, headers: Record<string, string>): Promise<string> {
  const init = { headers: { ...headers, authorization: `Bearer ${nodes.adminToken}` } };
  return (await fetch(nodes.url("node1") + path, init)).text();
}

const scrape = () => fetchText("/metrics", { accept: "text/plain" });

describe("waiting", () => {
  test("for a lock or a message is not latency, on either transport", async () => {
    await using http = open({ transport: "http" });
    for (const each of [client, http]) {
      const lock = { lock_name: "contended", ttl: 600, timeout: 0.05 };
      await each.call("locks.acquire", { ...lock, owner: "a" });
      await expect(each.call("locks.acquire", { ...lock, owner: "b" })).rejects.toMatchObject({ code: "lock_held" });
      await each.call("queues.receive", { queue: "empty", wait: 0.05 });
    }
    expect(await chartedRequests()).toMatchObject({
      "locks.acquire": 1,
      "locks.acquire (waiting)": 1,
      "POST /lock/:name": 1,
      "POST /lock/:name (waiting)": 1,
    });
    const metrics = await scrape();
    expect(metrics).toContain('mufakat_request_latency_seconds_count{operation="locks.acquire"} 2\n');
    expect(metrics).not.toMatch(/latency_seconds_count{operation="(queues.receive|cache.poll)"/);
    expect(metrics).toContain('mufakat_request_duration_seconds_count{operation="locks.acquire",transport="http"} 2\n');
  });

  test("as an election's standby is marked", async () => {
    await using standby = open();
    await client.election("scheduler").campaign("first");
    void standby
      .election("scheduler")
      .campaign("second")
      .catch(() => {});
    await eventually(async () => (await client.call("locks.inspect", { lock_name: "scheduler" })).queue.length > 0, {
      what: "a standby",
    });
    expect(await printed("lock ls")).toMatch(/^scheduler .* 1 .*standby$/m);
    expect(await fetchText("/v1/locks", {})).toContain("election");
  });
});

test("a job queue without a worker is flagged in the command and the metrics", async () => {
  const worker = { type: "announce", queue: "served", id: "1", name: `bull:${btoa("served")}`, forMs: 60_000 } as const;
  await client.call("jobs.execute", commands(add("forgotten"), add("served"), worker));
  expect((await printed("jobs ls")).match(/^\S+(?= .*no worker$)/gm)).toEqual(["bull:forgotten"]);
  const flags = await eventually(async () => (await scrape()).match(/no_worker{.*/g) ?? false, {
    what: "the job queues' metrics",
  });
  expect(flags.sort()).toEqual(['no_worker{queue="bull:forgotten"} 1', 'no_worker{queue="bull:served"} 0']);
});
