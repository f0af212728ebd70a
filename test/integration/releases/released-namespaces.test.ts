/**
 * The Next.js servers of the last release and of this version share a cache namespace during a deployment. The cache
 * is in no recording, because a node keeps it only in memory, so the release's own library writes it here.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type * as Namespace from "../../../src/library/client/namespace.ts";
import { protocolOf } from "../../../src/library/client/namespace.ts";
import type * as Next from "../../../src/library/next/cluster-store.ts";
import { ClusterStore } from "../../../src/library/next/cluster-store.ts";
import { nowMs } from "../../../src/library/next/store.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { currentLibrary, libraryOf } from "../../support/releases/clients.ts";
import { importFrom, lastRelease, type Release } from "../../support/releases/releases.ts";

const [CART, ORDER] = ["_N_T_/cart", "_N_T_/orders/7"];
const DAY_MS = 86_400_000;

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

/** What a Next.js server does with the entry `menu`. @param release undefined for this version */
async function serverOf(release: Release | undefined, name: string) {
  const code = release && {
    ...(await libraryOf(release)),
    ...(await importFrom<typeof Next>(release, "src/library/next/cluster-store.ts")),
    ...(await importFrom<typeof Namespace>(release, "src/library/client/namespace.ts")),
  };
  const own = code ?? { ...currentLibrary, ClusterStore, protocolOf };
  const client = own.connect(nodes.url("node1"));
  const namespace = client.cacheNamespace(name);
  const store = new own.ClusterStore(namespace);
  // A read is a miss while the cluster is slow, so a test that needs a hit polls for it.
  const read = (path: string) => store.read("menu", { tags: ["_N_T_/layout", path], isDue: () => false });
  const hit = (path: string) => eventually(() => read(path), { what: `a hit on ${path}` });
  return {
    store,
    read,
    hit,
    mark: () => own.protocolOf(namespace).mark({}),
    async load(isStale = false): Promise<void> {
      await store.read("menu", { tags: ["_N_T_/layout"], isDue: () => true });
      const age = { loadMs: nowMs(), sinceMs: nowMs(), isStale };
      store.write("menu", { value: "soup", tags: ["menu"], expire: undefined, ...age });
      await hit("_N_T_/");
    },
    [Symbol.asyncDispose]: () => client.close(),
  };
}

const directions = [
  ["the last release", "this version", lastRelease, undefined],
  ["this version", "the last release", undefined, lastRelease],
] as const;

describe.if(has("history")).each(directions)("after a server of %s, one of %s", (_writer, _reader, first, second) => {
  async function servers() {
    const name = crypto.randomUUID();
    const opened = new AsyncDisposableStack();
    const writer = opened.use(await serverOf(first, name));
    const reader = opened.use(await serverOf(second, name));
    return { name, writer, reader, [Symbol.asyncDispose]: () => opened.disposeAsync() };
  }

  test("keeps the data of a new URL when another path was revalidated", async () => {
    await using both = await servers();
    await both.writer.load();
    await both.writer.store.invalidate([CART], false);
    expect(await both.reader.hit(ORDER)).toMatchObject({ value: "soup", isStale: false });
  });

  test("finds a revalidated path in its bucket, once the path's own stamp is lost", async () => {
    await using both = await servers();
    await both.writer.load();
    await both.writer.store.invalidate([CART], false);
    await using client = currentLibrary.connect(nodes.url("node1"));
    expect(await client.cache(`${both.name}:~tag:${CART}`).delete()).toBe(true);
    expect(await both.reader.read(CART)).toBeUndefined();
  });

  test("serves an entry that was stored as stale", async () => {
    await using both = await servers();
    await both.writer.load(true);
    expect(await both.reader.hit(ORDER)).toMatchObject({ value: "soup", isStale: true });
  });

  test("takes the age of an invalidation from the clock's TTL", async () => {
    await using both = await servers();
    await both.writer.store.invalidate(["menu"], false);
    const age = async () => (await both.reader.mark()).ageMs || undefined;
    expect(await eventually(age, { what: "the clock has an age" })).toBeLessThan(DAY_MS);
  });
});
