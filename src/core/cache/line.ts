import type { Linked } from "../kernel/linked-list.ts";
import type { LineState } from "./line-table.ts";
import type { TrackedCopies } from "./tracking-table.ts";
import type { Condition, FilledBy, FromHome, Value } from "./messages.ts";
import type { Grant } from "./version.ts";

/** A node's immutable copy of a value. A write replaces the object. */
export interface Copy {
  readonly value: Value;
  readonly version: string;
  /** On this node's monotonic clock. Infinity means no expiry. */
  readonly expiresAtMs: number;
}

/** A client's write or deletion. */
export interface Change {
  /** The request id, unique within this process. */
  readonly id: number;
  readonly condition: Condition;
  /** Undefined deletes the value. */
  readonly value: Value | undefined;
  readonly ttlMs: number | undefined;
}

/** A read-only view of a line at the time of a lookup. */
export interface SeenLine {
  readonly state: LineState;
  /** The copy's expiry, available without decoding the copy. */
  readonly expiresAtMs: number;
  readonly copy: Copy;
}

/** A node's cached state for one key. */
export interface Line extends Linked<Line> {
  readonly key: string;
  state: LineState;
  /**
   * Defined in states M, E, S, SM and SI, except between a grant of ownership and the write that requested it.
   * Undefined in I, IS and IM.
   */
  copy: Copy | undefined;
  /** The size charged against `maxBytes`. */
  bytes: number;
  /** Reference bit: the line was read since eviction last considered it. */
  isUsed: boolean;
  /** The home had a copy when this line was filled, so eviction needs no write-back. */
  isKept: boolean;
  /** The latest epoch in which the line is registered with the key's home. */
  epoch: number;
  ownership: Ownership | undefined;
  /**
   * The id of the client request for which this node last contacted the key's home. That request is a change, or the
   * newest of the reads that were waiting.
   */
  asked: number;
  /** Ids of the reads that wait for the value. */
  readers: number[];
  /** Pending changes, oldest first. */
  changes: Change[];
  /**
   * A message from the home, deferred during a store write or while near caches are being invalidated. The home has at
   * most one such message outstanding.
   */
  postponed: FromHome | undefined;
  /**
   * Defined while clients' near caches may have copies. During that time the value must neither change nor be dropped
   * (rule C8).
   */
  tracked: TrackedCopies | undefined;
}

/** The home's grant of ownership of a key. The owner derives the versions of its writes from the grant. */
export interface Ownership extends Grant {
  /** The number of changes made under this grant so far. */
  writes: number;
  /** Id of the change whose condition the previous holders checked, or 0. */
  checked: number;
  /** The key had a value before this grant. */
  readonly existed: boolean;
}

/** The result of a client request. */
export type Outcome =
  | { readonly type: "hit"; readonly copy: Copy; readonly by: FilledBy | "local"; readonly state: LineState }
  | { readonly type: "absent"; readonly isLost: boolean }
  /** `isTransfer`: the node did not own the value before. */
  | { readonly type: "written"; readonly version: string; readonly isTransfer: boolean }
  /** `version` belongs to the deletion and is larger than every earlier version. */
  | { readonly type: "removed"; readonly existed: boolean; readonly version: string }
  | { readonly type: "mismatch"; readonly version: string | undefined }
  /** The backend did not answer. `isDefinite`: the request had no effect and never will. */
  | { readonly type: "unavailable"; readonly isDefinite: boolean };
