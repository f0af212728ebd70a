/*
 * The latest changes of a shard's stores, for listeners (rule S5). Each replica records them in memory while it applies
 * the log, so a listener costs no log entry and no disk space, and can continue on any node. The feed is not replicated
 * state: no command reads it, and a replica that loads a snapshot starts with an empty one.
 *
 * The changes are encoded into *chunks*, and the oldest chunk is dropped when there are too many. A store's *floor* is
 * the position up to which its changes may be missing.
 */
import { ByteReader, ByteWriter } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { type Change, NEVER } from "./fields.ts";
import { remainingMs } from "./keys.ts";

/** The feed's size limit is divided into this many chunks. */
const CHUNKS = 32;
/** About the memory that a transaction takes besides its encoded changes, and that a store takes in a chunk. */
const TRANSACTION_BYTES = 24;
const STORE_BYTES = 300;
/** Beyond this many stores with a floor of their own, all get a common one. */
const MAX_FLOORS = 10_000;

/** One store's transactions in a chunk, oldest first, with the offsets of their changes. */
interface Run {
  readonly versions: number[];
  readonly starts: number[];
  readonly ends: number[];
}

interface Chunk {
  readonly firstVersion: number;
  /** Only appended to, so that the values which a read has returned stay valid. */
  readonly bytes: ByteWriter;
  readonly runs: Map<string, Run>;
  overheadBytes: number;
}

export class ChangeFeed {
  /** The floor of the stores that `floors` does not list. */
  private commonFloor = 0;
  private readonly floors = new Map<string, number>();
  private readonly chunks: Chunk[] = [];
  /** The size of all chunks but the last. */
  private closedBytes = 0;
  private run: Run | undefined;

  constructor(private readonly maxBytes: number) {}

  /** Begins a transaction, whose changes follow through {@link add}. */
  begin(store: string, version: number): void {
    const chunk = this.openChunk(version);
    let run = chunk.runs.get(store);
    if (run === undefined) {
      chunk.runs.set(store, (run = { versions: [], starts: [], ends: [] }));
      chunk.overheadBytes += STORE_BYTES + store.length;
    }
    chunk.overheadBytes += TRANSACTION_BYTES;
    run.versions.push(version);
    run.starts.push(chunk.bytes.length);
    run.ends.push(chunk.bytes.length);
    this.run = run;
  }

  /** @param value empty if the key was deleted */
  add(key: string, value: Uint8Array, deadlineMs: number = NEVER): void {
    const { bytes } = this.chunks.at(-1) as Chunk;
    const { ends } = this.run as Run;
    bytes.string(key);
    bytes.blob(value);
    bytes.varint(deadlineMs === NEVER ? 0 : Math.ceil(deadlineMs));
    ends[ends.length - 1] = bytes.length;
  }

  /** Declares that the store's changes up to `position` may be missing. */
  skipTo(store: string, position: number): void {
    this.floors.set(store, Math.max(position, this.floorOf(store)));
    if (this.floors.size > MAX_FLOORS) this.skipAllTo(Math.max(...this.floors.values()));
  }

  /** @param position must not be below any store's floor */
  skipAllTo(position: number): void {
    this.commonFloor = position;
    this.floors.clear();
  }

  floorOf(store: string): number {
    return this.floors.get(store) ?? this.commonFloor;
  }

  /** The position of the store's latest change, or its floor if that is higher. */
  lastOf(store: string): number {
    const run = this.chunks.findLast(({ runs }) => runs.has(store))?.runs.get(store);
    return Math.max(run?.versions.at(-1) ?? 0, this.floorOf(store));
  }

  /**
   * The changes of whole transactions after a position, up to one step's work (rule D10).
   *
   * @param nowMs the lease time from which the keys' remaining lifetimes count
   * @returns `stoppedAt` only if there are more transactions than were read
   */
  read(
    store: string,
    prefix: string,
    after: number,
    nowMs: number = 0,
  ): { changes: Change[]; stoppedAt: number | undefined } {
    const changes: Change[] = [];
    let foundBytes = 0;
    let examined = 0;
    let last = after;
    // Most listeners are up to date, and need only the last chunk.
    const first = this.chunks.findLastIndex(({ firstVersion }) => firstVersion <= after);
    for (const { bytes, runs } of this.chunks.slice(Math.max(0, first))) {
      const run = runs.get(store);
      if (run === undefined) continue;
      for (let at = firstAbove(run.versions, after); at < run.versions.length; at++) {
        const isFull = changes.length >= limits.maxStoreReadKeys || foundBytes >= limits.maxAnswerBytes;
        if (isFull || examined >= 10 * limits.maxStoreReadKeys) return { changes, stoppedAt: last };
        last = run.versions[at] as number;
        for (const reader = new ByteReader(bytes.buffer, run.starts[at], run.ends[at]); reader.remaining > 0;) {
          const key = reader.string();
          const value = reader.blob();
          const deadlineMs = reader.varint() || NEVER;
          examined += 1;
          if (!key.startsWith(prefix)) continue;
          changes.push({ key, value, version: last, expiresInMs: remainingMs(deadlineMs, nowMs) });
          foundBytes += key.length + value.length;
        }
      }
    }
    return { changes, stoppedAt: undefined };
  }

  private openChunk(version: number): Chunk {
    const { chunks } = this;
    const last = chunks.at(-1);
    const chunkBytes = this.maxBytes / CHUNKS;
    if (last !== undefined && last.bytes.length + last.overheadBytes < chunkBytes) return last;
    if (last !== undefined) this.closedBytes += sizeOf(last);
    while (this.closedBytes > this.maxBytes) {
      const oldest = chunks.shift() as Chunk;
      this.closedBytes -= sizeOf(oldest);
      for (const [store, { versions }] of oldest.runs) this.skipTo(store, versions.at(-1) as number);
    }
    // The first chunk grows from a small size, so that a few flags cost little. Later ones leave room for the
    // transaction that fills them.
    const bytes = new ByteWriter(last === undefined ? undefined : Math.ceil(chunkBytes * 1.05));
    const chunk = { firstVersion: version, bytes, runs: new Map<string, Run>(), overheadBytes: 0 };
    chunks.push(chunk);
    return chunk;
  }
}

function sizeOf({ bytes, overheadBytes }: Chunk): number {
  return bytes.buffer.length + overheadBytes;
}

function firstAbove(versions: readonly number[], position: number): number {
  let low = 0;
  for (let high = versions.length; low < high;) {
    const middle = (low + high) >> 1;
    if ((versions[middle] as number) <= position) low = middle + 1;
    else high = middle;
  }
  return low;
}
