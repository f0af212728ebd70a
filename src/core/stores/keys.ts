/** The rows of a store's keys, and the store's own row. */
import type { Row } from "../rows/rows.ts";
import { ABSENT, type Entry, NEVER } from "./fields.ts";
import type { StoreTable } from "./table.ts";

/**
 * A value up to this size is kept in its row's head. Pages of heads are small, so a read loads at most a few times the
 * value's size. The state hash also covers a head, but not a body.
 */
const MAX_HEAD_VALUE_BYTES = 16 * 1024;
export const NO_VALUE = new Uint8Array(0);

export type KeyRow = Row<{ readonly version: number; readonly bytes: number; readonly value: Uint8Array }>;

/**
 * Whether the row exists and has not expired. It compares the time of the last applied entry, and not the present lease
 * time, which can fall in a failover. An expired key could otherwise reappear (rule S2).
 */
export function isLive<Found extends Row<unknown>>(table: StoreTable, row: Found | undefined): row is Found {
  return row !== undefined && row.score > table.deps.nowMs;
}

export function valueOf(table: StoreTable, row: KeyRow): Uint8Array {
  return row.head.value.length > 0 ? row.head.value : table.tables.keys.body(row);
}

/** @param nowMs the latest known lease time */
export function readEntry(table: StoreTable, scope: number, key: string, nowMs: number, withValue: boolean): Entry {
  const row = table.tables.keys.get(scope, key);
  if (!isLive(table, row)) return { key, version: ABSENT, value: NO_VALUE, bytes: 0, expiresInMs: undefined };
  const { version, bytes } = row.head;
  const expiresInMs = remainingMs(row.score, nowMs);
  return { key, version, value: withValue ? valueOf(table, row) : NO_VALUE, bytes, expiresInMs };
}

/** How long a key has left to live, or undefined if it does not expire. */
export function remainingMs(deadlineMs: number, nowMs: number): number | undefined {
  return deadlineMs === NEVER ? undefined : Math.max(1, Math.ceil(deadlineMs - nowMs));
}

export function writeKey(
  { tables, index }: StoreTable,
  scope: number,
  key: string,
  value: Uint8Array,
  version: number,
  deadlineMs: number,
): void {
  const isSmall = value.length <= MAX_HEAD_VALUE_BYTES;
  const head = { version, bytes: value.length, value: isSmall ? value : NO_VALUE };
  if (tables.keys.set(scope, key, "all", deadlineMs, head, isSmall ? NO_VALUE : value)) index.add(scope, key);
}

/** @returns whether the key had a row, even an expired one */
export function removeKey({ tables, index }: StoreTable, scope: number, key: string): boolean {
  const existed = tables.keys.delete(scope, key);
  if (existed) index.remove(scope, key);
  return existed;
}

/** @returns the new store's scope */
export function createStore(table: StoreTable, store: string): number {
  const scope = table.rows.nextSerial();
  table.tables.stores.put({ scope: 0, id: store, list: "all", score: NEVER, head: scope });
  return scope;
}

/** Makes sure that the store is swept by `dueMs`. */
export function sweepBy({ tables: { stores } }: StoreTable, store: string, dueMs: number): void {
  const row = dueMs === NEVER ? undefined : stores.get(0, store);
  if (row !== undefined && dueMs < row.score) stores.move(row, "all", dueMs);
}

/** Deletes the store's row if nothing is left in it. @returns whether it did */
export function forgetIfEmpty({ tables }: StoreTable, store: string, scope: number): boolean {
  return tables.keys.bytesOf(scope) === 0 && tables.ids.bytesOf(scope) === 0 && tables.stores.delete(0, store);
}
