import type { Grant } from "./version.ts";

/** A node's replica id in the control group, which also identifies it in the cache. */
export type NodeId = number;

/** A client's value, opaque to the cache. */
export interface Value {
  readonly body: Uint8Array;
  readonly contentType: string;
}

/** A value in transit. It carries a remaining TTL instead of a deadline, because node clocks differ. */
export interface SentCopy {
  readonly value: Value;
  readonly version: string;
  /** Undefined means no expiry. */
  readonly expiresInMs: number | undefined;
}

/**
 * The precondition of a change: a specific version, or `none` for no value. `known` always holds but asks whether a
 * value existed. Undefined means unconditional.
 */
export type Condition = { readonly version: string } | "none" | "known" | undefined;

/** The source that served a miss. */
export type FilledBy = "owner" | "home" | "store" | "origin";

/** A message to a key's home, the node whose directory tracks the key. */
export type ToHome =
  /** Requests the value after a read miss. */
  | { readonly type: "read"; readonly key: string }
  /** Requests ownership for a write, which invalidates all other copies. */
  | { readonly type: "own"; readonly key: string; readonly condition: Condition }
  /** Writes the value back before eviction. The sender remains a sharer until it sends `drop`. */
  | { readonly type: "yield"; readonly key: string; readonly copy: SentCopy }
  /** The sender has dropped its copy. */
  | { readonly type: "drop"; readonly key: string }
  /** Answers `share`. */
  | { readonly type: "copy"; readonly key: string; readonly copy: SentCopy }
  /** Answers `release`, or `share` if there is no copy. `existed`: the sender invalidated a copy. */
  | { readonly type: "released"; readonly key: string; readonly existed: boolean }
  /** Answers `release` if the condition fails. The sender keeps its copy. */
  | { readonly type: "refused"; readonly key: string; readonly version: string }
  /** Reports the sender's line to the key's new home (rule C4). */
  | { readonly type: "register"; readonly key: string; readonly isOwner: boolean }
  /** The sender has registered all its lines for this epoch. */
  | { readonly type: "entered" };

/** A message from a key's home, the node whose directory tracks the key. */
export type FromHome =
  /** Answers `read`. If `grant` is set, the copy is exclusive. `isKept`: the home also has a copy. */
  | {
      readonly type: "fill";
      readonly key: string;
      readonly copy: SentCopy;
      readonly by: FilledBy;
      readonly grant: Grant | undefined;
      readonly isKept: boolean;
    }
  /** Answers `read` if there is no value. `isLost`: the key's owner failed with the only copy (rule C5). */
  | { readonly type: "absent"; readonly key: string; readonly isLost: boolean }
  /** Answers `own` once all other copies are invalidated. `existed`: the key had a value. */
  | { readonly type: "grant"; readonly key: string; readonly grant: Grant; readonly existed: boolean }
  /** Answers `own` if the condition fails. `version` is the current version. */
  | { readonly type: "mismatch"; readonly key: string; readonly version: string | undefined }
  /** Answers `own` or `read` if the backend is unavailable. */
  | { readonly type: "unavailable"; readonly key: string }
  /** Asks a holder to send the value and become a sharer. */
  | { readonly type: "share"; readonly key: string }
  /** Asks a holder to invalidate its copy if the condition holds. */
  | { readonly type: "release"; readonly key: string; readonly condition: Condition }
  /** Acknowledges `yield`. A home without room for the value does not reply, unless the sender is leaving. */
  | { readonly type: "kept"; readonly key: string };

export type CacheMessage = ToHome | FromHome;
