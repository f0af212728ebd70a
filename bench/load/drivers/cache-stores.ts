import { Redis } from "ioredis";
import type { ConnectOptions } from "mufakat";
import { HOST } from "../servers/loopback.ts";
import { connectTo, hasRested } from "./mufakat.ts";

/** A cache as an application sees it. Each read returns its own parsed value, unless the store is a frozen one. */
export interface Store {
  get(key: string): Promise<unknown>;
  set(key: string, value: unknown): Promise<unknown>;
  hasRested?(): boolean;
}

/** The near cache is large enough for every key, so it evicts nothing. */
const NEAR_CACHE = { maxBytes: 64 << 20 };
const FROZEN_NEAR_CACHE = { ...NEAR_CACHE, freeze: true };
/** Our near cache lets the event loop turn after 4 ms. This many hits on small values take less. */
const HITS_PER_TURN = 1_000;

export const STORES = {
  near: (ports) => mufakat(ports, { nearCache: NEAR_CACHE }),
  frozen: (ports) => mufakat(ports, { nearCache: FROZEN_NEAR_CACHE }),
  plain: (ports) => mufakat(ports, {}),
  redis: ([port = 0]) => redisGet(port),
  redisTracking: ([port = 0]) => redisTracking(port, false),
  redisFrozen: ([port = 0]) => redisTracking(port, true),
} satisfies Record<string, (ports: readonly number[]) => Store | Promise<Store>>;

export type StoreName = keyof typeof STORES;

function mufakat(ports: readonly number[], options: ConnectOptions): Store {
  const cluster = connectTo(ports, options);
  return {
    get: (key) => cluster.cache(key).get(),
    set: (key, value) => cluster.cache(key).set(value),
    hasRested: () => options.nearCache !== undefined && hasRested(cluster),
  };
}

function redisGet(port: number): Store {
  const redis = new Redis({ host: HOST, port, enableAutoPipelining: true });
  return {
    get: async (key) => JSON.parse((await redis.get(key)) ?? "null") as unknown,
    set: (key, value) => redis.set(key, JSON.stringify(value)),
  };
}

/** Redis's client-side caching. ioredis passes invalidations on only in RESP2, where they need a second connection. */
async function redisTracking(port: number, isFrozen: boolean): Promise<Store> {
  const options = { host: HOST, port, protocol: 2 } as const;
  const redis = new Redis({ ...options, enableAutoPipelining: true });
  const invalidations = new Redis(options);
  /** A key's JSON or frozen value, or its GET in flight. An invalidation can overtake that GET, whose reply must then not be kept. */
  const copies = new Map<string, unknown>();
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
      if (copy !== undefined && !(copy instanceof Promise)) {
        hits++;
        return isFrozen ? copy : (JSON.parse(copy as string) as unknown);
      }
      const reply = redis.get(key);
      if (copy === undefined) copies.set(key, reply);
      const json = (await reply) ?? "null";
      const value: unknown = isFrozen
        ? JSON.parse(json, (_name, part: unknown) => Object.freeze(part))
        : JSON.parse(json);
      if (copies.get(key) === reply) copies.set(key, isFrozen ? value : json);
      return value;
    },
    async set(key, value) {
      await redis.set(key, JSON.stringify(value));
      // The writer need not wait for its own invalidation.
      copies.delete(key);
    },
  };
}
