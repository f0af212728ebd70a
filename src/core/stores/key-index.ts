/*
 * The keys of each store in the order of their UTF-8 bytes, like the leaves of a B-tree. A *block* is a row that holds a
 * run of keys, each with its length in front. The row's id is the block's *start*: no key of the block is below it, and
 * all keys of earlier blocks are. A store's first block starts at the empty string.
 *
 * Only the creation and the deletion of keys rewrite a block. A new key first waits among its block's *pending* keys,
 * because rewriting a block for each would write ten times the bytes of a small value. Memory and snapshots hold the starts
 * and the pending keys.
 */
import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { Steps } from "../kernel/steps.ts";
import { compareUtf8 } from "../kernel/utf8.ts";
import { readText } from "../machine/codec.ts";
import { list } from "../machine/fields.ts";
import type { Rows } from "../rows/rows.ts";
import { storeKey } from "./fields.ts";

/** A block with fewer keys is not split, so that long keys do not all become starts. */
const MIN_SPLIT_KEYS = 16;
/** A block is rewritten once its pending keys exceed this fraction of a full block. */
const PENDING_FRACTION = 1 / 8;
const NO_KEYS: readonly string[] = [];
const pendingKeys = list(storeKey);
const ONLY_FIRST: readonly string[] = [""];
const EMPTY = new Uint8Array(0);
const sought = new ByteWriter();
const rewritten = new ByteWriter();

/** The blocks of a store that has more than one. Both lists have an item for each block. */
interface Directory {
  readonly starts: string[];
  /** Each list is replaced instead of changed, so a snapshot can share it. */
  readonly pending: (readonly string[])[];
}

export class KeyIndex {
  private readonly directories = new Map<number, Directory>();

  constructor(
    private readonly blocks: Rows<Uint8Array, "all">,
    private readonly blockBytes: number,
  ) {}

  /** @param key must be new */
  add(scope: number, key: string): void {
    const directory = this.directories.get(scope);
    if (directory === undefined) return this.insert(scope, 0, [key]);
    const at = this.blockOf(scope, key);
    const keys = (directory.pending[at] as readonly string[]).concat(key);
    const isFull = keys.reduce((sum, { length }) => sum + length, 0) > this.blockBytes * PENDING_FRACTION;
    directory.pending[at] = isFull ? NO_KEYS : keys;
    if (isFull) this.insert(scope, at, keys);
  }

  /** @param key must exist */
  remove(scope: number, key: string): void {
    const directory = this.directories.get(scope);
    const at = this.blockOf(scope, key);
    if (directory?.pending[at]?.includes(key) === true) {
      directory.pending[at] = directory.pending[at].filter((each) => each !== key);
      return;
    }
    const block = this.load(scope, at);
    const offset = seek(block, key, 0);
    const restBytes = block.length - sought.length;
    // Merge a small block into the one before it. Otherwise deletions could leave a start in memory for every key.
    const previous = at > 0 && 4 * restBytes < this.blockBytes ? this.load(scope, at - 1) : undefined;
    const isMerged = previous !== undefined && (restBytes === 0 || previous.length + restBytes < this.blockBytes);
    rewritten.reset();
    if (isMerged) rewritten.raw(previous);
    rewritten.raw(block.subarray(0, offset));
    rewritten.raw(block.subarray(offset + sought.length));
    if (!isMerged) return this.save(scope, at, rewritten.written());
    const { starts, pending } = directory as Directory;
    const keys = pending.splice(at - 1, 2, NO_KEYS).flat();
    this.blocks.delete(scope, starts.splice(at, 1)[0] as string);
    if (starts.length === 1) this.directories.delete(scope);
    this.save(scope, at - 1, rewritten.written());
    if (keys.length > 0) this.insert(scope, at - 1, keys);
  }

  /** Forgets the directory of a deleted store. The caller deletes its blocks. */
  forget(scope: number): void {
    this.directories.delete(scope);
  }

  /**
   * The keys from `from` on, or those below it in descending order. The index must not change meanwhile.
   *
   * @param from undefined stands for the end
   */
  *keys(scope: number, from: string | undefined, isReverse: boolean): Generator<string> {
    const count = this.startsOf(scope).length;
    const first = from === undefined ? count - 1 : this.blockOf(scope, from);
    for (let at = first; at >= 0 && at < count; at += isReverse ? -1 : 1) {
      const pending = this.directories.get(scope)?.pending[at] ?? NO_KEYS;
      let keys = keysOf(this.load(scope, at));
      if (pending.length > 0) keys = keys.concat(pending).sort(compareUtf8);
      if (at === first && from !== undefined) keys = keys.filter((key) => compareUtf8(key, from) < 0 === isReverse);
      yield* isReverse ? keys.reverse() : keys;
    }
  }

  freeze(): Frozen {
    const all = Array.from(this.directories, ([scope, each]) => ({
      scope,
      starts: [...each.starts],
      pending: [...each.pending],
    }));
    all.sort((a, b) => a.scope - b.scope);
    return function* (out) {
      out.bytes.varint(all.length);
      for (const { scope, starts, pending } of all) {
        if (out.isFull) yield out.take();
        out.bytes.varint(scope);
        out.bytes.varint(starts.length);
        for (const [at, start] of starts.entries()) {
          if (out.isFull) yield out.take();
          out.bytes.string(start);
          pendingKeys.write(out.bytes, pending[at] as readonly string[]);
        }
      }
    };
  }

  *read(input: BlockReader): Steps {
    if (input.isEmpty) yield;
    let lastScope = 0;
    for (let scopes = input.bytes.varint(); scopes > 0; scopes--) {
      if (input.isEmpty) yield;
      const scope = input.bytes.varint();
      demand(scope > lastScope, "the stores' indexes are out of order");
      const { starts, pending }: Directory = { starts: [], pending: [] };
      for (let left = input.bytes.varint(); left > 0; left--) {
        if (input.isEmpty) yield;
        const start = readText(input.bytes, 0, limits.maxStoreKeyBytes);
        const last = starts.at(-1);
        demand(last === undefined ? start === "" : compareUtf8(last, start) < 0, "a store's blocks are out of order");
        starts.push(start);
        pending.push(pendingKeys.read(input.bytes));
      }
      demand(starts.length > 1, "a store's index is empty");
      this.directories.set((lastScope = scope), { starts, pending });
    }
  }

  /** Writes new keys into a block that has no pending ones, and splits it if it has become too large. */
  private insert(scope: number, at: number, added: string[]): void {
    const block = this.load(scope, at);
    let copied = 0;
    rewritten.reset();
    for (const key of added.sort(compareUtf8)) {
      const offset = seek(block, key, copied);
      if (offset > copied) rewritten.raw(block.subarray(copied, offset));
      rewritten.append(sought);
      copied = offset;
    }
    rewritten.raw(block.subarray(copied));
    const keys = rewritten.length > this.blockBytes ? keysOf(rewritten.written()) : [];
    if (keys.length < MIN_SPLIT_KEYS) return this.save(scope, at, rewritten.written());
    const half = keys.length >> 1;
    const directory = this.directories.get(scope) ?? { starts: [""], pending: [NO_KEYS] };
    this.directories.set(scope, directory);
    directory.starts.splice(at + 1, 0, startBetween(keys[half - 1] as string, keys[half] as string));
    directory.pending.splice(at + 1, 0, NO_KEYS);
    this.save(scope, at, blockWith(keys.slice(0, half)));
    this.save(scope, at + 1, blockWith(keys.slice(half)));
  }

  private startsOf(scope: number): readonly string[] {
    return this.directories.get(scope)?.starts ?? ONLY_FIRST;
  }

  /** The number of the block to which the key belongs. */
  private blockOf(scope: number, key: string): number {
    const starts = this.startsOf(scope);
    let low = 0;
    for (let high = starts.length - 1; low < high;) {
      const middle = (low + high + 1) >> 1;
      if (compareUtf8(starts[middle] as string, key) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  private load(scope: number, at: number): Uint8Array {
    return this.blocks.get(scope, this.startsOf(scope)[at] as string)?.head ?? EMPTY;
  }

  /** Only a store's first block can be empty. It then has no row. */
  private save(scope: number, at: number, block: Uint8Array): void {
    const id = this.startsOf(scope)[at] as string;
    if (block.length === 0) this.blocks.delete(scope, id);
    else this.blocks.set(scope, id, "all", 0, block);
  }
}

/** The offset of the first key from `from` on that is not below `key`. It leaves the encoded `key` in `sought`. */
function seek(block: Uint8Array, key: string, from: number): number {
  sought.reset();
  sought.string(key);
  const { buffer } = sought;
  // A length is a varint of one or two bytes.
  const keyStart = (buffer[0] as number) < 0x80 ? 1 : 2;
  const keyLength = sought.length - keyStart;
  let offset = from;
  while (offset < block.length) {
    let start = offset + 1;
    let length = block[offset] as number;
    if (length >= 0x80) length = length - 0x80 + ((block[start++] as number) << 7);
    const common = Math.min(length, keyLength);
    let at = 0;
    while (at < common && block[start + at] === buffer[keyStart + at]) at++;
    const isBelow =
      at < common ? (block[start + at] as number) < (buffer[keyStart + at] as number) : length < keyLength;
    if (!isBelow) break;
    offset = start + length;
  }
  return offset;
}

function keysOf(block: Uint8Array): string[] {
  const keys: string[] = [];
  for (const reader = new ByteReader(block); reader.remaining > 0;) keys.push(reader.string());
  return keys;
}

function blockWith(keys: readonly string[]): Uint8Array {
  rewritten.reset();
  for (const key of keys) rewritten.string(key);
  return rewritten.written();
}

/** The shortest prefix of `upper` that is above `lower`. */
function startBetween(lower: string, upper: string): string {
  let length = 1;
  while (length <= lower.length && lower[length - 1] === upper[length - 1]) length++;
  const start = upper.slice(0, length);
  return start.isWellFormed() ? start : upper.slice(0, length + 1);
}
