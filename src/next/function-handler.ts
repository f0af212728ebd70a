import { type Durations, revalidate } from "./revalidate.ts";
import { sharedStore } from "./shared-store.ts";
import { type NewEntry, nowMs } from "./store.ts";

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
  async get(key, softTags) {
    const isDue = ({ timestamp, revalidate: seconds }: Stored): boolean => nowMs() >= timestamp + seconds * 1000;
    const hit = await sharedStore().read(keyOf(key), { tags: softTags ?? [], isDue, isShared: true });
    if (hit === undefined) return undefined;
    const { bytes, ...entry } = hit.value as Stored;
    const value = new ReadableStream<Uint8Array>({
      start(controller) {
        // Next.js may transfer the chunk's memory, which a small Buffer shares with others.
        controller.enqueue(new Uint8Array(bytes));
        controller.close();
      },
    });
    // With -1, Next.js serves the entry and runs the function in the background.
    return { ...entry, value, revalidate: hit.isStale ? -1 : entry.revalidate };
  },
  set: async (key, pending) => sharedStore().write(keyOf(key), pending.then(toNewEntry)),
  // There is nothing to refresh, because each `get` checks its tags.
  refreshTags: async () => {},
  // Infinity tells Next.js that `get` checks the soft tags too.
  getExpiration: async () => Infinity,
  updateTags: revalidate,
};

/** Next.js's key already names the build. It may hold binary data, which JSON turns into well-formed text. */
function keyOf(key: string): string {
  return JSON.stringify(["function", key]);
}

async function toNewEntry({ value, ...entry }: FunctionEntry): Promise<NewEntry> {
  const stored: Stored = { ...entry, bytes: new Uint8Array(await new Response(value).arrayBuffer()) };
  const tags = entry.tags.filter(Boolean);
  return { value: stored, tags, expire: entry.expire, began: entry.timestamp, isShared: true };
}
