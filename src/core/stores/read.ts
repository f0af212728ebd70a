/** The reads of keys and of their changes. */
import { limits } from "../kernel/limits.ts";
import { compareUtf8 } from "../kernel/utf8.ts";
import { between, flag, optional, string, type Values, varint } from "../machine/fields.ts";
import { ABSENT, type ChangePage, type Entry } from "./fields.ts";
import { readEntry } from "./keys.ts";
import type { StoreHost, StoreTable } from "./table.ts";

const LAST_CODE_POINT = 0x10ffff;

export const listRequest = {
  store: string,
  prefix: string,
  /** Both bounds are exclusive. */
  after: string,
  before: optional(string),
  isReverse: flag,
  limit: between(1, limits.maxStoreReadKeys),
  withValues: flag,
};

export const changesRequest = { store: string, prefix: string, after: optional(varint) };
export type ChangesRequest = Values<typeof changesRequest>;

/** @returns undefined if the values are too large for one answer */
export function readEntries(
  table: StoreTable,
  store: string,
  keys: readonly string[],
  nowMs: number,
): Entry[] | undefined {
  const scope = table.scopeOf(store);
  const entries: Entry[] = [];
  let bytes = 0;
  for (const key of keys) {
    const entry = readEntry(table, scope, key, nowMs, true);
    if ((bytes += entry.bytes) > limits.maxStoreReadBytes) return undefined;
    entries.push(entry);
  }
  return entries;
}

/** One page of a listing. `next` is the last key examined, if more may follow. */
export function listEntries(
  table: StoreTable,
  { store, prefix, after, before, isReverse, limit, withValues }: Values<typeof listRequest>,
  nowMs: number,
): { entries: Entry[]; next: string | undefined } {
  const scope = table.scopeOf(store);
  const start = compareUtf8(prefix, after) > 0 ? prefix : after;
  const prefixEnd = endOf(prefix);
  const end =
    before === undefined || (prefixEnd !== undefined && compareUtf8(prefixEnd, before) < 0) ? prefixEnd : before;
  const entries: Entry[] = [];
  let examined = 0;
  let bytes = 0;
  let last: string | undefined;
  const lastMissedBytes = table.pages.missedBytes + limits.maxSearchStepBytes;
  for (const key of table.index.keys(scope, isReverse ? end : start, isReverse)) {
    if (key === after) continue;
    if (isReverse ? compareUtf8(key, start) < 0 : end !== undefined && compareUtf8(key, end) >= 0) break;
    // Expired keys and reads from the disk count too, so that a page's work is bounded (rule D10).
    const isFull =
      entries.length === limit || examined === limits.maxStoreReadKeys || bytes >= limits.maxSearchStepBytes;
    if (isFull || (examined > 0 && table.pages.missedBytes >= lastMissedBytes)) return { entries, next: last };
    const entry = readEntry(table, scope, key, nowMs, withValues);
    if (entry.version !== ABSENT) entries.push(entry);
    examined += 1;
    bytes += entry.value.length;
    last = key;
  }
  return { entries, next: undefined };
}

/** The lowest text that is above every key with this prefix, or undefined if there is none. */
function endOf(prefix: string): string | undefined {
  const points = Array.from(prefix, (character) => character.codePointAt(0) as number);
  while (points.at(-1) === LAST_CODE_POINT) points.pop();
  const last = points.pop();
  // Skip the surrogates, which are no characters.
  return last === undefined ? undefined : String.fromCodePoint(...points, last === 0xd7ff ? 0xe000 : last + 1);
}

/**
 * Reads a page for a listener (rule S5). The shard's topics must not be interrupted, and this replica must have applied
 * the log up to the position `after`.
 */
export function readChanges(
  { stores, topics }: Pick<StoreHost["tables"], "stores" | "topics">,
  request: ChangesRequest,
  nowMs: number = stores.deps.nowMs,
): ChangePage {
  const { lastPosition, resumedAt } = topics;
  const { store, prefix, after = lastPosition } = request;
  // A position that the shard has not issued is from another cluster, or from entries that it has lost.
  if (after > lastPosition || after < resumedAt || after < stores.feed.floorOf(store)) {
    return { changes: [], next: lastPosition, hasGap: true, isLast: true };
  }
  const { changes, stoppedAt } = stores.feed.read(store, prefix, after, nowMs);
  return { changes, next: stoppedAt ?? lastPosition, hasGap: false, isLast: stoppedAt === undefined };
}
