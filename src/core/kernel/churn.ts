/** The table is replaced after this many deletions, if it is small enough to copy. */
const RENEW_EVERY = 512;
const MAX_COPIED = 2 * RENEW_EVERY;

/**
 * A `Map` for short-lived entries, such as the requests under way.
 *
 * When JavaScriptCore rehashes a `Map`, the old table keeps its values and points to the new one. Once one table is in
 * the old generation, young collections retain every later table, and so nearly every deleted value. This class cuts
 * that chain by moving to a new `Map` regularly.
 */
export class ChurnMap<Key, Value> {
  private table: Map<Key, Value>;
  private deletions = 0;
  /** The table is not replaced while an iterator is open, because the iterator would miss later changes. */
  private iterators = 0;

  constructor(entries?: Iterable<readonly [Key, Value]>) {
    this.table = new Map(entries);
  }

  get size(): number {
    return this.table.size;
  }

  get(key: Key): Value | undefined {
    return this.table.get(key);
  }

  has(key: Key): boolean {
    return this.table.has(key);
  }

  set(key: Key, value: Value): void {
    this.table.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.table.delete(key)) return false;
    if (++this.deletions >= RENEW_EVERY && this.table.size <= MAX_COPIED && this.iterators === 0) {
      this.table = new Map(this.table);
      this.deletions = 0;
    }
    return true;
  }

  clear(): void {
    this.table.clear();
  }

  keys(): Generator<Key> {
    return this.iterate((table) => table.keys());
  }

  values(): Generator<Value> {
    return this.iterate((table) => table.values());
  }

  entries(): Generator<[Key, Value]> {
    return this.iterate((table) => table);
  }

  private *iterate<Item>(itemsOf: (table: Map<Key, Value>) => Iterable<Item>): Generator<Item> {
    this.iterators++;
    try {
      for (const item of itemsOf(this.table)) yield item;
    } finally {
      this.iterators--;
    }
  }
}

/** A `Set` for short-lived elements: see {@link ChurnMap}. */
export class ChurnSet<Element> extends ChurnMap<Element, true> {
  add(element: Element): void {
    this.set(element, true);
  }

  [Symbol.iterator](): Generator<Element> {
    return this.keys();
  }
}
