import { randomId } from "../client/clock.ts";
import type { CacheNamespace, NamespaceReadOptions, NamespaceSetOptions } from "../client/namespace.ts";

/** A text that may be too large for one cache value. `first` is its first part, and `id` names the keys of the rest. */
export interface Parts {
  readonly id: number;
  readonly first: string;
  /** The number of further parts. */
  readonly more: number;
}

type Rest = Pick<Parts, "id" | "more">;

/**
 * Characters per part. Each takes at most three bytes as JSON here, which leaves room in a cache value for the tags.
 */
export const PART_LENGTH = 200_000;
/** How many parts are written concurrently. In sequence, each write would wait behind the server's renders. */
const AT_ONCE = 32;
/** How many texts per key keep their parts: the current one, and the previous one, which may still be being read. */
const KEPT = 2;

/**
 * Stores the parts of large texts. Each text has parts of its own, so that a write never damages the entry that it
 * replaces.
 */
export class PartStore {
  constructor(private readonly namespace: CacheNamespace<unknown>) {}

  /** @returns undefined if a part is missing */
  async read({ id, first, more }: Parts, options: NamespaceReadOptions): Promise<string | undefined> {
    const rest = await Promise.all(keysOf({ id, more }).map((key) => this.namespace.get(key, options)));
    return rest.includes(undefined) ? undefined : first + rest.join("");
  }

  /**
   * Writes the further parts, and then calls `publish`. Afterwards it deletes the parts that are no longer needed.
   * Otherwise each render would leave unused parts behind until their TTL ends.
   *
   * @param publish stores the entry of the key, and returns whether it was stored
   */
  async write(
    key: string,
    text: string,
    options: NamespaceSetOptions,
    publish: (parts: Parts) => Promise<boolean>,
  ): Promise<void> {
    const { namespace } = this;
    const textOf = (number: number): string => text.slice(number * PART_LENGTH, (number + 1) * PART_LENGTH);
    const rest: Rest = { id: randomId(), more: Math.ceil(text.length / PART_LENGTH) - 1 };
    const keys = keysOf(rest);
    let isStored = true;
    for (let from = 0; isStored && from < keys.length; from += AT_ONCE) {
      const writes = keys
        .slice(from, from + AT_ONCE)
        .map((each, at) => namespace.set(each, textOf(from + at + 1), options));
      isStored = !(await Promise.all(writes)).includes(false);
    }
    isStored &&= await publish({ ...rest, first: textOf(0) });
    if (keys.length === 0) return;
    const unused = isStored ? await this.record(key, rest, options) : [rest];
    await Promise.all(unused.flatMap(keysOf).map((each) => namespace.delete(each)));
  }

  /**
   * Adds a text to the key's list of stored texts. The list is a separate cache entry, because the key's own entry
   * cannot be read once it is invalidated.
   *
   * @returns the texts that drop off the list, whose parts can be deleted
   */
  private async record(key: string, rest: Rest, { ttlMs, ...request }: NamespaceSetOptions): Promise<Rest[]> {
    const listKey = `parts:${key}`;
    const all = [rest, ...(((await this.namespace.get(listKey, request)) as Rest[] | undefined) ?? [])];
    await this.namespace.set(listKey, all.slice(0, KEPT), { ...request, ttlMs });
    return all.slice(KEPT);
  }
}

/** The keys of Next.js's entries are JSON lists, so they cannot look like these. */
function keysOf({ id, more }: Rest): string[] {
  return Array.from({ length: more }, (_, at) => `part:${id}:${at}`);
}
