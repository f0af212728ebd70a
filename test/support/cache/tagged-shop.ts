/** An application on a cache namespace, for the seeded test and for torture. Its events show whether rule C10 holds. */
import { type CacheNamespace, MufakatError } from "../../../src/library/client/index.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";

/** The version of each tag's data that a value was built from. `ALL` stands for the data that `clear` invalidates. */
export type Versions = Readonly<Record<string, number>>;

/** A read that has returned a value, or an invalidation that has returned. */
export interface ShopEvent {
  readonly event: "hit" | "loaded" | "invalidated";
  readonly key?: string;
  readonly versions: Versions;
}

/** The Python client has no marks. */
export type ShopNamespace = Pick<CacheNamespace<Versions>, "get" | "getOrLoad" | "invalidate" | "clear"> &
  Partial<Pick<CacheNamespace<Versions>, "mark" | "set">>;

const ALL = "*";

export class TaggedShop {
  private readonly database = new Map<string, number>();
  private readonly tags: readonly string[];

  /**
   * @param begin is called at the start of each call, and returns a function that records its end
   * @param pause lets a little time pass
   */
  constructor(
    private readonly size: { readonly tags: number; readonly pages: number },
    private readonly begin: () => (event: ShopEvent) => void,
    private readonly pause: () => Promise<unknown>,
  ) {
    this.tags = Array.from({ length: size.tags }, (_, at) => `t${at}`);
  }

  /** Makes one random call. A temporary failure leaves no event. */
  async step(namespace: ShopNamespace, prng: Prng): Promise<void> {
    const end = this.begin();
    try {
      const event = await (prng.chance(0.15) ? this.change(namespace, prng) : this.read(namespace, prng));
      if (event !== undefined) end(event);
    } catch (error) {
      if (!(error instanceof MufakatError) || !(error.retryable || error.code === "lock_held")) throw error;
    }
  }

  private async change(namespace: ShopNamespace, prng: Prng): Promise<ShopEvent> {
    const isAll = prng.chance(0.02);
    const tags = isAll ? [ALL] : Array.from({ length: 1 + prng.int(2) }, () => prng.pick(this.tags));
    for (const tag of tags) this.database.set(tag, (this.database.get(tag) ?? 0) + 1);
    const versions = this.query(tags);
    await (isAll ? namespace.clear() : namespace.invalidate(tags));
    return { event: "invalidated", versions };
  }

  /** A page has a tag that is known in advance, and another that its load learns from a cached fragment. */
  private async read(namespace: ShopNamespace, prng: Prng): Promise<ShopEvent | undefined> {
    const page = prng.int(this.size.pages);
    const key = `page${page}`;
    const known = this.tags[page % this.tags.length]!;
    const learned = this.tags[Math.floor(page / this.tags.length) % this.tags.length]!;
    const options = { failOpen: prng.chance(0.3) };
    let event: ShopEvent["event"] = "hit";
    const render = async (): Promise<Versions> => {
      event = "loaded";
      const own = this.query([known, ALL]);
      await this.pause();
      const load = (): Promise<Versions> => {
        const row = this.query([learned, ALL]);
        return this.pause().then(() => row);
      };
      const fragment = await namespace.getOrLoad(`fragment-${learned}`, load, {
        ...options,
        tags: learned,
        leaseMs: 1_000,
      });
      const oldest = (tag: string): number => Math.min(own[tag] ?? Infinity, fragment[tag] ?? Infinity);
      return Object.fromEntries([known, learned, ALL].map((tag) => [tag, oldest(tag)]));
    };
    const how = prng.int(4);
    if (how === 0 && namespace.mark && namespace.set) {
      const mark = await namespace.mark({ ...options, tags: known });
      await namespace.set(key, await render(), { ...options, mark, tags: [known, learned] });
      return undefined;
    }
    const versions = await (how === 1
      ? namespace.get(key, options)
      : namespace.getOrLoad(key, (_signal, addTags) => (addTags(learned), render()), {
          ...options,
          tags: known,
          leaseMs: 1_000,
        }));
    return versions && { event, key, versions };
  }

  private query(tags: readonly string[]): Versions {
    return Object.fromEntries(tags.map((tag) => [tag, this.database.get(tag) ?? 0]));
  }
}
