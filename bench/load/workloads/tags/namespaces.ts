/** The loads on cache namespaces. They run in the benchmark's own process. */
import KeyvRedis from "@keyv/redis";
import { Keyv } from "keyv";
import { type Cluster as Client, connect } from "../../../../src/library/client/index.ts";
import { repeat, summarizeLatencies } from "../../clients/closed-loop.ts";
import { startRedis } from "../../peers/redis.ts";
import type { Stage } from "../../rounds/stage.ts";
import type { Load, Sample } from "../../rounds/workload.ts";
import { HOST, loopbackUrl } from "../../servers/cluster.ts";
import { sharedClient, startMufakat, threeNodes } from "../../servers/mufakat.ts";
import { hasRested } from "../cache/stores.ts";
import { drawZipf } from "../cache/zipf.ts";

const OUTSTANDING = 64;
const ENTRIES = 100_000;
/** The tags of one turn. Each is invalidated once. */
const TAGS = Array.from({ length: 40 }, (_, at) => `t${at}`);
const PRODUCTS = 1_000;
const CATEGORIES = 20;
const READS_PER_CHANGE = 1_000;
const TEXT = "x".repeat(100);
const DRAWS = drawZipf(PRODUCTS, 1 << 20, 1);

async function nearClient(stage: Stage): Promise<Client> {
  return connect((await threeNodes(stage)).ports.map(loopbackUrl), { nearCache: { maxBytes: 64 << 20 } });
}

async function forEachNumber(count: number, run: (number: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, work));
}

/** Every turn writes the same number of entries, so that the nodes are equally busy. Only `tagged` of them have the tags. */
export function invalidations(tagged: number): Load {
  return async (stage, seconds) => {
    {
      await using filler = await nearClient(stage);
      const entries = filler.cacheNamespace("entries");
      await forEachNumber(stage.sized(ENTRIES), (at) => entries.set(String(at), at, { tags: at < tagged ? TAGS : [] }));
    }
    const entries = (await sharedClient(stage)).cacheNamespace("entries");
    // This wakes the connection and the nodes up.
    await repeat(1, seconds / 2, () => entries.invalidate("unused"));
    const latencies: number[] = [];
    for (const tag of TAGS) {
      const startMs = performance.now();
      await entries.invalidate(tag);
      latencies.push(performance.now() - startMs);
    }
    const summary = summarizeLatencies(latencies, seconds);
    return { ...summary, value: 1000 / summary.p50Ms };
  };
}

interface Product {
  readonly version: number;
  readonly text: string;
}

interface ProductCache {
  read(id: number, load: () => Product): Promise<Product>;
  invalidate(id: number): Promise<unknown>;
  hasRested?(): boolean;
}

/** Reads products with a Zipf distribution, and changes one after every thousandth read. */
async function shop(cache: ProductCache, versions: number[], seconds: number): Promise<Sample> {
  const confirmed = [...versions];
  let count = 0;
  let staleReads = 0;
  const rate = await repeat(OUTSTANDING, seconds, async () => {
    const id = DRAWS[count++ % DRAWS.length]!;
    if (count % READS_PER_CHANGE === 0) {
      const version = ++versions[id]!;
      await cache.invalidate(id);
      confirmed[id] = Math.max(confirmed[id]!, version);
    }
    const oldest = confirmed[id]!;
    if ((await cache.read(id, () => ({ version: versions[id]!, text: TEXT }))).version < oldest) staleReads++;
  });
  return { ...rate, staleReads, hasRested: cache.hasRested?.() ?? false };
}

function shopping(name: string, open: (stage: Stage) => Promise<ProductCache>): Load {
  return async (stage, seconds) => {
    const cache = await stage.once(`shop on ${name}`, () => open(stage));
    const versions = await stage.once(`database of ${name}`, async () => new Array<number>(PRODUCTS).fill(0));
    return shop(cache, versions, seconds);
  };
}

/** Another client invalidates, as another process would. */
export const taggedReads: Load = shopping("mufakat", async (stage) => {
  const client = stage.clients.use(await nearClient(stage));
  const reader = client.cacheNamespace<Product>("products");
  const writer = (await sharedClient(stage)).cacheNamespace("products");
  return {
    read: (id, load) => reader.getOrLoad(String(id), load, { tags: [`product:${id}`, `category:${id % CATEGORIES}`] }),
    invalidate: (id) => writer.invalidate(`product:${id}`),
    hasRested: () => hasRested(client),
  };
});

export const keyvReads: Load = shopping("Keyv", async (stage) => {
  const keyv = new Keyv<Product>(new KeyvRedis(`redis://${HOST}:${await startRedis(stage, "nothing")}`));
  stage.clients.defer(() => keyv.disconnect());
  await keyv.clear();
  return {
    async read(id, load) {
      const found = await keyv.get(String(id));
      if (found !== undefined) return found;
      const loaded = load();
      await keyv.set(String(id), loaded);
      return loaded;
    },
    invalidate: (id) => keyv.delete(String(id)),
  };
});

/**
 * Measures the share of entries that a new cluster still serves after a node was killed. A namespace loses all its
 * entries or only some, so this is the mean of many.
 *
 * @param tagsOf undefined for plain keys
 */
export function survivors(tagsOf: ((id: number) => string[]) | undefined): Load {
  let turns = 0;
  return async (stage) => {
    const count = stage.sized(6_000);
    const cluster = await startMufakat(stage, 3);
    try {
      await using client = connect(cluster.ports.map(loopbackUrl));
      const probe = (at: number) => client.cache(`probe-${at}`).delete({ repeatable: true });
      // Until the client has a link to each node, its first node would get all entries.
      await forEachNumber(10 * OUTSTANDING, probe);
      const run = crypto.randomUUID();
      const namespaceOf = (at: number) => client.cacheNamespace(`${run}-${at % 60}`);
      await forEachNumber(count, (at) =>
        tagsOf ? namespaceOf(at).set(String(at), at, { tags: tagsOf(at) }) : client.cache(`${run}-${at}`).set(at),
      );
      await cluster.kill(cluster.members[turns++ % 3]!);
      // Reads can miss until the nodes have a leader and their leases again. Writes wait for that.
      await forEachNumber(OUTSTANDING, probe);
      let hits = 0;
      await forEachNumber(count, async (at) => {
        const value = await (tagsOf ? namespaceOf(at).get(String(at)) : client.cache(`${run}-${at}`).get());
        if (value !== undefined) hits++;
      });
      return { value: (100 * hits) / count };
    } finally {
      await cluster.killAll();
    }
  };
}
