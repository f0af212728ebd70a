import { ByteWriter } from "../kernel/bytes.ts";
import type { RecordAddress, Position } from "./log-memory.ts";
import { PackedMap } from "./packed-map.ts";

/** Converts idle items to bytes and back. */
export interface Packing<Item> {
  /** Whether the item can be packed now. */
  isIdle(item: Item): boolean;
  /**
   * Whether the item will stay busy for long. Such an item is not considered for packing again until
   * {@link PackedEntries.get} returns it.
   */
  isPinned?(item: Item): boolean;
  /**
   * Writes the item as bytes. The object must not be used afterwards.
   *
   * @returns the record's tag: see {@link PackedMap.tagAt}
   */
  pack(item: Item, writer: ByteWriter): number;
  unpack(key: string, at: PackedRef): Item;
}

/** The location of a packed item, valid until the map next changes. */
export interface PackedRef {
  readonly map: PackedMap;
  readonly place: RecordAddress;
}

/** Tag bit: the item was used since it was packed. The other bits belong to the {@link Packing}. */
export const USED = 1;
/** Approximate number of recently used items kept as objects. */
const MAX_UNPACKED = 2_048;
/** How many items each step packs into bytes. A step almost always unpacks fewer, so packing keeps up. */
const PACKED_PER_STEP = 4;
/**
 * The most bytes of items that get a second chance in one search for an eviction victim. Each chance copies its item.
 */
const MAX_RENEWED_BYTES = 256 * 1024;

/**
 * A map that holds active items as objects and idle items, nearly all of them, as bytes. A million objects would take
 * several times the memory, and the garbage collector would scan them repeatedly.
 */
export class PackedEntries<Item extends { readonly key: string }> {
  /** Recently used items. */
  private young = new Map<string, Item>();
  /** Items that will be packed next, unless they are used first. */
  private old = new Map<string, Item>();
  private readonly pinned = new Map<string, Item>();
  private packCursor: Iterator<Item> = this.old.values();
  /** The items that are stored as bytes. Allocated on first use. */
  private packed: PackedMap | undefined;
  private readonly writer = new ByteWriter();

  constructor(
    private readonly packing: Packing<Item>,
    private readonly maxUnpacked = MAX_UNPACKED,
  ) {}

  /** Returns the item, unpacking it if necessary. */
  get(key: string): Item | undefined {
    const item = this.young.get(key);
    if (item !== undefined) return item;
    const known = this.old.get(key) ?? this.pinned.get(key) ?? this.unpack(this.packed?.find(key) ?? 0);
    if (known === undefined) return undefined;
    if (!this.old.delete(key)) this.pinned.delete(key);
    this.young.set(key, known);
    return known;
  }

  findUnpacked(key: string): Item | undefined {
    return this.young.get(key) ?? this.old.get(key) ?? this.pinned.get(key);
  }

  findPacked(key: string): PackedRef | undefined {
    const map = this.packed;
    const place = map?.find(key) ?? 0;
    return map === undefined || place === 0 ? undefined : { map, place };
  }

  /** Adds an item whose key is not in the map yet. */
  add(item: Item): void {
    this.young.set(item.key, item);
  }

  /** Deletes an unpacked item. Does nothing if the key now maps to another object. */
  delete(item: Item): void {
    const { key } = item;
    if (this.young.get(key) === item) this.young.delete(key);
    else if (this.old.get(key) === item) this.old.delete(key);
  }

  clear(): void {
    this.young.clear();
    this.old.clear();
    this.pinned.clear();
    this.packed = undefined;
  }

  /** Packs a few items that were not used recently. Callers must not hold an item across this call. */
  packIdle(): void {
    if (this.old.size === 0) {
      if (this.young.size <= this.maxUnpacked / 2) return;
      this.old = this.young;
      this.young = new Map();
      this.packCursor = this.old.values();
    }
    for (let left = PACKED_PER_STEP; left > 0; left--) {
      const next = this.packCursor.next();
      if (next.done === true) return;
      const item = next.value;
      this.old.delete(item.key);
      if (this.packing.isIdle(item)) this.pack(item);
      else (this.packing.isPinned?.(item) === true ? this.pinned : this.young).set(item.key, item);
    }
  }

  /**
   * Unpacks the oldest packed item. Items used since they were packed get a second chance.
   *
   * @param wasUsed reports uses of an item that its `USED` bit does not record
   * @param maxChances maximum number of second chances
   * @returns undefined if no item is packed
   */
  unpackOldest(wasUsed: (key: string) => boolean, maxChances: number): Item | undefined {
    const { packed } = this;
    if (packed === undefined || packed.size === 0) return undefined;
    let renewedBytes = 0;
    for (let chances = maxChances; chances > 0 && renewedBytes < MAX_RENEWED_BYTES; chances--) {
      const place = packed.oldest();
      const used = packed.tagAt(place) & USED;
      if (used === 0 && !wasUsed(packed.keyAt(place))) break;
      renewedBytes += packed.sizeAt(place);
      packed.renew(place, packed.tagAt(place) - used);
    }
    const item = this.unpack(packed.oldest());
    if (item !== undefined) this.young.set(item.key, item);
    return item;
  }

  /** Pages through the packed items: see {@link LogMemory.following}. */
  following(position: Position, max: number): PackedRef[] {
    const map = this.packed;
    return map === undefined ? [] : map.following(position, max).map((place) => ({ map, place }));
  }

  /** Yields packed items, newest first. The map must not change during iteration. */
  *newestPacked(): Generator<PackedRef> {
    const map = this.packed;
    if (map !== undefined) for (const place of map.newest()) yield { map, place };
  }

  *allUnpacked(): Generator<Item> {
    yield* this.young.values();
    yield* this.old.values();
    yield* this.pinned.values();
  }

  private pack(item: Item): void {
    this.packed ??= new PackedMap();
    this.writer.reset();
    const tag = this.packing.pack(item, this.writer);
    this.packed.add(item.key, this.writer.written(), tag);
  }

  private unpack(place: RecordAddress): Item | undefined {
    const { packed } = this;
    if (packed === undefined || place === 0) return undefined;
    const item = this.packing.unpack(packed.keyAt(place), { map: packed, place });
    packed.remove(place);
    return item;
  }
}
