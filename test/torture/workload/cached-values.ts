import type { TargetNode, TortureClient } from "../client.ts";
import type { WorkloadKind } from "./kind.ts";
import { cached } from "./names.ts";

/** Shorter than most pauses, and than the time until a node is excluded. */
const GIVE_UP_MS = 400;
/** A node can drop a write only once it has read the close of its socket, which a starved machine delays. */
const CLOSE_MS = 100;
/** The most attempts at the later change, and the most keys that a client keeps reading. */
const ATTEMPTS = 8;
const WATCHED = 12;

/** Each client's keys with a write that it gave up. Nothing writes them again, so a late effect stays visible. */
const watched = new WeakMap<TortureClient, string[]>();

/** Reads, writes, conditionally replaces, invalidates and deletes one key through random nodes. */
export const cachedValues: WorkloadKind = {
  name: "cached values",
  weight: 8,
  async round(client) {
    const { prng } = client;
    if (prng.chance(0.5)) return giveUpAndRecover(client);
    const key = prng.pick(cached);
    for (let steps = 3 + prng.int(8); steps > 0; steps--) {
      const what = prng.next();
      if (what < 0.6) await client.send("cache.read", { key });
      else if (what < 0.82) await client.send("cache.write", { key, data: client.fresh() });
      else if (what < 0.92) await replace(client, key);
      else if (what < 0.96) await client.send("cache.invalidate", { key });
      else await client.send("cache.delete", { key });
      await client.think(10);
    }
  },
};

/** Writes impatiently. After an unknown outcome it recovers as the manual says, and watches the key from then on. */
export async function giveUpAndRecover(client: TortureClient): Promise<void> {
  const impatient = { abortAfterMs: GIVE_UP_MS };
  const keys = watched.get(client) ?? [];
  watched.set(client, keys);
  const key = `own-${client.name}-${keys.length}`;
  if ((await client.send("cache.write", { key, data: client.fresh() }, impatient)).outcome === "unknown") {
    keys.push(key);
    await Bun.sleep(CLOSE_MS);
    const deletes = client.prng.chance(0.5);
    for (let attempt = 1; attempt <= ATTEMPTS && !client.stopping; attempt++) {
      const patience = { abortAfterMs: attempt * GIVE_UP_MS };
      const later = deletes
        ? client.send("cache.delete", { key }, patience)
        : client.send("cache.write", { key, data: client.fresh() }, patience);
      if ((await later).outcome === "ok") break;
      await client.think(50);
    }
  }
  if (keys.length > 0) await client.send("cache.read", { key: client.prng.pick(keys.slice(-WATCHED)) }, impatient);
  await client.think(10);
}

/** A compare-and-set that may lose a race. */
async function replace(client: TortureClient, key: string): Promise<void> {
  const found = await client.send("cache.read", { key });
  const if_version = found.outcome === "ok" ? found.output?.["version"] : "none";
  await client.think(10);
  await client.send("cache.write", { key, data: client.fresh(), if_version });
}

/** Writes through each node and reads through all of them. @throws if the signal aborts first */
export async function showCache(
  client: TortureClient,
  nodes: readonly TargetNode[],
  signal: AbortSignal,
): Promise<void> {
  for (const key of cached) {
    for (const writer of nodes) {
      await client.insist("cache.write", { key, data: client.fresh() }, writer, signal);
      for (const reader of nodes) await client.insist("cache.read", { key }, reader, signal);
    }
  }
}
