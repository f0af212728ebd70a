import { agesOf, ageTag, NO_AGE, oldest, splitTags } from "./ages.ts";
import { addTag, allowCachedData, buildIds, pathsSharingCall, renderOfFunction } from "./internals.ts";
import { type Durations, revalidate } from "./revalidate.ts";
import { sharedStore } from "./shared-store.ts";
import { nowMs } from "./store.ts";

/** The result of a function with `"use cache"`. The durations are in seconds. */
export interface FunctionEntry {
  readonly value: ReadableStream<Uint8Array>;
  readonly tags: string[];
  readonly stale: number;
  /** When the function began to run, in ms. */
  readonly timestamp: number;
  readonly expire: number;
  readonly revalidate: number;
}

/** The interface of Next.js's `cacheHandlers`. */
export interface FunctionCacheHandler {
  get(key: string, softTags: readonly string[]): Promise<FunctionEntry | undefined>;
  set(key: string, pending: Promise<FunctionEntry>): Promise<void>;
  refreshTags(): Promise<void>;
  getExpiration(): Promise<number>;
  updateTags(tags: readonly string[], durations?: Durations): Promise<void>;
}

type Stored = Omit<FunctionEntry, "value"> & { readonly bytes: Uint8Array };

/** The handler for `"use cache"`. */
export const functionCacheHandler: FunctionCacheHandler = {
  get,
  set,
  // There is nothing to refresh, because each `get` checks its tags. But Next.js calls this before a render's first
  // `get`, which is the moment to call `allowCachedData`.
  refreshTags: async () => allowCachedData(),
  // Infinity tells Next.js that `get` checks the soft tags too.
  getExpiration: async () => Infinity,
  updateTags: revalidate,
};

async function get(key: string, softTags: readonly string[] = []): Promise<FunctionEntry | undefined> {
  const ages = agesOf(renderOfFunction());
  const sharedPaths = pathsSharingCall(key);
  const ownKey = keyOf(key);
  if (ownKey === undefined) return undefined;
  const sinceMs = nowMs();
  const hit = await sharedStore().read(ownKey, { tags: softTags, sharedPaths, isDue });
  if (hit === undefined || hit.isStale || isDue(hit.value as Stored)) ages?.addMiss(nowMs());
  if (hit === undefined) return undefined;
  const { bytes, ...entry } = hit.isStale ? asStale(hit.value as Stored) : (hit.value as Stored);
  // No await may follow the read, because further requests could join the call without a check of their paths.
  const value = new ReadableStream<Uint8Array>({
    start(controller) {
      // Next.js may transfer the chunk's memory, which a small Buffer shares with others.
      controller.enqueue(new Uint8Array(bytes));
      controller.close();
    },
  });
  if (ages !== undefined) addTag(entry.tags, ageTag({ sinceMs, isStale: hit.isStale, origin: hit.origin }));
  return { ...entry, value };
}

async function set(key: string, pending: Promise<FunctionEntry>): Promise<void> {
  const ages = agesOf(renderOfFunction());
  // Next.js reports the failure of a function itself.
  const result = await pending.catch(() => undefined);
  if (result === undefined) return;
  const { value, ...entry } = result;
  const beganMs = ages?.startOfLoad(entry.timestamp) ?? entry.timestamp;
  const { tags, age: inherited } = splitTags(entry.tags, beganMs);
  const age = oldest(inherited, (await ages?.ofData) ?? NO_AGE);
  const buffer = await new Response(value).arrayBuffer().catch(() => undefined);
  if (ages !== undefined) addTag(entry.tags, ageTag(age));
  const ownKey = keyOf(key);
  if (buffer === undefined || ownKey === undefined) return;
  // A result built from a stale cached value is stored as null, which makes the next read miss. Stored as stale, it
  // could count as an input of its own refresh, and never become fresh.
  const stored: Stored | null = age.isStale ? null : { ...entry, tags: [...tags], bytes: new Uint8Array(buffer) };
  const durations = { expire: entry.expire, revalidate: entry.revalidate };
  sharedStore().write(ownKey, { value: stored, tags, ...durations, loadMs: entry.timestamp, ...age });
}

/**
 * Adds the build's ids, because with Turbopack, Next.js's key does not name the build. The key may hold binary data,
 * which `JSON.stringify` turns into well-formed text.
 */
function keyOf(key: string): string | undefined {
  const ids = buildIds();
  return ids && JSON.stringify(["function", ...ids, key]);
}

function isDue({ timestamp, revalidate: seconds }: Stored): boolean {
  return nowMs() >= timestamp + seconds * 1000;
}

/**
 * Makes the entry look older than its `revalidate`, so that Next.js refreshes it. A negative `revalidate` would do that
 * too, but a page that inherits it answers 500.
 */
function asStale(entry: Stored): Stored {
  return { ...entry, timestamp: Math.min(entry.timestamp, nowMs() - 2_000), revalidate: Math.min(entry.revalidate, 1) };
}
