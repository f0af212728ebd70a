import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { readUpTo } from "../machine/codec.ts";
import type { Field } from "../machine/fields.ts";
import { Events } from "./events.ts";
import type { StoreDependencies } from "./dependencies.ts";
import { Rows } from "./rows.ts";

export type { StoreDependencies };

/** Above any realistic serial, and low enough that a scope combined with a list's index is still a safe integer. */
const MAX_SERIAL = 2 ** 48;

type Part = Pick<Rows<unknown>, "size" | "bytes" | "pageCount" | "freeze" | "read">;

/**
 * The state of one tenant of a shard: a counter and some tables. The store pages their rows, notes their changes in the state
 * hash and writes their snapshot. The order in which the tables are declared is part of the snapshot's format.
 */
export class RowStore {
  private serial = 0;
  private readonly parts: Part[] = [];
  /** For each table, the lowest feature level at which snapshots include it. */
  private readonly levels = new Map<Part, number>();

  constructor(private readonly deps: StoreDependencies) {}

  get rows(): number {
    return this.parts.reduce((sum, { size }) => sum + size, 0);
  }

  get bytes(): number {
    return this.parts.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get pageCount(): number {
    return this.parts.reduce((sum, { pageCount }) => sum + pageCount, 0);
  }

  get lastSerial(): number {
    return this.serial;
  }

  /**
   * Returns an unused number for a queue, job or other owner of rows to use as its `scope`. Scope 0 exists from the
   * start.
   */
  nextSerial(): number {
    return ++this.serial;
  }

  /**
   * @param lists may only grow at the end, because snapshots store their indexes
   * @param since the feature level below which the table stays empty
   */
  table<Head, const List extends string>(head: Field<Head>, lists: readonly List[], since = 0): Rows<Head, List> {
    const rows = new Rows(this.deps, head, lists);
    this.parts.push(rows);
    this.levels.set(rows, since);
    return rows;
  }

  events<Event>(event: Field<Event>): Events<Event> {
    const events = new Events(this.deps, event);
    this.parts.push(events);
    return events;
  }

  /** Captures all tables for a snapshot. The caller must keep their pages until the result has been written. */
  freeze(): Frozen<SnapshotPiece> {
    const { serial } = this;
    const parts = this.storedParts().map((part) => part.freeze());
    return function* (out) {
      out.bytes.varint(serial);
      for (const writePart of parts) yield* writePart(out);
    };
  }

  /** Loads a snapshot into this store, which must be empty and declare the same tables as the snapshot's writer. */
  *read(input: BlockReader): Steps {
    if (input.isEmpty) yield;
    this.serial = readUpTo(input.bytes, MAX_SERIAL);
    const pageIds = new Set<number>();
    for (const part of this.storedParts()) yield* part.read(input, this.serial, pageIds);
  }

  private storedParts(): Part[] {
    return this.parts.filter((part) => (this.levels.get(part) ?? 0) <= this.deps.featureLevel);
  }
}
