/** A block that grows beyond this is split into two. */
const MAX_BLOCK = 512;

/**
 * Names in code-unit order, for paging. They are kept in blocks, so an insert or removal costs a search and a move
 * within one block. Sorting a million names on demand would block the loop for seconds (rule D10).
 */
export class OrderedNames {
  /** Invariant: no block is empty, and their concatenation is sorted. */
  private readonly blocks: string[][] = [];

  /** The name must not be present. */
  add(name: string): void {
    const at = Math.max(0, this.blockAfter(name) - 1);
    const block = this.blocks[at];
    if (block === undefined) {
      this.blocks.push([name]);
      return;
    }
    block.splice(firstNotBefore(block, name), 0, name);
    if (block.length > MAX_BLOCK) this.blocks.splice(at + 1, 0, block.splice(MAX_BLOCK >> 1));
  }

  /** The name must sort after all existing names. */
  append(name: string): void {
    const last = this.blocks.at(-1);
    // Fill blocks only halfway, to leave room for inserts.
    if (last === undefined || last.length >= MAX_BLOCK >> 1) this.blocks.push([name]);
    else last.push(name);
  }

  remove(name: string): void {
    const at = this.blockAfter(name) - 1;
    const block = this.blocks[at];
    if (block === undefined) return;
    const index = firstNotBefore(block, name);
    if (block[index] !== name) return;
    block.splice(index, 1);
    if (block.length === 0) this.blocks.splice(at, 1);
  }

  /** Yields the names that have the prefix and sort after `after`, in order. */
  *from(prefix: string, after: string): Generator<string> {
    const start = prefix > after ? prefix : after;
    for (let at = Math.max(0, this.blockAfter(start) - 1); at < this.blocks.length; at++) {
      const block = this.blocks[at] ?? [];
      for (let index = firstNotBefore(block, start); index < block.length; index++) {
        const name = block[index] ?? "";
        if (!name.startsWith(prefix)) return;
        if (name !== after) yield name;
      }
    }
  }

  /** All names in order. Do not add or remove names while iterating. */
  inBlocks(): readonly (readonly string[])[] {
    return this.blocks;
  }

  /** The index of the first block that starts after the name. */
  private blockAfter(name: string): number {
    let low = 0;
    let high = this.blocks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.blocks[middle]?.[0] ?? "") <= name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function firstNotBefore(sorted: readonly string[], name: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] ?? "") < name) low = middle + 1;
    else high = middle;
  }
  return low;
}
