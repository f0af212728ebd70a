/*
 * The keys of each store in the order of their UTF-8 bytes, like the leaves of a B-tree. A *block* is a row that holds a
 * run of keys, each with its length in front. The row's id is the block's *start*: no key of the block is below it, and
 * all keys of earlier blocks are. A store's first block starts at the empty string.
 *
 * Memory and snapshots hold only the starts. Only the creation and the deletion of a key rewrite a block.
 */
import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { Steps } from "../kernel/steps.ts";
import { compareUtf8 } from "../kernel/utf8.ts";
import { readText } from "../machine/codec.ts";
import type { Rows } from "../rows/rows.ts";

/** A block with fewer keys is not split, so that long keys do not all become starts. */
const MIN_SPLIT_KEYS = 16;
const ONLY_FIRST: readonly string[] = [""];
const EMPTY = new Uint8Array(0);
const sought = new ByteWriter();
const rewritten = new ByteWriter();

export class KeyIndex {
  /** The starts of each scope that has more than one block. */
  private readonly starts = new Map<number, string[]>();

  constructor(
    private readonly blocks: Rows<Uint8Array, "all">,
    private readonly blockBytes: number,
  ) {}

  /** @param key must be new */
  add(scope: number, key: string): void {
    const at = this.blockOf(scope, key);
    const block = this.load(scope, at);
    const offset = seek(block, key);
    rewritten.reset();
    rewritten.raw(block.subarray(0, offset));
    rewritten.append(sought);
    rewritten.raw(block.subarray(offset));
    const keys = rewritten.length > this.blockBytes ? keysOf(rewritten.written()) : [];
    if (keys.length < MIN_SPLIT_KEYS) return this.save(scope, at, rewritten.written());
    const half = keys.length >> 1;
    const starts = this.starts.get(scope) ?? [""];
    this.starts.set(scope, starts);
    starts.splice(at + 1, 0, startBetween(keys[half - 1] as string, keys[half] as string));
    this.save(scope, at, blockWith(keys.slice(0, half)));
    this.save(scope, at + 1, blockWith(keys.slice(half)));
  }

  /** @param key must exist */
  remove(scope: number, key: string): void {
    const at = this.blockOf(scope, key);
    const block = this.load(scope, at);
    const offset = seek(block, key);
    const restBytes = block.length - sought.length;
    // Merge a small block into the one before it. Otherwise deletions could leave a start in memory for every key.
    const previous = at > 0 && 4 * restBytes < this.blockBytes ? this.load(scope, at - 1) : undefined;
    const isMerged = previous !== undefined && (restBytes === 0 || previous.length + restBytes < this.blockBytes);
    rewritten.reset();
    if (isMerged) rewritten.raw(previous);
    rewritten.raw(block.subarray(0, offset));
    rewritten.raw(block.subarray(offset + sought.length));
    if (!isMerged) return this.save(scope, at, rewritten.written());
    const starts = this.starts.get(scope) as string[];
    this.blocks.delete(scope, starts.splice(at, 1)[0] as string);
    if (starts.length === 1) this.starts.delete(scope);
    this.save(scope, at - 1, rewritten.written());
  }

  /** Forgets the starts of a deleted store. The caller deletes its blocks. */
  forget(scope: number): void {
    this.starts.delete(scope);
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
      let block = this.load(scope, at);
      if (at === first) {
        const offset = from === undefined ? block.length : seek(block, from);
        block = isReverse ? block.subarray(0, offset) : block.subarray(offset);
      }
      yield* isReverse ? keysOf(block).reverse() : keysOf(block);
    }
  }

  freeze(): Frozen {
    const all = Array.from(this.starts, ([scope, starts]) => ({ scope, starts: starts.slice(1) }));
    all.sort((a, b) => a.scope - b.scope);
    return function* (out) {
      out.bytes.varint(all.length);
      for (const { scope, starts } of all) {
        if (out.isFull) yield out.take();
        out.bytes.varint(scope);
        out.bytes.varint(starts.length);
        for (const start of starts) {
          if (out.isFull) yield out.take();
          out.bytes.string(start);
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
      const starts = [""];
      for (let left = input.bytes.varint(); left > 0; left--) {
        if (input.isEmpty) yield;
        const start = readText(input.bytes, 1, limits.maxStoreKeyBytes);
        demand(compareUtf8(starts.at(-1) as string, start) < 0, "the blocks of a store's keys are out of order");
        starts.push(start);
      }
      demand(starts.length > 1, "a store's index is empty");
      this.starts.set((lastScope = scope), starts);
    }
  }

  private startsOf(scope: number): readonly string[] {
    return this.starts.get(scope) ?? ONLY_FIRST;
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

/** The offset of the block's first key that is not below `key`. It leaves the encoded `key` in `sought`. */
function seek(block: Uint8Array, key: string): number {
  sought.reset();
  sought.string(key);
  const { buffer } = sought;
  // A length is a varint of one or two bytes.
  const keyStart = (buffer[0] as number) < 0x80 ? 1 : 2;
  const keyLength = sought.length - keyStart;
  let offset = 0;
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
