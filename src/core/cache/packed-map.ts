import { assert } from "../kernel/assert.ts";
import { ByteReader } from "../kernel/bytes.ts";
import { bucketOf, hashText } from "../kernel/hash-table.ts";
import { LogMemory, type RecordAddress, type Position } from "./log-memory.ts";
import { readUtf8, utf8Length, writeUtf8 } from "../kernel/utf8.ts";

/** The header words after LogMemory's own: next record in the chain, key hash, key length, tag. */
const NEXT = 1;
const HASH = 2;
const KEY = 3;
const TAG = 4;
const HEAD_BYTES = 20;
const MIN_BUCKETS = 8;

/**
 * A compact map from strings to bytes. An entry has 35 bytes of overhead, compared with 200 in a `Map`, and is
 * invisible to the garbage collector. It uses linear hashing (see {@link HashTable}), chained through the records of a
 * {@link LogMemory}.
 *
 * Record addresses (*places*) and views of values are valid until the next change.
 */
export class PackedMap {
  size = 0;
  /** Incremented on every change that invalidates record addresses. */
  changes = 0;
  private buckets = new Uint32Array(MIN_BUCKETS);
  private bucketCount = MIN_BUCKETS;
  private level = MIN_BUCKETS;
  private readonly memory = new LogMemory((from, to) => this.replace(this.wordAt(to, HASH), from, to));

  /** Total memory allocated. */
  get bytes(): number {
    return this.memory.allocatedBytes + this.buckets.byteLength;
  }

  /** @returns 0 if the key is absent */
  find(key: string): RecordAddress {
    const hash = hashText(key) >>> 0;
    let place = this.buckets[this.bucketOf(hash)] ?? 0;
    while (place !== 0) {
      const { words, bytes } = this.memory.segmentAt(place);
      const offset = this.memory.offsetAt(place);
      const word = offset >>> 2;
      if (words[word + HASH] === hash && isText(bytes, offset + HEAD_BYTES, words[word + KEY] ?? 0, key)) break;
      place = words[word + NEXT] ?? 0;
    }
    return place;
  }

  keyAt(place: RecordAddress): string {
    const { bytes } = this.memory.segmentAt(place);
    const start = this.memory.offsetAt(place) + HEAD_BYTES;
    const key = readUtf8(bytes, start, start + this.wordAt(place, KEY));
    assert(key !== undefined, "stored key is not UTF-8");
    return key;
  }

  /** The record's size in bytes, including header and key. */
  sizeAt(place: RecordAddress): number {
    return this.memory.sizeAt(place);
  }

  /** A reader over the record's value. */
  readerAt(place: RecordAddress): ByteReader {
    const offset = this.memory.offsetAt(place);
    const start = offset + HEAD_BYTES + this.wordAt(place, KEY);
    return new ByteReader(this.memory.segmentAt(place).bytes, start, offset + this.memory.sizeAt(place));
  }

  /** @param key must be well-formed Unicode and not yet in the map */
  add(key: string, value: Uint8Array, tag = 0): void {
    const keyBytes = utf8Length(key);
    const place = this.memory.allocate(HEAD_BYTES + keyBytes + value.length);
    const { words, bytes } = this.memory.segmentAt(place);
    const offset = this.memory.offsetAt(place);
    words[(offset >>> 2) + HASH] = hashText(key);
    words[(offset >>> 2) + KEY] = keyBytes;
    words[(offset >>> 2) + TAG] = tag;
    bytes.set(value, writeUtf8(bytes, offset + HEAD_BYTES, key));
    this.link(place);
    this.changes++;
    this.size++;
    if (this.size > this.bucketCount) this.split();
    this.memory.tidy();
  }

  remove(place: RecordAddress): void {
    this.replace(this.wordAt(place, HASH), place, this.wordAt(place, NEXT));
    this.memory.free(place);
    this.memory.tidy();
    this.changes++;
    this.size--;
    if (this.size * 4 < this.bucketCount && this.bucketCount > MIN_BUCKETS) this.merge();
  }

  /** The record's tag: a 32-bit number that can be updated in place. */
  tagAt(place: RecordAddress): number {
    return this.wordAt(place, TAG);
  }

  setTag(place: RecordAddress, tag: number): void {
    this.setWord(place, TAG, tag);
  }

  /** Sets the tag and makes the record the newest. */
  renew(place: RecordAddress, tag: number): void {
    this.setTag(place, tag);
    this.changes++;
    this.memory.move(place);
  }

  /** The oldest record, or 0 if the map is empty. */
  oldest(): RecordAddress {
    return this.memory.oldest();
  }

  /** See {@link LogMemory.following}. */
  following(position: Position, max: number): RecordAddress[] {
    return this.memory.following(position, max);
  }

  /** Iterates newest first. The map must not change during iteration. */
  newest(): Generator<RecordAddress> {
    return this.memory.newest();
  }

  private bucketOf(hash: number): number {
    return bucketOf(hash, this.level, this.bucketCount);
  }

  private link(place: RecordAddress): void {
    const bucket = this.bucketOf(this.wordAt(place, HASH));
    this.setWord(place, NEXT, this.buckets[bucket] ?? 0);
    this.buckets[bucket] = place;
  }

  /** In the bucket chain for `hash`, makes the link that points at `place` point at `by`. */
  private replace(hash: number, place: RecordAddress, by: RecordAddress): void {
    const bucket = this.bucketOf(hash);
    let other = this.buckets[bucket] ?? 0;
    if (other === place) {
      this.buckets[bucket] = by;
      return;
    }
    while (other !== 0) {
      const next = this.wordAt(other, NEXT);
      if (next === place) {
        this.setWord(other, NEXT, by);
        return;
      }
      other = next;
    }
    assert(false, "record is missing from its hash chain");
  }

  private split(): void {
    const bucket = this.bucketCount - this.level;
    if (this.bucketCount === this.buckets.length) {
      const grown = new Uint32Array(2 * this.bucketCount);
      grown.set(this.buckets);
      this.buckets = grown;
    }
    const chain = this.buckets[bucket] ?? 0;
    this.buckets[bucket] = 0;
    this.buckets[this.bucketCount++] = 0;
    this.relink(chain);
    if (this.bucketCount === 2 * this.level) this.level *= 2;
  }

  /** Shrinks the table by one bucket, undoing the last split of linear hashing. */
  private merge(): void {
    if (this.bucketCount === this.level) this.level /= 2;
    const chain = this.buckets[--this.bucketCount] ?? 0;
    this.buckets[this.bucketCount] = 0;
    if (this.bucketCount * 4 < this.buckets.length) this.buckets = this.buckets.slice(0, this.buckets.length / 2);
    this.relink(chain);
  }

  private relink(chain: RecordAddress): void {
    for (let place = chain; place !== 0;) {
      const next = this.wordAt(place, NEXT);
      this.link(place);
      place = next;
    }
  }

  private wordAt(place: RecordAddress, word: number): number {
    return this.memory.segmentAt(place).words[(this.memory.offsetAt(place) >>> 2) + word] ?? 0;
  }

  private setWord(place: RecordAddress, word: number, value: number): void {
    this.memory.segmentAt(place).words[(this.memory.offsetAt(place) >>> 2) + word] = value;
  }
}

function isText(bytes: Uint8Array, start: number, length: number, text: string): boolean {
  // If the lengths differ, the stored key can equal `text` only if it is not ASCII, and so has more bytes than `text`
  // has code units.
  if (length !== text.length) return length > text.length && readUtf8(bytes, start, start + length) === text;
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i);
    if (unit !== bytes[start + i] || unit >= 0x80) return false;
  }
  return true;
}
