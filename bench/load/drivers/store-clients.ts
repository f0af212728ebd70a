/** One interface to a store of mufakat, a NATS KV bucket and Redis. All encode and parse their values as JSON. */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { Redis } from "ioredis";
import type { Order } from "../clients/body.ts";
import { HOST } from "../servers/loopback.ts";
import { connectTo } from "./mufakat.ts";
import type { Servers } from "./setups.ts";
import type { Write } from "./store-keys.ts";

/** A Redis key has no version, so the script compares its value. */
const CHECK_AND_SET = `
  if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
  for at = 2, #KEYS do redis.call("SET", KEYS[at], ARGV[at]) end
  return 1`;

export interface StoreAddress extends Servers {
  readonly store: string;
}

export interface PlainClient {
  get(key: string): Promise<Order | undefined>;
  set(write: Write): Promise<unknown>;
  /** Writes in the system's fastest way. */
  fill(writes: readonly Write[]): Promise<unknown>;
}

/** A key, and what a transaction expects of it. */
export interface Check {
  readonly key: string;
  readonly version: string;
}

export interface FullClient extends PlainClient {
  /** Resolves with a check that holds for the first written key. @throws if the given check fails */
  transact(check: Check, writes: readonly Write[]): Promise<Check>;
  /** Writes a key, and resolves with a check that holds for it. */
  setForCheck(write: Write): Promise<Check>;
  /** Resolves with the new count. */
  increment(key: string, by: number): Promise<number>;
  /** A write that listeners hear of. */
  announce(write: Write): Promise<unknown>;
  listen(prefix: string, handler: (value: Order) => void): Promise<unknown>;
}

function mufakat({ ports, store: name }: StoreAddress): FullClient {
  const cluster = connectTo(ports);
  const store = cluster.store<Order>(name);
  const counters = cluster.store<number>(name);
  const set = ({ key, value }: Write): Promise<{ version: string }> => store.set(key, value);
  const commit = (writes: readonly Write[], check?: Check): Promise<{ version: string }> => {
    const transaction = store.transaction();
    if (check !== undefined) transaction.check(check.key, check.version);
    for (const { key, value } of writes) transaction.set(key, value);
    return transaction.commit();
  };
  return {
    get: (key) => store.get(key),
    set,
    fill: commit,
    transact: async (check, writes) => ({ key: writes[0]?.key ?? "", version: (await commit(writes, check)).version }),
    setForCheck: async (write) => ({ key: write.key, version: (await set(write)).version }),
    increment: (key, by) => counters.increment(key, by),
    announce: set,
    listen: (prefix, handler) =>
      store.listen(
        (changes) => {
          for (const { value } of changes) if (value !== undefined) handler(value);
        },
        { prefix },
      ),
  };
}

/** A bucket's `put` is this publish. The read asks the stream's leader, since a bucket's `get` may be stale. */
async function nats({ ports, store }: StoreAddress): Promise<PlainClient> {
  const connection = await connect({ servers: `${HOST}:${ports[0]}`, noAsyncTraces: true });
  const [stream, { streams }] = [jetstream(connection, { timeout: 60_000 }), await jetstreamManager(connection)];
  const set = ({ key, value }: Write): Promise<unknown> => stream.publish(`$KV.${store}.${key}`, JSON.stringify(value));
  return {
    get: async (key) => (await streams.getMessage(`KV_${store}`, { last_by_subj: `$KV.${store}.${key}` }))?.json(),
    set,
    fill: (writes) => Promise.all(writes.map(set)),
  };
}

function redis({ ports }: StoreAddress): FullClient {
  const client = new Redis({ host: HOST, port: ports[0] ?? 0, enableAutoPipelining: true });
  const set = ({ key, value }: Write): Promise<unknown> => client.set(key, JSON.stringify(value));
  let script: Promise<unknown> | undefined;
  return {
    get: async (key) => (JSON.parse((await client.get(key)) ?? "null") as Order | null) ?? undefined,
    set,
    fill: (writes) => client.mset(writes.flatMap(({ key, value }) => [key, JSON.stringify(value)])),
    async transact(check, writes) {
      const sha = String(await (script ??= client.script("LOAD", CHECK_AND_SET)));
      const keys = writes.map(({ key }) => key);
      const texts = writes.map(({ value }) => JSON.stringify(value));
      const passed = await client.evalsha(sha, 1 + keys.length, check.key, ...keys, check.version, ...texts);
      if (passed !== 1) throw new Error("Redis refused an uncontended transaction.");
      return { key: keys[0] ?? "", version: texts[0] ?? "" };
    },
    setForCheck: (write) => set(write).then(() => ({ key: write.key, version: JSON.stringify(write.value) })),
    increment: (key, by) => client.incrby(key, by),
    announce({ key, value }) {
      const text = JSON.stringify(value);
      return client.multi().set(key, text).publish(key, text).exec();
    },
    listen: (prefix, handler) =>
      client.on("pmessage", (_pattern, _key, text) => handler(JSON.parse(text) as Order)).psubscribe(`${prefix}*`),
  };
}

export const fullClients = { mufakat, redis };
export const plainClients = { ...fullClients, nats };
