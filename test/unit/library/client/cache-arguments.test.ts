/** The cache's calls and adapters refuse an argument that they would ignore. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cached } from "../../../../src/library/client/hono.ts";
import { keyvStore } from "../../../../src/library/keyv/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

type Loose = Record<string, (...args: unknown[]) => unknown>;

let cluster: MemoryCluster;
beforeAll(() => void (cluster = memoryCluster()));
afterAll(() => cluster.close());

const load = (): number => 1;

test.each<[string, string, ...unknown[]]>([
  ["key", "get", {}, 1],
  ["key", "read", {}, 1],
  ["key", "set", 1, undefined, { ttlMs: 1 }],
  ["key", "set", 1, 60_000, ["tag"]],
  ["key", "delete", {}, { ifVersion: "1" }],
  ["key", "getOrLoad", load, {}, { ttlMs: 1 }],
  ["namespace", "get", "k", {}, 1],
  ["namespace", "set", "k", 1, 60_000, ["tag"]],
  ["namespace", "getOrLoad", "k", load, {}, ["tag"]],
  ["namespace", "delete", "k", "l"],
  ["namespace", "invalidate", "a", "b"],
  ["namespace", "invalidate", ["a"], ["b"], ["c"]],
  ["namespace", "clear", {}, "k"],
  ["namespace", "mark", {}, ["tag"]],
  ["namespace", "isCurrent", "none.0", {}, ["tag"]],
  ["adapter", "cached", { ttlMs: 1 }, { vary: "x" }],
  ["adapter", "keyvStore", {}, { failOpen: false }],
])("%s.%s refuses a surplus argument (%#)", async (owner, method, ...args) => {
  const adapter = { cached: cached.bind(null, cluster), keyvStore: keyvStore.bind(null, cluster) };
  const owners = { key: cluster.cache("k"), namespace: cluster.cacheNamespace("n"), adapter };
  const call = Promise.try((owners[owner as "key"] as unknown as Loose)[method]!, ...args);
  expect(await call.catch((error: unknown) => error)).toMatchObject({ code: "bad_request" });
});

test.each(["get", "delete", "invalidate"] as const)("namespace.%s takes the items of a list", async (method) => {
  const call = cluster.cacheNamespace("n")[method] as (item: string) => Promise<unknown>;
  expect(await Promise.all(["a", "b"].map(call))).toHaveLength(2);
});
