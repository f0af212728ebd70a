/**
 * Numbers short-lived items, and reuses the numbers. A `Map` would shrink and grow again with every burst of requests.
 */
export class NumberedItems<Item> {
  /** The items by slot number. Slot 0 stays empty, so that 0 can mean "no slot". */
  readonly items: (Item | undefined)[] = [undefined];
  private readonly free: number[] = [];

  get size(): number {
    return this.items.length - this.free.length - 1;
  }

  add(item: Item): number {
    const slot = this.free.pop() ?? this.items.length;
    this.items[slot] = item;
    return slot;
  }

  /** @returns false if the item has already left the slot */
  delete(slot: number, item: Item): boolean {
    if (this.items[slot] !== item) return false;
    this.items[slot] = undefined;
    this.free.push(slot);
    return true;
  }
}
