import { assert } from "../kernel/assert.ts";
import { HashTable, hashText } from "../kernel/hash-table.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import { Lock } from "./records.ts";
import { changes, type Transitions } from "./transitions.ts";

/** Locks that are held or waited for, by name. */
export class LockTable {
  private readonly byName = new HashTable<Lock>();
  private readonly names = new OrderedNames();
  /** The locks with waiters, from which the wait-for graph is built. */
  readonly contested = new LinkedList<Lock>();

  constructor(private readonly transitions: Transitions) {}

  get size(): number {
    return this.byName.size;
  }

  find(name: string): Lock | undefined {
    return this.byName.get(name);
  }

  add(name: string): Lock {
    const hash = hashText(name);
    assert(this.byName.get(name, hash) === undefined, "the lock is already in the table");
    const lock = new Lock(name, hash);
    this.byName.add(lock);
    this.transitions.note(changes.lockAdded, hash);
    this.names.add(name);
    return lock;
  }

  /** Like {@link add}, for restoring. The name must sort after all existing names. */
  append(name: string): Lock {
    const lock = new Lock(name, hashText(name));
    this.byName.add(lock);
    this.names.append(name);
    return lock;
  }

  /** A free lock without waiters costs no memory. */
  dropIfIdle(lock: Lock): void {
    if (lock.holders.size > 0 || lock.queue.size > 0) return;
    this.transitions.note(changes.lockDropped, lock.hash);
    this.byName.remove(lock);
    this.names.remove(lock.name);
  }

  /** By name in code-unit order, after `after`. */
  page({ prefix, after, limit }: { readonly prefix: string; readonly after: string; readonly limit: number }): Lock[] {
    const page: Lock[] = [];
    if (limit < 1) return page;
    for (const name of this.names.from(prefix, after)) {
      const lock = this.byName.get(name);
      if (lock !== undefined) page.push(lock);
      if (page.length >= limit) break;
    }
    return page;
  }

  /** By name in code-unit order. */
  *inOrder(): Generator<Lock> {
    for (const block of this.names.inBlocks()) {
      for (const name of block) {
        const lock = this.byName.get(name);
        if (lock !== undefined) yield lock;
      }
    }
  }

  /** In unspecified order, which may differ between replicas. */
  values(): Iterable<Lock> {
    return this.byName.values();
  }
}

/** A block that grows beyond this is split into two. */
const MAX_BLOCK = 512;

/**
 * Names in code-unit order, for paging. They are kept in blocks, so an insert or removal costs a search and a move
 * within one block. Sorting a million names on demand would block the loop for seconds (rule D10).
 */
class OrderedNames {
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
