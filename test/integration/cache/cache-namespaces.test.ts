/** Cache namespaces on real nodes: with near caches, with a Redis behind the cache, and with narrow tokens. */
import { expect, test } from "bun:test";
import { type CacheNamespace, connect } from "../../../src/library/client/index.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => String(at));
const isInvalidated = (key: string): boolean => Number(key) % 2 === 0;

/** Stores an entry with a tag of its own for each key, and invalidates every other one. */
async function fill(pages: CacheNamespace<unknown>): Promise<void> {
  for (const key of KEYS) await pages.getOrLoad(key, () => key, { tags: `tag${key}` });
  await pages.invalidate(KEYS.filter(isInvalidated).map((key) => `tag${key}`));
}

const present = async (pages: CacheNamespace<unknown>): Promise<unknown[]> =>
  (await Promise.all(KEYS.map((key) => pages.get(key)))).filter((value) => value !== undefined);

test("a near hit needs no request, and ends with the invalidation", async () => {
  await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  let requests = 0;
  await using reader = connect(nodes.url("node1"), {
    nearCache: { maxBytes: 1 << 20 },
    trace: (_operation, call) => (requests++, call()),
  });
  await using writer = connect(nodes.url("node2"));
  const pages = reader.cacheNamespace("pages");
  for (let version = 0; version < 20; version++) {
    const read = () => pages.getOrLoad("k", () => version, { tags: ["x", "y"] });
    expect(await read()).toBe(version);
    const isHit = async (): Promise<boolean> => {
      const before = requests;
      return (await read()) === version && (await pages.get("k")) === version && requests === before;
    };
    await eventually(isHit, { intervalMs: 1, what: "a hit without a request" });
    const others = writer.cacheNamespace("pages");
    await (version % 3 === 0 ? others.clear() : others.invalidate("y"));
  }
}, 60_000);

test("no invalidated entry returns when a node is killed", async () => {
  await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  await using cluster = connect(nodes.url("node1"));
  const namespaces = Array.from({ length: 12 }, (_, at) => cluster.cacheNamespace(`pages${at}`));
  await Promise.all(namespaces.map(fill));
  await nodes.kill("node3");
  // Reads can miss until the nodes have their leases again. A write waits for that.
  await Promise.all(KEYS.map((key) => cluster.cache(key).delete({ repeatable: true })));
  const left = (await Promise.all(namespaces.map(present))).flat() as string[];
  expect([left.length > 0, left.filter(isInvalidated)]).toEqual([true, []]);
}, 60_000);

test.if(has("redis-server"))(
  "with Redis, entries and invalidations survive the crash of all nodes",
  async () => {
    await using redis = await RedisServer.start();
    const flags = [...SLOW_HEARTBEATS, "--cache-store", "redis", "--redis", redis.url];
    await using nodes = await ProcessCluster.start({ size: 3, flags });
    await nodes.featureLevelRaised();
    await using cluster = connect(nodes.url("node1"), { timeoutMs: 30_000 });
    const pages = cluster.cacheNamespace("pages");
    await fill(pages);
    const mark = await pages.mark();
    for (const id of nodes.ids) await nodes.kill(id);
    for (const id of nodes.ids) nodes.startNode(id);
    expect(await present(pages)).toEqual(KEYS.filter((key) => !isInvalidated(key)));
    await pages.invalidate("tag1");
    expect([await pages.get("1"), await pages.set("1", "old", { mark, tags: "tag1" })]).toEqual([undefined, false]);
    await pages.clear();
    expect(await present(pages)).toEqual([]);
  },
  90_000,
);

test("the grant of its name covers a namespace, and a reader can get", async () => {
  await using nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
  await nodes.featureLevelRaised();
  await using admin = connect(nodes.url("node1"), { token: nodes.adminToken });
  const withRole = async (role: "reader" | "writer") => {
    const { token } = await admin.call("tokens.create", { role, allow: ["cache:pages:*"] });
    return connect(nodes.url("node1"), { token });
  };
  await using writer = await withRole("writer");
  await using reader = await withRole("reader");
  await fill(writer.cacheNamespace("pages"));
  expect(await present(reader.cacheNamespace("pages"))).toHaveLength(KEYS.length / 2);
  await expect(reader.cacheNamespace("pages").invalidate("tag1")).rejects.toMatchObject({ code: "forbidden" });
  await expect(writer.cacheNamespace("other").set("k", 1, { tags: "x" })).rejects.toMatchObject({ code: "forbidden" });
});
