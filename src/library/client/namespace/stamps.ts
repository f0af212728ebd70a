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

/** The value of a tag's key. */
type Stamp =
  | { readonly state: "claimed" | "invalidating"; readonly at?: undefined }
  | { readonly state: "stamped" | "invalidated"; readonly at: string };

/** The generation and the stamps of some tags, as one call has read them. */
export interface Standing {
  readonly generation: string | undefined;
  /** The time of each stamp. Undefined while it is missing or under way. */
  readonly times: readonly (string | undefined)[];
}

/** An entry with this mark is never current. */
export const VOID_MARK: NamespaceMark = { generation: "none", since: "0" };

/** After this many seconds, the half-written stamp of a client that has died counts as missing. */
const PENDING_TTL = 10;
/** A load or write renews a stamp that has less than half of this time left, so that it outlasts the new entry. */
const STAMP_TTL = (2 * limits.maxTaggedTtlMs) / 1000;
/** Only the loss of a stamp makes an invalidation start again. */
const MAX_ROUNDS = 5;
const TICK = new RawJson("0");

/**
 * Orders the loads and the invalidations of one namespace (rule C10). The version of one key serves as a clock, because
 * it only rises, even after the key was lost. Each tag has a stamp, and an entry counts only if its load began no
 * earlier than the stamps of all its tags. A lost stamp is made again with the present time, so it causes only misses.
 */
export class Stamps {
  constructor(
    private readonly cells: Cells,
    private readonly keys: NamespaceKeys,
  ) {}

  /** Writes nothing, so a reader's token is enough. */
  async isCurrent(mark: NamespaceMark, tags: readonly string[], budget: Budget): Promise<boolean> {
    const keys = await this.keys.stamps(tags);
    const [generation, ...stamps] = await this.cells.read([this.keys.generation, ...keys], budget);
    return counts(mark, toStanding(generation, stamps));
  }

  /** Stamps the tags before it reads the clock. Otherwise a new stamp could be later than the mark. */
  async mark(tags: readonly string[], budget: Budget): Promise<NamespaceMark> {
    const { generation } = await this.stamp(tags, budget);
    return generation === undefined ? VOID_MARK : { generation, since: await this.now(budget) };
  }

  /** Creates the generation and the stamps that are missing. */
  async stamp(tags: readonly string[], budget: Budget): Promise<Standing> {
    const { cells } = this;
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
      // An invalidation overwrites the claim, so a time from before that invalidation cannot be stored after it.
      const stamp: Stamp = { state: "stamped", at: await this.now(budget) };
      await write(claimed.map((key) => toWrite(key, stamp, known.get(key)?.version)));
    }
    await write([...known].flatMap(([key, cell]) => renewalOf(key, cell)));
    const [generation, ...stamps] = known.values();
    return toStanding(generation, stamps);
  }

  /**
   * Blocks the tags before it advances the clock. Otherwise a load could begin after the tick, read an old entry with
   * the same tag, and store what it has built from that entry as new.
   */
  async invalidate(tags: readonly string[], budget: Budget): Promise<void> {
    const { cells } = this;
    let keys = await this.keys.stamps(tags);
    for (let round = 0; keys.length > 0; round++) {
      if (round === MAX_ROUNDS) {
        const facts = { outcome: "unknown", retryable: true } as const;
        throw new MufakatError("outcome_unknown", "The cache kept losing a tag while it was invalidated.", facts);
      }
      const blocks = await cells.write(
        keys.map((key) => toWrite(key, { state: "invalidating" })),
        budget,
      );
      const stamp: Stamp = { state: "invalidated", at: await this.tick(budget) };
      const ends = await cells.write(
        keys.map((key, at) => toWrite(key, stamp, blocks[at]?.version ?? "none")),
        budget,
      );
      // If a later invalidation has taken the key over, it covers this one too.
      keys = keys.filter((_, at) => !toStamp(ends[at])?.state?.startsWith("invalidat"));
    }
  }

  async clear(budget: Budget): Promise<void> {
    await this.cells.remove(this.keys.generation, budget);
  }

  /** The clock is read past the near cache, because copies of it would delay every invalidation. */
  private async now(budget: Budget): Promise<string> {
    const { cells } = this;
    const { clock } = this.keys;
    const [found] = await cells.fetch([clock], budget);
    if (found !== undefined) return found.version;
    const [created] = await cells.write([{ key: clock, data: TICK, if_version: "none" }], budget);
    return created?.version ?? this.tick(budget);
  }

  private async tick(budget: Budget): Promise<string> {
    const [written] = await this.cells.write([{ key: this.keys.clock, data: TICK }], budget);
    if (written === undefined) throw new MufakatError("bad_reply", "A node refused a write that has no condition.");
    return written.version;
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

function renewalOf(key: string, cell: Cell | undefined): Write[] {
  const stamp = toStamp(cell);
  const isDue = stamp?.at !== undefined && (cell?.expiresInMs ?? Infinity) < limits.maxTaggedTtlMs;
  return isDue ? [toWrite(key, stamp as Stamp, cell?.version)] : [];
}

export function toStanding(generation: Cell | undefined, stamps: readonly (Cell | undefined)[]): Standing {
  return {
    // The version differs if a retry writes the same number again. The number differs in a cluster that was recreated.
    generation: generation && `${generation.version}-${generation.text}`,
    times: stamps.map((cell) => toStamp(cell)?.at),
  };
}

function toStamp(cell: Cell | undefined): Partial<Stamp> | undefined {
  return cell && (JSON.parse(cell.text) as Partial<Stamp> | undefined);
}

function toWrite(key: string, stamp: Stamp, version?: string): Write {
  const ttl = stamp.at === undefined ? PENDING_TTL : STAMP_TTL;
  return { key, data: new RawJson(JSON.stringify(stamp)), ttl, if_version: version };
}
