/** Reads and changes the keys of a store. */
import { capability, supports } from "../../core/kernel/feature-level.ts";
import type { Caller } from "../../library/client/caller.ts";
import { MufakatError } from "../../library/client/errors.ts";
import type { RawJson } from "../../library/client/json.ts";
import type { Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "./feed.ts";
import { PAGE_ROWS } from "./items/scanners.ts";
import type { View } from "./live.ts";
import { whyNotGranted } from "./rights.ts";

export type StoreStats = Output<"stores.stats">;
export type StoreEntry = Output<"stores.list">["entries"][number] & { readonly value: RawJson };

export interface KeyPage {
  readonly entries: readonly StoreEntry[];
  /** The `after` cursor of the next page, or undefined on the last page. */
  readonly next: string | undefined;
}

interface KeyQuery {
  readonly store: string;
  readonly prefix: string;
  readonly after?: string | undefined;
}

/** A key as the user saw it. Every change is conditional on this version, which is `none` for a new key. */
export interface SeenKey {
  readonly store: string;
  readonly key: string;
  readonly version: string;
}

/** The number of seconds from now, or what happens to the key's present expiry. */
export type Expiry = number | "keep" | "never";

/**
 * Explains why stores are unavailable, without sending a request that the node would refuse at every poll. A cluster
 * that still has a node of an earlier release is below the level of stores too.
 *
 * @param store without it, a grant for any store is enough
 * @returns undefined if the cluster can have stores, and the token may see them
 */
export function whyNoStores({ figures, token }: Pick<View, "figures" | "token">, store?: string): string | undefined {
  if (supports(figures.cluster.feature_level?.current ?? 0, capability.stores))
    return whyNotGranted(token, "stores", store);
  return "This cluster has no stores yet. They need every node to run 0.8.0 or later, without --hold-level.";
}

/** Reads the next page that has keys. A node's page is empty if all the keys that it examined have expired. */
export async function listKeys(caller: Caller, query: KeyQuery): Promise<KeyPage> {
  let page = await readPage(caller, query, PAGE_ROWS);
  while (page.entries.length === 0 && page.next !== undefined)
    page = await readPage(caller, { ...query, after: page.next }, PAGE_ROWS);
  return page;
}

/**
 * Reads one key through a listing, in which a key comes before all others that it is a prefix of. The charts count
 * `stores.get` as an application's traffic, so they would show this page's polls.
 */
export async function readKey(caller: Caller, store: string, key: string): Promise<StoreEntry | null> {
  const [first] = (await readPage(caller, { store, prefix: key }, 1)).entries;
  return first?.key === key ? first : null;
}

async function readPage(caller: Caller, query: KeyQuery, limit: number): Promise<KeyPage> {
  const { entries, next } = await caller.call("stores.list", { ...query, limit }, HISTORY_READ);
  // Only a listing with `keys_only` lacks the values.
  return { entries: entries as readonly StoreEntry[], next };
}

export async function saveKey(caller: Caller, seen: SeenKey, value: RawJson, expiry: Expiry): Promise<void> {
  const { store, key, version } = seen;
  const ttl = typeof expiry === "number" ? expiry : undefined;
  await caller
    .call("stores.set", { store, key, value, ttl, keep_ttl: expiry === "keep", if_version: version })
    .catch((error: unknown) => explainConflict(error, seen));
}

export async function deleteKey(caller: Caller, seen: SeenKey): Promise<void> {
  const { store, key, version } = seen;
  await caller
    .call("stores.delete", { store, key, if_version: version })
    .catch((error: unknown) => explainConflict(error, seen));
}

function explainConflict(error: unknown, seen: SeenKey): never {
  if (!(error instanceof MufakatError) || error.code !== "version_mismatch") throw error;
  const message =
    seen.version === "none"
      ? "The store has this key already. Choose another key, or edit the existing one."
      : error.details?.["version"] === "none"
        ? "The key has been deleted or has expired since the page showed it."
        : "The key has changed since the page showed it. Close this dialog to see its current value.";
  throw new MufakatError(error.code, message, { cause: error, outcome: error.outcome });
}
