import type { Loaded } from "../../../../core/cache/directory-entry.ts";
import type { Change } from "../../../../core/cache/line.ts";
import type { SaveResult } from "../../../../core/cache/line-controller.ts";
import { CacheError } from "../../../engine/cache/cache-backend.ts";
import type { Backing } from "../../../engine/cache/cache-host.ts";
import type { CacheStore } from "../../../engine/cache/cache-store.ts";
import { keptReply } from "../../../engine/cache/origin-replies.ts";
import { isPlaceholder } from "./placeholders.ts";

/** Shorter than a read's 3 s timeout, so that the reader learns why the load failed. */
export const LOAD_MS = 2_500;

/** Adapts a store or origin to the cache host. Each callback runs exactly once, even on failure. */
export function cacheBacking(store: CacheStore): Backing {
  return {
    kind: store.servedBy,
    load: (key, fence, done) => {
      const silence = Promise.withResolvers<Loaded>();
      const timer = setTimeout(() => silence.resolve({ type: "unavailable" }), LOAD_MS);
      const answer = async (): Promise<void> => {
        done(await Promise.race([loadFrom(store, key, fence), silence.promise]));
        clearTimeout(timer);
      };
      void answer();
    },
    save: (key, version, change, done) => {
      const answer = async (): Promise<void> => done(await saveTo(store, key, version, change));
      void answer();
    },
  };
}

async function loadFrom(store: CacheStore, key: string, fence: string): Promise<Loaded> {
  try {
    const found = await store.load(key, fence);
    if (found === undefined) return { type: "nothing" };
    const { value, expiresInMs } = keptReply(found);
    const version = "version" in found ? (found.version ?? fence) : fence;
    return { type: "value", copy: { value, version, expiresInMs }, by: store.servedBy };
  } catch {
    return { type: "unavailable" };
  }
}

async function saveTo(store: CacheStore, key: string, version: string, { value, ttlMs }: Change): Promise<SaveResult> {
  // A placeholder (the marker of a key that a client is loading) is not saved to the store. It is written only while
  // the store has no value, so losing it leaves the key absent.
  if (isPlaceholder(value)) return "saved";
  try {
    const end = await store.save?.(key, value, version, ttlMs);
    if (end === undefined) return "unsaved";
    // `superseded` means that the store has seen a later version, so this node is no longer the owner. Answering
    // `unsure` makes the node drop its cached copy.
    return end === "saved" ? "saved" : "unsure";
  } catch (error) {
    const isDefinite = error instanceof CacheError && error.code === "store_unavailable";
    return isDefinite ? "unsaved" : "unsure";
  }
}
