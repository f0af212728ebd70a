/** Two servers that share a cluster, beside one server with Next.js's own cache. Both get the same requests. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { hash64 } from "../../../src/core/ring/hash64.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import type { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { countsOf, drawSession, runRush, runSession, type Step } from "../../support/frameworks/next-sessions.ts";
import { buildStorefront, type Outcome, Shop } from "../../support/frameworks/next-shop.ts";
import { Database, installNext, Site } from "../../support/frameworks/next-site.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { lastRelease, sourceOf } from "../../support/releases/releases.ts";
import { fixedSeeds, variedSeed, variedSeeds } from "../../support/seed.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { expectWithin, packageOf, source, startNode } from "./subject.ts";

const MINUTES_20 = 1_200_000;

/** @param name the prefix of the shop's ids, which no other workload has */
type Workload = (shop: Shop, name: string) => Promise<Outcome[]>;

function sessions(seeds: readonly number[]): Workload {
  return async (shop, name) => {
    const outcomes = [];
    for (const seed of seeds) outcomes.push(await runSession(seed, drawSession(seed, `${name}s${seed}`), shop));
    return outcomes;
  };
}

/** Counts only the steps that follow the warm-up. */
function scripted(draw: (name: string) => { warmUp: Step[]; steps: Step[] }): Workload {
  return async (shop, name) => {
    const { warmUp, steps } = draw(name);
    await runSession(variedSeed(1), warmUp, shop);
    return [await runSession(variedSeed(2), steps, shop)];
  };
}

const listsAfterMax = scripted((name) => {
  const random = new Prng(variedSeed(3));
  const lists = Array.from({ length: 15 }, (_, at) => ({ visit: `/lists/${name}-${10 * at}` }));
  const change = Array.from({ length: 150 }, (_, at) => `${name}-${at}`);
  const visits = Array.from({ length: 60 }, () => random.pick(lists));
  return { warmUp: lists, steps: [{ change, how: { tag: `${name}-products`, profile: "max" } }, ...visits] };
});

function newOrders(isDown: boolean): Workload {
  return scripted((name) => {
    const orders = Array.from({ length: 10 }, (_, at): Step[] => [
      { change: [], how: { path: `/cart/${name}-${at}` } },
      { visit: `/orders/${name}-${at}` },
    ]);
    return { warmUp: [{ visit: `/orders/${name}-first` }], steps: [{ isDown }, ...orders.flat(), { isDown: false }] };
  });
}

/** Deletes keys as an eviction would, and most often the stamp that a step has just written. */
async function evict(cluster: Cluster, random: Prng, step: Step): Promise<void> {
  const keys = random.chance(0.02) ? [random.pick(["clock", "tag:_N_T_any", "tag:_N_T_/layout"])] : [];
  if ("how" in step) {
    const { path, tag = `_N_T_${path}` } = step.how;
    if (random.chance(0.7)) keys.push(`tag:${tag}`);
    if (random.chance(0.2)) keys.push(`tag:_paths_:${hash64(tag) % 64}`);
  }
  for (const key of keys) await cluster.cache(`next:~${key}`).delete({ repeatable: true });
}

/** Evicts keys, and kills one node for a sixth of the session. */
async function runWithFaults(seed: number, name: string, shop: Shop, nodes: ProcessCluster): Promise<Outcome> {
  await using cluster = connect(urlsOf(nodes), { timeoutMs: 30_000 });
  const random = new Prng(seed);
  const victim = random.pick(nodes.ids);
  return await runSession(seed, drawSession(seed, name), shop, async (step, at) => {
    await evict(cluster, random, step);
    if (at === 75) await nodes.kill(victim);
    if (at !== 100) return;
    nodes.startNode(victim);
    await nodes.ready(victim);
  });
}

const urlsOf = (nodes: ProcessCluster): string => nodes.ids.map((id) => nodes.url(id)).join();

describe.if(has("registry")).each(["next", "next-oldest"])("%s", (packages) => {
  const folder = temporaryDirectory();
  const project = join(folder.path, "project");
  const database = new Database();
  beforeAll(async () => installNext(project, await packageOf(source, folder.path), packages), 600_000);
  afterAll(async () => {
    await database[Symbol.asyncDispose]();
    folder[Symbol.dispose]();
  });

  // `withCache` refuses "use cache" on Next.js 16.4.
  describe.each(packages === "next" ? [true, false] : [false])("a storefront (cacheComponents: %p)", (hasFunctions) => {
    const stack = new AsyncDisposableStack();
    let built: string;
    let own: Shop;
    let shared: Shop;
    let shops = 0;

    async function open(owner: AsyncDisposableStack, builds: readonly string[], urls: string): Promise<Shop> {
      const sites = [];
      for (const [at, build] of builds.entries()) {
        const variables = {
          DATABASE: database.url,
          MUFAKAT_URL: urls,
          MUFAKAT_NEXT_NEAR_CACHE_MB: at === 1 ? "16" : "0",
        };
        sites.push(owner.use(await Site.withNextStart(build, variables)));
      }
      const shop = new Shop(database, sites);
      await shop.requireHits(`shop${++shops}`);
      return shop;
    }

    beforeAll(async () => {
      const ownBuild = await buildStorefront(project, database, { hasFunctions, usesOwnCache: true });
      built = await buildStorefront(project, database, { hasFunctions, usesOwnCache: false });
      own = await open(stack, [ownBuild], "127.0.0.1:1");
      shared = await open(stack, [built, built], urlsOf(stack.use(await startNode(3))));
    }, MINUTES_20);
    afterAll(() => stack.disposeAsync());

    /** @param isOrdered whether both sides answer their requests in the same order, so that their values can be compared */
    async function compare(title: string, workload: Workload, { shop = shared, isOrdered = true } = {}): Promise<void> {
      const name = `shop${++shops}`;
      const reference = await workload(own, name);
      const ownCounts = countsOf(reference, []);
      // The database keeps its versions, so the second run needs other products.
      const outcomes = await workload(shop, `${name}b`);
      const where = `${title}, ${packages}, cacheComponents: ${hasFunctions}`;
      console.log(`${where}, with the own cache: ${JSON.stringify(ownCounts)}`);
      expectWithin(where, countsOf(outcomes, isOrdered ? reference : []), {
        queries: 1.1 * ownCounts.queries,
        failedRequests: 1.1 * ownCounts.failedRequests,
        // After a failed render, a timer decides when a stale page is rendered again.
        olderThanOwnCache: ownCounts.values / 100,
        olderThanInvalidation: 0,
      });
    }

    // With `cacheComponents`, a response can join a call of its page's prerender, and then fails with it in an outage.
    // Either side can lose that race, so a few sessions may exceed the budget by chance. The fixed ones have few such races.
    const usualSessions = sessions(hasFunctions ? fixedSeeds(1, 8) : variedSeeds(1, 5));
    test("seeded sessions cost as much", () => compare("sessions", usualSessions), MINUTES_20);
    test('60 lists cost as much after revalidateTag(tag, "max")', () => compare("lists", listsAfterMax), MINUTES_20);
    test.each([false, true])("new URLs load nothing after revalidatePath (the database is down: %p)", (isDown) =>
      compare(isDown ? "orders in an outage" : "orders", newOrders(isDown)),
    );

    test.each([0, 4])(
      "simultaneous revalidations of paths cost as much (buyers: %p)",
      (buyers) => {
        const rush: Workload = async (shop, name) => [await runRush(name, shop, buyers)];
        return compare(`a rush with ${buyers} buyers`, rush, { isOrdered: false });
      },
      MINUTES_20,
    );

    // The full run fails at a skipped test, so the other version does not declare these.
    if (packages !== "next") return;

    const testOnRedis = hasFunctions ? () => {} : test.if(has("redis-server"));
    testOnRedis(
      "seeded sessions cost as much with Redis behind the cache",
      async () => {
        await using parts = new AsyncDisposableStack();
        const redis = parts.use(await RedisServer.start());
        const nodes = parts.use(await startNode(3, ["--cache-store", "redis", "--redis", redis.url]));
        await compare("sessions on Redis", usualSessions, { shop: await open(parts, [built, built], urlsOf(nodes)) });
      },
      MINUTES_20,
    );

    test.if(has("history"))(
      "no value outlasts an invalidation, with evictions, a killed node and a server of the last release",
      async () => {
        await using parts = new AsyncDisposableStack();
        const earlier = join(folder.path, `earlier-${hasFunctions}`);
        await installNext(earlier, await packageOf(sourceOf(lastRelease), `${earlier}-package`));
        const earlierBuild = await buildStorefront(earlier, database, { hasFunctions, usesOwnCache: false });
        const nodes = parts.use(await startNode(3));
        const shop = await open(parts, [built, built, earlierBuild], urlsOf(nodes));
        const outcomes = [];
        for (const seed of variedSeeds(1, 3)) outcomes.push(await runWithFaults(seed, `shop${++shops}`, shop, nodes));
        const counts = countsOf(outcomes, []);
        console.log(`sessions with faults, cacheComponents: ${hasFunctions}: ${JSON.stringify(counts)}`);
        expect(outcomes.flatMap(({ invalidated }) => invalidated)).toEqual([]);
        // Without a cache, each value would be a query.
        expect(counts.queries).toBeLessThan(0.9 * counts.values);
      },
      MINUTES_20,
    );
  });
});
