import type { CachedValue } from "./cache-backend.ts";
import type { NoValue, StoredValue } from "./cache-store.ts";

/**
 * An origin's reply as the cache stores it. Nodes exchange only a body, a content type and a TTL, so the stale period
 * and cached misses are encoded in the content type.
 */
export interface KeptReply {
  readonly value: CachedValue;
  /** The line's TTL, including the stale period. Undefined if it does not expire. */
  readonly expiresInMs: number | undefined;
}

const ABSENT_TYPE = "application/x-mufakat-absent";
const NO_BODY = new Uint8Array(0);
const staleNote = /; mufakat-stale-ms=(\d+)$/;

export function keptReply(found: StoredValue | NoValue): KeptReply {
  if ("absentMs" in found) return { value: { body: NO_BODY, contentType: ABSENT_TYPE }, expiresInMs: found.absentMs };
  const { value, expiresInMs, staleMs = 0 } = found;
  if (staleMs === 0 || expiresInMs === undefined) return { value, expiresInMs };
  const contentType = `${value.contentType}; mufakat-stale-ms=${Math.ceil(staleMs)}`;
  return { value: { body: value.body, contentType }, expiresInMs: expiresInMs + staleMs };
}

/** A decoded {@link KeptReply}. */
export type ReadReply =
  | { readonly type: "absent" }
  /** `expiresInMs` is 0 for a stale value, which is served only while the origin fails. */
  | { readonly type: "value"; readonly value: CachedValue; readonly expiresInMs: number | undefined };

export function readReply({ value, expiresInMs }: KeptReply): ReadReply {
  const { body, contentType } = value;
  if (contentType === ABSENT_TYPE) return { type: "absent" };
  const staleMs = expiresInMs === undefined ? undefined : staleNote.exec(contentType)?.[1];
  if (staleMs === undefined) return { type: "value", value, expiresInMs };
  const plain = { body, contentType: contentType.replace(staleNote, "") };
  return { type: "value", value: plain, expiresInMs: Math.max(0, (expiresInMs ?? 0) - Number(staleMs)) };
}
