import { expect, test } from "bun:test";
import { cacheStatistics } from "../../../src/api/cache/statistics.ts";
import { type CacheOutage, outageOf } from "../../support/cache/cache-outage.ts";
import { HttpCache } from "../../support/cache/http-cache.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { startFaultyRedis } from "../../support/redis/redis-container.ts";
import { fetchUnlessLate } from "../../support/late-refusals.ts";
import { TestKey } from "../../conformance/cache-backend/test-key.ts";

async function startCluster(options: Partial<ClusterOptions> = {}) {
  const cluster = await ProcessCluster.start({ size: 3, ...options });
  const cacheOf = (id: string) => new HttpCache((path, init) => fetchUnlessLate(cluster.url(id) + path, init));
  const keyOn = (name: string, ids: readonly string[]) => new TestKey(ids.map(cacheOf), name);
  const statistics = async (id: string) =>
    cacheStatistics.output.parse(await (await fetch(`${cluster.url(id)}/cache`)).json());
  // Each joining node starts an epoch, which moves keys and may fetch them again.
  const haveJoined = async () => {
    const all = await Promise.all(cluster.ids.map(statistics));
    return all.every(({ has_lease, epoch }) => has_lease && epoch === all[0]?.epoch);
  };
  await eventually(haveJoined, { what: "every node to join the cache" });
  return { cluster, cacheOf, keyOn, statistics, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

test("nodes read each other's writes, report their cache state and update the metrics", async () => {
  await using started = await startCluster();
  const { cluster } = started;
  const ask = async (id: string, data?: string) => {
    const init = data === undefined ? {} : { method: "POST", body: JSON.stringify({ data }) };
    return (await fetchUnlessLate(`${cluster.url(id)}/cache/item:123`, init)).json();
  };
  expect(await ask("node1", "a")).toMatchObject({ status: "data updated", cache_state: "M" });
  expect(await ask("node2")).toMatchObject({ data: "a", cache_state: "S" });
  expect(await ask("node1")).toMatchObject({ data: "a", cache_state: "S", served_by: "local" });
  expect(await ask("node3", "b")).toMatchObject({ cache_state: "M" });
  expect(await Promise.all(cluster.ids.map((id) => ask(id)))).toMatchObject([
    { data: "b" },
    { data: "b" },
    { data: "b" },
  ]);
  const metrics = await (await fetch(`${cluster.url("node1")}/metrics`)).text();
  for (const counted of ["hits", "misses", "invalidations"]) {
    expect(metrics).toMatch(new RegExp(`^mufakat_cache_${counted}_total [1-9]`, "m"));
  }
}, 120_000);

// Rule C1.
test("a node that was paused during a write never returns the old value", async () => {
  await using started = await startCluster();
  const { cluster, keyOn, cacheOf } = started;
  const [one = "", two = "", three = ""] = cluster.ids;
  const key = keyOn("item:123", [one, two, three]);
  await key.write(0, "old");
  await key.isEverywhere("old");
  cluster.signal(two, "SIGSTOP");
  // The paused process answers this read after it resumes.
  const late = cacheOf(two).read("item:123");
  await keyOn("item:123", [one, three]).write(1, "new");
  const onOthers = await keyOn("item:123", [one, three]).texts();
  expect(onOthers).toEqual(["new", "new"]);
  cluster.signal(two, "SIGCONT");
  const found = await late;
  // The read may fail, but it must not return the old value.
  if (typeof found !== "string") expect(new TextDecoder().decode(found.value.body)).toBe("new");
  await key.isEverywhere("new");
}, 120_000);

test("values that only a killed node held are lost, and their keys are writable again", async () => {
  await using started = await startCluster();
  const { cluster, keyOn, statistics } = started;
  const [one = "", two = "", three = ""] = cluster.ids;
  const names = Array.from({ length: 20 }, (_, i) => `key-${i}`);
  for (const name of names) await keyOn(name, [one]).write(0, "only here");
  const shared = keyOn("shared", [one, two, three]);
  await shared.write(0, "read by all");
  await shared.isEverywhere("read by all");
  cluster.signal(one, "SIGKILL");
  const ends = new Set<string>();
  for (const name of names) {
    const key = keyOn(name, [two, three]);
    ends.add(await key.text(0));
    await key.write(1, "again");
    expect(await key.text(0)).toBe("again");
  }
  // A key reads as absent if the killed node was also its home, because no record of the value remains.
  expect([...ends].toSorted()).toEqual(["(absent)", "(lost)"]);
  expect(await keyOn("shared", [two, three]).texts()).toEqual(["read by all", "read by all"]);
  expect((await statistics(two)).has_lease).toBe(true);
}, 120_000);

test("surviving nodes keep a large cache when another node dies", async () => {
  await using started = await startCluster();
  const { cluster, statistics } = started;
  const [one = "", two = "", three = ""] = cluster.ids;
  const batches = Array.from({ length: 60 }, (_, batch) =>
    Array.from({ length: 1_000 }, (_unused, i) => ({ op: "set", key: `${batch}-${i}`, data: i })),
  );
  for (const [i, operations] of batches.entries()) {
    const body = JSON.stringify({ operations });
    const reply = await fetchUnlessLate(`${cluster.url(i % 2 === 0 ? one : two)}/cache`, { method: "POST", body });
    expect(reply.status).toBe(200);
  }
  const before = await statistics(one);
  cluster.signal(three, "SIGKILL");
  // Nodes report moved keys to the new homes before they enter the epoch. A node that is too slow starts empty.
  await eventually(async () => (await statistics(one)).epoch > before.epoch, {
    what: "an epoch without the killed node",
  });
  await new HttpCache((path, init) => fetch(cluster.url(two) + path, init)).read("0-0");
  for (const id of [one, two]) {
    const { entries, epoch } = await statistics(id);
    expect([id, epoch, entries]).toEqual([id, before.epoch + 1, expect.any(Number)]);
    expect(entries).toBeGreaterThan(29_000);
  }
}, 120_000);

test("after kill -9 of any node its keys become available again, and other keys are served meanwhile", async () => {
  await using started = await startCluster();
  const { cluster, keyOn } = started;
  const outages: CacheOutage[] = [];
  for (const victim of cluster.ids) {
    // A successful write shows that the node has joined the cache.
    for (const id of cluster.ids) await keyOn("before", [id]).write(0, victim);
    outages.push(await outageOf(cluster, victim, victim));
    cluster.startNode(victim);
    await cluster.ready(victim);
  }
  // One of the three runs may meet a stall of the machine.
  expect(outages.filter(({ roundsMeanwhile }) => roundsMeanwhile > 0).length).toBeGreaterThanOrEqual(2);
}, 120_000);

test("a stopping node hands the values that only it holds to other nodes", async () => {
  await using started = await startCluster();
  const { cluster, keyOn } = started;
  const [one = "", two = "", three = ""] = cluster.ids;
  const names = Array.from({ length: 50 }, (_, i) => `key-${i}`);
  for (const name of names) await keyOn(name, [one]).write(0, name);
  cluster.signal(one, "SIGTERM");
  await eventually(
    () =>
      fetch(cluster.url(one)).then(
        () => false,
        () => true,
      ),
    { what: "the node has stopped" },
  );
  const found = await Promise.all(names.map((name) => keyOn(name, [two, three]).text(0)));
  expect(found).toEqual(names);
}, 120_000);

test("a cache backed by Redis keeps confirmed writes when a node dies, and serves from memory while Redis is down", async () => {
  await using redis = await startFaultyRedis("--appendonly", "yes", "--appendfsync", "always");
  const environment = () => ({ MUFAKAT_CACHE_STORE: "redis", MUFAKAT_REDIS: redis.url });
  await using started = await startCluster({ environment });
  const { cluster, keyOn } = started;
  const [one = "", two = "", three = ""] = cluster.ids;
  const written = await fetchUnlessLate(`${cluster.url(one)}/cache/x`, { method: "POST", body: '{"data": 1}' });
  expect(await written.json()).toMatchObject({ status: "data updated", durability: "redis_always" });
  await keyOn("y", [one]).write(0, "y");
  cluster.signal(one, "SIGKILL");
  expect(await keyOn("x", [two]).text(0)).toBe("1");
  expect(await keyOn("y", [three]).text(0)).toBe("y");

  await redis.kill();
  expect(await keyOn("x", [two]).text(0)).toBe("1");
  const refused = await fetchUnlessLate(`${cluster.url(two)}/cache/x`, { method: "POST", body: '{"data": 2}' });
  expect([503, 504]).toContain(refused.status);
  await redis.start();
  await eventually(
    () =>
      keyOn("z", [three])
        .write(0, "z")
        .then(() => true),
    { what: "Redis is back", deadlineMs: 30_000 },
  );
  expect(await keyOn("z", [two]).text(0)).toBe("z");
}, 120_000);

// Rule C7.
test("a cache with a read-only origin fetches on a miss, refuses writes and refetches after a delete", async () => {
  let price = 7;
  const asked: string[] = [];
  const origin = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch(request) {
      asked.push(new URL(request.url).pathname);
      return asked.at(-1) === "/items/a" ? Response.json({ price }) : new Response("", { status: 404 });
    },
  });
  const environment = () => ({ MUFAKAT_CACHE_ORIGIN: `http://127.0.0.1:${origin.port}/items/{key}` });
  await using started = await startCluster({ environment });
  const { cluster, keyOn } = started;
  const key = keyOn("a", cluster.ids);
  await key.isEverywhere('{"price":7}');
  await key.isEverywhere('{"price":7}');
  expect(asked).toEqual(["/items/a"]);
  const first = await (await fetch(`${cluster.url(cluster.ids[0] ?? "")}/cache/b`)).json();
  expect(first).toMatchObject({ error: { code: "absent" } });
  const refused = await fetchUnlessLate(`${cluster.url("node1")}/cache/a`, { method: "POST", body: '{"data": 1}' });
  expect([refused.status, await refused.json()]).toMatchObject([403, { error: { code: "read_only_origin" } }]);
  price = 8;
  await key.remove(1);
  await key.isEverywhere('{"price":8}');
  await origin.stop(true);
}, 120_000);
