import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import type { Input, Output } from "../operations.ts";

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

type Read = <Name extends "stores.list" | "stores.changes">(name: Name, input: Input<Name>) => Promise<Output<Name>>;

/** How often a listing is started before its gaps count as a failure. */
const MAX_LISTINGS = 5;

/** @param options apply to each request */
export async function takeSnapshot(caller: Caller, range: Range, options: RequestOptions): Promise<Snapshot> {
  const read: Read = (name, input) => caller.call(name, input, options);
  for (let left = MAX_LISTINGS; left > 0; left--) {
    const entries = new Map<string, WireChange>();
    const { next: start } = await read("stores.changes", range);
    const position = await listAndReplay(read, range, start, (changes) => {
      for (const change of changes) entries.set(change.key, change);
    });
    if (position !== undefined) return { entries, position };
  }
  const message = `Store ${JSON.stringify(range.store)} changes faster than this listener can read it. Listen to a narrower prefix.`;
  throw new MufakatError("gap", message, { retryable: true });
}

/**
 * Each page of a listing shows another moment. Replaying the changes from before the first page up to the last one
 * makes them consistent (rule S5). They are fetched after each page, because the nodes keep only the latest changes.
 *
 * @param start a position that was taken before this call
 * @param apply gets the entries and the changes, of which each replaces the earlier ones of its key
 * @returns the position that the keys have reached, or undefined after a gap
 */
export async function listAndReplay(
  read: Read,
  range: Range,
  start: string,
  apply: (changes: readonly WireChange[]) => void,
): Promise<string | undefined> {
  let position = start;
  let after: string | undefined;
  do {
    const page = await read("stores.list", { ...range, after, limit: limits.maxStoreReadKeys });
    apply(page.entries);
    // A page with a lower position is from a replaced cluster, which the read of the changes reports as a gap.
    for (let isBehind = position !== page.position; isBehind; isBehind = Number(position) < Number(page.position)) {
      const { changes, next, gap } = await read("stores.changes", { ...range, after: position });
      if (gap) return undefined;
      apply(changes);
      position = next;
    }
    after = page.next;
  } while (after !== undefined);
  return position;
}
