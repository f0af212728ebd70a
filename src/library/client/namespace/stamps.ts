import { limits } from "../api/limits.ts";
import { randomId } from "../clock.ts";
import { MufakatError } from "../errors.ts";
import { RawJson } from "../json.ts";
import type { Budget, Cell, Cells, Write } from "./cells.ts";
import type { NamespaceKeys } from "./keys.ts";

/** A moment in a namespace, before a load began. */
export interface NamespaceMark {
  /** Changes when the namespace is cleared. */
  readonly generation: string;
  /** A version of the namespace's clock key. Versions sort as text. */
  readonly since: string;
}

/** A mark (a reading of the namespace's clock) that has just been taken. */
export interface PresentMark extends NamespaceMark {
  /** A lower bound on how long ago the namespace's clock last advanced, as measured by a node. */
  readonly ageMs?: number;
}

/**
 * The value of a tag's cache key, which says when the tag was last invalidated, or else when that key was created.
 * `mufakat/next` adds members to some stamps.
 */
export interface Stamp {
  readonly state: "claimed" | "invalidating" | "stamped" | "invalidated";
  /** The namespace's clock when the stamp was written. Undefined while the state is `claimed` or `invalidating`. */
  readonly at?: string | undefined;
}

/** What a tag's key holds. Both members are undefined if the key is missing. */
export interface StampCell<Value extends Stamp> {
  readonly stamp: Partial<Value> | undefined;
  readonly version: string | undefined;
}

/** What one call has read: the namespace's generation, and the stamps (last invalidation times) of some tags. */
export interface Standing {
  readonly generation: string | undefined;
  /** The time of each stamp. Undefined if the stamp is missing or is still being written. */
  readonly times: readonly (string | undefined)[];
}

/** An entry with this mark is never current. */
export const VOID_MARK: NamespaceMark = { generation: "none", since: "0" };

/** After this many seconds, the half-written stamp of a client that has died counts as missing. */
const PENDING_TTL = 10;
/**
 * A stamp must outlast its entries, so a load or write renews one that has less time left than the new entry, or than
 * this many seconds. It then gets this much in addition, so that renewals are rare.
 */
const WEEK = 7 * 86_400;
/**
 * The TTL of the clock key, in seconds. Each tick resets it, so the remaining TTL reveals the age of the last tick. All
 * clients must use the same TTL, or none.
 */
const CLOCK_TTL = 14 * 86_400;
/** How often an invalidation is tried. It has to start again only if the cache loses a stamp meanwhile. */
const MAX_ROUNDS = 5;
const TICK = new RawJson("0");

/**
 * Orders the loads and the invalidations of one namespace (rule C10).
 *
 * The version of one cache key serves as the namespace's *clock*, because it only rises, even after the key was lost. A
 * load first reads the clock, which gives its *mark*. Each tag has a *stamp*, the clock's time at the tag's last
 * invalidation. An entry is current only if its mark is no earlier than the stamps of all its tags. A lost stamp is
 * recreated with the present time, so it causes only misses.
 */
export class Stamps {
  constructor(
    private readonly cells: Cells,
    private readonly keys: NamespaceKeys,
  ) {}

  /**
   * Whether a value loaded at the mark is still valid for the tags. It writes nothing, so a read-only token suffices.
   */
  async isCurrent(mark: NamespaceMark, tags: readonly string[], budget: Budget): Promise<boolean> {
    const keys = await this.keys.stamps(tags);
    const [generation, ...stamps] = await this.cells.read([this.keys.generation, ...keys], budget);
    return counts(mark, toStanding(generation, stamps));
  }

  async read<Value extends Stamp>(
    tags: readonly string[],
    budget: Budget,
  ): Promise<Pick<Standing, "generation"> & { readonly cells: StampCell<Value>[] }> {
    const keys = await this.keys.stamps(tags);
    const [generation, ...cells] = await this.cells.read([this.keys.generation, ...keys], budget);
    return { generation: toStanding(generation, []).generation, cells: cells.map(toStampCell<Value>) };
  }

  /**
   * Writes the stamp if the tag's key still has this version, or is still missing.
   *
   * @returns what the key holds afterwards
   */
  async replace<Value extends Stamp>(
    tag: string,
    stamp: Value,
    version: string | undefined,
    budget: Budget,
  ): Promise<StampCell<Value>> {
    const writes = (await this.keys.stamps([tag])).map((key) => toWrite(key, stamp, version ?? "none"));
    return toStampCell((await this.cells.write(writes, budget))[0]);
  }

  /**
   * Reads the clock for a load. It first creates the tags' missing stamps, or a new stamp could be later than the
   * returned mark and invalidate the load.
   */
  async mark(tags: readonly string[], budget: Budget, entryTtl?: number): Promise<PresentMark> {
    const { generation } = await this.stamp(tags, budget, entryTtl);
    return generation === undefined ? VOID_MARK : { generation, ...(await this.now(budget)) };
  }

  /**
   * Creates the generation and the stamps that are missing, and renews the stamps that would expire too soon.
   *
   * @param entryTtl the TTL of the entry that will have the tags, in seconds
   */
  async stamp(tags: readonly string[], budget: Budget, entryTtl: number = 0): Promise<Standing> {
    const { cells } = this;
    const leastTtl = Math.max(WEEK, entryTtl);
    const keys = [this.keys.generation, ...(await this.keys.stamps(tags))];
    const found = await cells.read(keys, budget);
    const known = new Map(keys.map((key, at) => [key, found[at]]));
    const write = async (writes: readonly Write[]): Promise<void> => {
      const written = await cells.write(writes, budget);
      writes.forEach(({ key }, at) => known.set(key, written[at]));
    };
    await write(keys.filter((key) => known.get(key) === undefined).map((key) => this.firstWrite(key)));
    const claimed = keys.filter((key) => toStamp(known.get(key))?.state === "claimed");
    if (claimed.length > 0) {
      // The write is conditional on the version of the `claimed` placeholder. An invalidation overwrites the
      // placeholder, so a time from before that invalidation cannot be stored after it.
      const stamp: Stamp = { state: "stamped", at: (await this.now(budget)).since };
      await write(claimed.map((key) => toWrite(key, stamp, known.get(key)?.version, leastTtl)));
    }
    await write([...known].flatMap(([key, cell]) => renewalOf(key, cell, leastTtl)));
    const [generation, ...stamps] = known.values();
    return toStanding(generation, stamps);
  }

  /**
   * Invalidates the tags in three steps: it blocks them (state `invalidating`), advances the clock, and stamps them
   * with the new time. Without the block, a load could begin after the tick, read an old entry with the same tag, and
   * store what it has built from that entry as new.
   *
   * @param afterTick runs after each tick, while the tags are still blocked
   */
  async invalidate(tags: readonly string[], budget: Budget, afterTick?: (at: string) => Promise<void>): Promise<void> {
    const { cells } = this;
    let keys = await this.keys.stamps(tags);
    for (let round = 0; keys.length > 0; round++) {
      requireRound(round);
      const blocks = await cells.write(
        keys.map((key) => toWrite(key, { state: "invalidating" })),
        budget,
      );
      const stamp = { state: "invalidated", at: await this.tick(budget) } as const;
      await afterTick?.(stamp.at);
      const ends = await cells.write(
        keys.map((key, at) => toWrite(key, stamp, blocks[at]?.version ?? "none")),
        budget,
      );
      // If a later invalidation has overwritten the tag's key, that one covers this invalidation too.
      keys = keys.filter((_, at) => !isFromInvalidation(toStamp(ends[at])));
    }
  }

  /** Advances the clock. @returns the new time */
  async tick(budget: Budget): Promise<string> {
    const [written] = await this.cells.write([{ key: this.keys.clock, data: TICK, ttl: CLOCK_TTL }], budget);
    if (written === undefined) throw new MufakatError("bad_reply", "A node refused a write that has no condition.");
    return written.version;
  }

  async clear(budget: Budget): Promise<void> {
    await this.cells.remove(this.keys.generation, budget);
  }

  /**
   * Reads the clock, bypassing the near cache. Every invalidation would otherwise have to invalidate the clock key in
   * every near cache.
   */
  private async now(budget: Budget): Promise<Omit<PresentMark, "generation">> {
    const { cells } = this;
    const { clock } = this.keys;
    const [found] = await cells.fetch([clock], budget);
    // A stored clock may lack a TTL, and its age is then unknown.
    const ageMs = found?.expiresInMs === undefined ? 0 : Math.max(0, CLOCK_TTL * 1000 - found.expiresInMs);
    if (found !== undefined) return { since: found.version, ageMs };
    const [created] = await cells.write([{ key: clock, data: TICK, ttl: CLOCK_TTL, if_version: "none" }], budget);
    return { since: created?.version ?? (await this.tick(budget)) };
  }

  private firstWrite(key: string): Write {
    if (key !== this.keys.generation) return toWrite(key, { state: "claimed" }, "none");
    return { key, data: new RawJson(String(randomId())), if_version: "none" };
  }
}

/** Whether a value whose load began at the mark may be served. */
export function counts({ generation, since }: NamespaceMark, standing: Standing): boolean {
  return generation === standing.generation && standing.times.every((at) => at !== undefined && at <= since);
}

export function isFromInvalidation(stamp: Partial<Stamp> | undefined): boolean {
  return stamp?.state === "invalidating" || stamp?.state === "invalidated";
}

/** @throws if an invalidation has been retried too often */
export function requireRound(round: number): void {
  if (round < MAX_ROUNDS) return;
  const facts = { outcome: "unknown", retryable: true } as const;
  throw new MufakatError("outcome_unknown", "The cache kept losing a tag while it was invalidated.", facts);
}

function renewalOf(key: string, cell: Cell | undefined, leastTtl: number): Write[] {
  const stamp = toStamp(cell);
  const isDue = stamp?.at !== undefined && (cell?.expiresInMs ?? Infinity) < leastTtl * 1000;
  return isDue ? [toWrite(key, stamp as Stamp, cell?.version, leastTtl)] : [];
}

export function toStanding(generation: Cell | undefined, stamps: readonly (Cell | undefined)[]): Standing {
  return {
    // The generation combines the key's version and its value, a random number. The version tells generations apart if
    // a retry writes the same random number again, and the number does if a recreated cluster reuses a version.
    generation: generation && `${generation.version}-${generation.text}`,
    times: stamps.map((cell) => toStamp(cell)?.at),
  };
}

function toStamp(cell: Cell | undefined): Partial<Stamp> | undefined {
  return cell && (JSON.parse(cell.text) as Partial<Stamp> | undefined);
}

function toStampCell<Value extends Stamp>(cell: Cell | undefined): StampCell<Value> {
  return { stamp: toStamp(cell) as Partial<Value> | undefined, version: cell?.version };
}

function toWrite(key: string, stamp: Stamp, version?: string, leastTtl: number = WEEK): Write {
  const ttl = stamp.at === undefined ? PENDING_TTL : Math.min(leastTtl + WEEK, limits.maxCacheTtlMs / 1000);
  return { key, data: new RawJson(JSON.stringify(stamp)), ttl, if_version: version };
}
