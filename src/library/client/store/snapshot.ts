import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";

/** It has no `value` if the key was deleted or has expired. */
export type WireChange = Output<"stores.changes">["changes"][number];

/** The keys that a listener follows. */
export interface Range {
  readonly store: string;
  readonly prefix: string | undefined;
}

/** The keys as they were at one position. Some of `entries` are deletions. */
export interface Snapshot {
  readonly entries: Map<string, WireChange>;
  readonly position: string;
}

/** How often a listing is started before its gaps count as a failure. */
const MAX_LISTINGS = 5;

/** @param options apply to each request */
export async function takeSnapshot(caller: Caller, range: Range, options: RequestOptions): Promise<Snapshot> {
  for (let left = MAX_LISTINGS; left > 0; left--) {
    const snapshot = await listAndReplay(caller, range, options);
    if (snapshot !== undefined) return snapshot;
  }
  const message = `Store ${JSON.stringify(range.store)} changes faster than this listener can read it. Listen to a narrower prefix.`;
  throw new MufakatError("gap", message, { retryable: true });
}

/**
 * Each page of a listing shows another moment. Replaying the changes from before the first page up to the last one
 * makes them consistent (rule S5). They are fetched after each page, because the nodes keep only the latest changes.
 *
 * @returns undefined after a gap
 */
async function listAndReplay(caller: Caller, range: Range, options: RequestOptions): Promise<Snapshot | undefined> {
  const entries = new Map<string, WireChange>();
  let { next: position } = await caller.call("stores.changes", range, options);
  let after: string | undefined;
  do {
    const page = await caller.call("stores.list", { ...range, after, limit: limits.maxStoreReadKeys }, options);
    for (const entry of page.entries) entries.set(entry.key, entry);
    // A page with a lower position is from a replaced cluster, which the read of the changes reports as a gap.
    for (let isBehind = position !== page.position; isBehind; isBehind = Number(position) < Number(page.position)) {
      const { changes, next, gap } = await caller.call("stores.changes", { ...range, after: position }, options);
      if (gap) return undefined;
      for (const change of changes) entries.set(change.key, change);
      position = next;
    }
    after = page.next;
  } while (after !== undefined);
  return { entries, position };
}
