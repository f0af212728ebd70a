import { assert } from "../kernel/assert.ts";
import type { ReadId } from "./rounds.ts";
import type { Entry, HardState, LogPoint, Message, ReplicaId, Snapshot } from "./types.ts";

/** The new start of the log. */
export interface LogStart {
  /** Entries up to here are discarded, because a durable snapshot covers them. */
  readonly point: LogPoint;
  /** If false, all later entries given to the host so far are discarded too. */
  readonly keepsRest: boolean;
}

/** Tells the host to read these bytes and send them as a `snapshotChunk`, after its other messages to that replica. */
export interface ChunkOrder {
  readonly to: ReplicaId;
  readonly term: number;
  readonly snapshot: Snapshot;
  readonly offset: number;
  /** 0 for a probe, which carries no data. */
  readonly bytes: number;
}

/** A chunk of an incoming snapshot. Offset 0 starts a new snapshot and discards any partial one. */
export interface StoredChunk {
  readonly snapshot: Snapshot;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/**
 * The work that the host must do, accumulated since effects were last taken. Only this order is safe
 * (rules D1, D2, D3):
 *
 * 1. Send `immediate`.
 * 2. Write `hardState`, `logStart`, `truncateFrom` and `entries` as one flush.
 * 3. When that flush and all earlier ones are durable, call `persisted` and send `deferred`.
 * 4. Apply committed entries.
 *
 * Snapshot work does not wait for a flush. The host may delay or drop `chunksToSend`. It stores `chunksToStore` in
 * order and reports to {@link Snapshots.stored}, or to {@link Snapshots.notStored} if the disk is full. It verifies,
 * restores and persists `install`, then calls either {@link Snapshots.installed} or {@link Snapshots.failed} once.
 */
export interface Effects {
  readonly hardState: HardState | undefined;
  readonly logStart: LogStart | undefined;
  /** Discard stored entries from this index on, before writing `entries`. */
  readonly truncateFrom: number | undefined;
  readonly entries: readonly Entry[];
  readonly immediate: readonly Message[];
  readonly deferred: readonly Message[];
  readonly readsReady: readonly { readonly id: ReadId; readonly index: number }[];
  readonly readsFailed: readonly ReadId[];
  readonly chunksToSend: readonly ChunkOrder[];
  readonly chunksToStore: readonly StoredChunk[];
  readonly install: Snapshot | undefined;
}

/** Shared, because the chunk lists are almost always empty. */
const NONE: readonly never[] = [];
/** Shared, so an idle group allocates nothing. */
export const NO_EFFECTS: Effects = {
  hardState: undefined,
  logStart: undefined,
  truncateFrom: undefined,
  entries: NONE,
  immediate: NONE,
  deferred: NONE,
  readsReady: NONE,
  readsFailed: NONE,
  chunksToSend: NONE,
  chunksToStore: NONE,
  install: undefined,
};

/** Whether the effects hold nothing but messages that may leave at once, and the results of reads. */
export function onlySends(effects: Effects): boolean {
  const { hardState, logStart, truncateFrom, install, entries, deferred, chunksToSend, chunksToStore } = effects;
  if ((hardState ?? logStart ?? truncateFrom ?? install) !== undefined) return false;
  return entries.length + deferred.length + chunksToSend.length + chunksToStore.length === 0;
}

/** Empties a list, and returns what it held. */
function taken<Item>(list: Item[]): readonly Item[] {
  return list.length === 0 ? NONE : list.splice(0);
}

export class Outbox {
  private hardState: HardState | undefined;
  private logStart: LogStart | undefined;
  private truncateFrom: number | undefined;
  private entries: Entry[] = [];
  private immediate: Message[] = [];
  private deferred: Message[] = [];
  private readsReady: { id: ReadId; index: number }[] = [];
  private readsFailed: ReadId[] = [];
  private chunksToSend: ChunkOrder[] = [];
  private chunksToStore: StoredChunk[] = [];
  private toInstall: Snapshot | undefined;
  /** The index of the last entry that was given to the host to write. */
  private handedOver: number;
  /** Counts of all hard state changes and of the durable ones. They are equal when none is pending. */
  private changes = 0;
  private durableChanges = 0;

  constructor(lastIndex: number) {
    this.handedOver = lastIndex;
  }

  /** Whether the current term and vote are on disk, so messages of this term may be sent (rule D1). */
  get hardStateDurable(): boolean {
    return this.durableChanges === this.changes;
  }

  /** The number of hard state changes so far. Pass it to `persistedHardState` once they are durable. */
  get hardStateChanges(): number {
    return this.changes;
  }

  setHardState(hardState: HardState): void {
    this.hardState = hardState;
    this.changes++;
  }

  persistedHardState(changes: number): void {
    if (changes > this.durableChanges) this.durableChanges = changes;
  }

  /** Tells the host to discard the entries up to `point`, which it must already have received for writing. */
  compact(point: LogPoint): void {
    assert(this.logStart?.keepsRest !== false, "cannot compact while a log restart is pending");
    this.logStart = { point, keepsRest: true };
  }

  /** Discards all entries. The log continues after `point`. */
  restart(point: LogPoint): void {
    this.logStart = { point, keepsRest: false };
    this.truncateFrom = undefined;
    this.entries = [];
    this.handedOver = point.index;
  }

  append(entry: Entry): void {
    this.entries.push(entry);
  }

  truncate(from: number): void {
    while ((this.entries.at(-1)?.index ?? 0) >= from) this.entries.pop();
    if (from > this.handedOver) return;
    this.truncateFrom = Math.min(this.truncateFrom ?? from, from);
    this.handedOver = from - 1;
  }

  /** Sends immediately if the term is durable, otherwise after the flush. */
  send(message: Message): void {
    if (this.hardStateDurable) this.immediate.push(message);
    else this.deferred.push(message);
  }

  /** Sends after the next flush, because the message acknowledges data in that flush. */
  sendAfterFlush(message: Message): void {
    this.deferred.push(message);
  }

  /**
   * Queues a snapshot chunk. The term is already durable, because the leader learns that a follower needs a snapshot
   * only from a reply to an earlier message of this term.
   */
  sendChunk(chunk: ChunkOrder): void {
    assert(this.hardStateDurable, "leader's term must be durable before it sends a snapshot");
    this.chunksToSend.push(chunk);
  }

  storeChunk(chunk: StoredChunk): void {
    this.chunksToStore.push(chunk);
  }

  install(snapshot: Snapshot): void {
    this.toInstall = snapshot;
  }

  readReady(id: ReadId, index: number): void {
    this.readsReady.push({ id, index });
  }

  readFailed(id: ReadId): void {
    this.readsFailed.push(id);
  }

  take(): Effects {
    if (this.isEmpty) return NO_EFFECTS;
    this.handedOver = this.entries.at(-1)?.index ?? this.handedOver;
    const effects: Effects = {
      hardState: this.hardState,
      logStart: this.logStart,
      truncateFrom: this.truncateFrom,
      entries: taken(this.entries),
      immediate: taken(this.immediate),
      deferred: taken(this.deferred),
      readsReady: taken(this.readsReady),
      readsFailed: taken(this.readsFailed),
      chunksToSend: taken(this.chunksToSend),
      chunksToStore: taken(this.chunksToStore),
      install: this.toInstall,
    };
    this.hardState = undefined;
    this.logStart = undefined;
    this.truncateFrom = undefined;
    this.toInstall = undefined;
    return effects;
  }

  private get isEmpty(): boolean {
    return (
      this.hardState === undefined &&
      this.logStart === undefined &&
      this.truncateFrom === undefined &&
      this.toInstall === undefined &&
      this.entries.length === 0 &&
      this.immediate.length === 0 &&
      this.deferred.length === 0 &&
      this.readsReady.length === 0 &&
      this.readsFailed.length === 0 &&
      this.chunksToSend.length === 0 &&
      this.chunksToStore.length === 0
    );
  }
}
