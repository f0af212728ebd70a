/** An element of a {@link HashTable}. It can be in at most one table. */
export interface Hashed<Element, Key extends string | number = string> {
  readonly key: Key;
  /** `hashText(key)`, or `hashNumber(key)`. */
  readonly hash: number;
  /** The next element in the same bucket. Written only by the table. */
  chained: Element | undefined;
}

const MIN_BUCKETS = 8;

/**
 * An intrusive hash table using linear hashing (Litwin, VLDB 1980).
 *
 * It has two advantages over `Map`. Deletion leaves no tombstones: a `Map` keeps them until it rehashes, so repeatedly
 * adding and deleting one key among 100,000 costs 50 µs instead of 0.5 µs. It also resizes one bucket at a time, so it
 * never pauses to move a million entries (rule D10).
 */
export class HashTable<Element extends Hashed<Element, Key>, Key extends string | number = string> {
  private readonly buckets: (Element | undefined)[] = [];
  /** The number of buckets when the current round of linear hashing's splits began: a power of two. */
  private level = MIN_BUCKETS;
  size = 0;

  constructor() {
    for (let i = 0; i < MIN_BUCKETS; i++) this.buckets.push(undefined);
  }

  get(key: Key, hash = typeof key === "number" ? hashNumber(key) : hashText(key)): Element | undefined {
    let element = this.buckets[this.slot(hash)];
    while (element !== undefined && (element.hash !== hash || element.key !== key)) element = element.chained;
    return element;
  }

  /** The key must not be in the table yet. */
  add(element: Element): void {
    this.link(element);
    this.size += 1;
    if (this.size > this.buckets.length) this.split();
  }

  /** The element must be in this table. */
  remove(element: Element): void {
    const slot = this.slot(element.hash);
    let other = this.buckets[slot];
    if (other === element) this.buckets[slot] = element.chained;
    else {
      while (other !== undefined && other.chained !== element) other = other.chained;
      if (other !== undefined) other.chained = element.chained;
    }
    element.chained = undefined;
    this.size -= 1;
    if (this.size * 4 < this.buckets.length && this.buckets.length > MIN_BUCKETS) this.merge();
  }

  /** Iterates in unspecified order. The table must not change during iteration. */
  *values(): Generator<Element> {
    for (const first of this.buckets) {
      for (let element = first; element !== undefined; element = element.chained) yield element;
    }
  }

  /**
   * Iterates in an order that depends only on the elements: by bit-reversed hash, then by key. A bucket is adjacent to
   * its split sibling in that order, so only chains need sorting. The table must not change during iteration.
   */
  *ordered(): Generator<Element> {
    const unused = Math.clz32(this.level) + 1;
    for (let i = 0; i < this.level; i++) {
      const slot = reverseBits(i) >>> unused;
      yield* this.chain(slot);
      if (slot + this.level < this.buckets.length) yield* this.chain(slot + this.level);
    }
  }

  private chain(slot: number): Element[] {
    const chain: Element[] = [];
    for (let element = this.buckets[slot]; element !== undefined; element = element.chained) chain.push(element);
    return chain.length > 1 ? chain.sort(byReversedHash) : chain;
  }

  private slot(hash: number): number {
    return bucketOf(hash, this.level, this.buckets.length);
  }

  private link(element: Element): void {
    const slot = this.slot(element.hash);
    element.chained = this.buckets[slot];
    this.buckets[slot] = element;
  }

  private split(): void {
    const slot = this.buckets.length - this.level;
    const chain = this.buckets[slot];
    this.buckets[slot] = undefined;
    this.buckets.push(undefined);
    this.relink(chain);
    if (this.buckets.length === 2 * this.level) this.level *= 2;
  }

  /** Undoes the last split. */
  private merge(): void {
    if (this.buckets.length === this.level) this.level /= 2;
    this.relink(this.buckets.pop());
  }

  private relink(chain: Element | undefined): void {
    for (let element = chain; element !== undefined;) {
      const next: Element | undefined = element.chained;
      this.link(element);
      element = next;
    }
  }
}

/**
 * The bucket for a hash. Buckets already split in this round use one more bit of the hash.
 *
 * @param level buckets at the start of the round: a power of two
 */
export function bucketOf(hash: number, level: number, buckets: number): number {
  const bucket = hash & (level - 1);
  return bucket < buckets - level ? hash & (2 * level - 1) : bucket;
}

function byReversedHash(a: { hash: number; key: string | number }, b: { hash: number; key: string | number }): number {
  if (a.hash !== b.hash) return reverseBits(a.hash) - reverseBits(b.hash);
  return a.key < b.key ? -1 : 1;
}

/** Reverses 32 bits. The result is unsigned. */
function reverseBits(word: number): number {
  let bits = word;
  bits = ((bits >>> 1) & 0x55555555) | ((bits & 0x55555555) << 1);
  bits = ((bits >>> 2) & 0x33333333) | ((bits & 0x33333333) << 2);
  bits = ((bits >>> 4) & 0x0f0f0f0f) | ((bits & 0x0f0f0f0f) << 4);
  bits = ((bits >>> 8) & 0x00ff00ff) | ((bits & 0x00ff00ff) << 8);
  return ((bits >>> 16) | (bits << 16)) >>> 0;
}

/** 32-bit FNV-1a with a final mix, because the table uses the low bits. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return hash ^ (hash >>> 13);
}

/** A 32-bit hash of an integer in 0…2⁵³−1. */
export function hashNumber(value: number): number {
  const hash = Math.imul((value | 0) ^ Math.floor(value / 0x1_0000_0000), 0x85ebca6b);
  return hash ^ (hash >>> 13);
}
