/* A parcel with samples of the cache messages. */
import type { CacheMessage } from "../../../src/core/cache/messages.ts";

export const key = "item:é";
const value = { body: new Uint8Array([0, 1, 255]), contentType: "application/json" };
export const copy = { value, version: "111213", expiresInMs: 17 };
const grant = { epoch: 3, number: 70_000 };

const messages: readonly CacheMessage[] = [
  { type: "read", key },
  ...([undefined, "none", "known", { version: "11" }] as const).map((condition) => ({
    type: "own" as const,
    key,
    condition,
  })),
  { type: "yield", key, copy: { ...copy, expiresInMs: undefined } },
  { type: "drop", key },
  { type: "copy", key, copy },
  { type: "released", key, existed: true },
  { type: "refused", key, version: "1112" },
  { type: "register", key, isOwner: true },
  { type: "entered" },
  { type: "fill", key, copy: { ...copy, expiresInMs: 0 }, by: "home", grant, isKept: false },
  { type: "fill", key, copy, by: "origin", grant: undefined, isKept: true },
  { type: "absent", key, isLost: true },
  { type: "grant", key, grant, existed: false },
  { type: "mismatch", key, version: undefined },
  { type: "mismatch", key, version: "12" },
  { type: "unavailable", key },
  { type: "share", key },
  { type: "release", key, condition: { version: "12" } },
  { type: "kept", key },
];
export const parcel = {
  from: 33,
  to: 64,
  received: 9,
  isMissing: true,
  first: 4,
  packets: messages.map((message) => ({ epoch: 2, message })),
};
