import { Redis } from "ioredis";
import { type Cluster as Client, connect } from "../../../../src/library/client/index.ts";
import { HOST, loopbackUrl } from "../../servers/cluster.ts";

/** A cache as an application sees it. Each read returns its own parsed value. */
export interface Store {
  get(key: string): Promise<unknown>;
  set(key: string, value: unknown): Promise<unknown>;
  hasRested?(): boolean;
}

/** The near cache is large enough for every key, so it evicts nothing. */
const NEAR_CACHE = { maxBytes: 64 << 20 };
/** A run of this many hits takes less than the 4 ms after which our near cache lets the event loop turn. */
const HITS_PER_TURN = 1_000;

export const STORES = {
  near: (ports: readonly number[]): Store => mufakat(ports, { nearCache: NEAR_CACHE }),
  plain: (ports: readonly number[]): Store => mufakat(ports, {}),
  redis: ([port = 0]: readonly number[]): Store => redisGet(port),
  tracking: ([port = 0]: readonly number[]): Promise<Store> => redisTracking(port),
};

export type StoreName = keyof typeof STORES;

function mufakat(ports: readonly number[], options: { nearCache?: typeof NEAR_CACHE }): Store {
  const cluster = connect(ports.map(loopbackUrl), { transport: "connection", ...options });
  return {
    get: (key) => cluster.cache(key).get(),
    set: (key, value) => cluster.cache(key).set(value),
    hasRested: () => hasRested(cluster),
  };
}

export function hasRested(client: Client): boolean {
  return (client.nearCacheStats()?.slowPeriods ?? 0) > 0;
}

function redisGet(port: number): Store {
  const redis = new Redis({ host: HOST, port, enableAutoPipelining: true });
  return {
    get: async (key) => JSON.parse((await redis.get(key)) ?? "null") as unknown,
    set: (key, value) => redis.set(key, JSON.stringify(value)),
  };
}

/** Redis's client-side caching. ioredis passes invalidations on only in RESP2, where they need a second connection. */
async function redisTracking(port: number): Promise<Store> {
  const options = { host: HOST, port, protocol: 2 } as const;
  const redis = new Redis({ ...options, enableAutoPipelining: true });
  const invalidations = new Redis(options);
  /** A key's JSON, or its GET in flight. An invalidation can overtake that GET, whose reply must then not be kept. */
  const copies = new Map<string, string | Promise<unknown>>();
  const id = await invalidations.client("ID");
  invalidations.on("message", (_channel, keys: string) => {
    for (const key of keys.split(",")) copies.delete(key);
  });
  await invalidations.subscribe("__redis__:invalidate");
  await redis.call("CLIENT", "TRACKING", "ON", "REDIRECT", String(id));

  let hits = 0;
  let turn: Promise<void> | undefined;
  return {
    async get(key) {
      // Otherwise a loop of hits would not hear the invalidations, and would count more stale reads than is fair.
      if (hits >= HITS_PER_TURN) {
        await (turn ??= new Promise((resolve) => setImmediate(resolve)));
        [hits, turn] = [0, undefined];
      }
      const copy = copies.get(key);
      if (typeof copy === "string") {
        hits++;
        return JSON.parse(copy) as unknown;
      }
      const reply = redis.get(key);
      if (copy === undefined) copies.set(key, reply);
      const json = (await reply) ?? "null";
      if (copies.get(key) === reply) copies.set(key, json);
      return JSON.parse(json) as unknown;
    },
    async set(key, value) {
      await redis.set(key, JSON.stringify(value));
      // The writer need not wait for its own invalidation.
      copies.delete(key);
    },
  };
}
