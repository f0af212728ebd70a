import { connect } from "../../../src/library/client/index.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { type ShopEvent, type ShopNamespace, TaggedShop, type Versions } from "../../support/cache/tagged-shop.ts";
import type { History, TagRecord } from "../history.ts";
import type { Hosts } from "../hosts.ts";

const PROCESSES = 4;
const THINK_MS = 20;
/** Most pages are read rarely, so that invalidated entries are still there when a node fails. */
const SIZE = { tags: 24, pages: 200 };
/** A client that was slow once keeps no copies for a minute, so a new one takes over after at most this many calls. */
const MAX_CALLS = 500;

/** Applications that share a cache namespace (rule C10): with a near cache, without one, over HTTP, and guests in Python. */
export class TaggedApplications {
  private readonly running: Promise<void>[];
  private isStopping = false;

  constructor(
    private readonly urls: readonly string[],
    history: History,
    hosts: Hosts,
    prng: Prng,
    guests: readonly ShopNamespace[],
  ) {
    const begin = () => {
      const from_us = history.nowUs();
      return (event: ShopEvent) =>
        void history.add<TagRecord>({ type: "tag", ...event, from_us, to_us: history.nowUs() });
    };
    const shop = new TaggedShop(SIZE, begin, () => Bun.sleep(prng.next() * THINK_MS));
    this.running = Array.from({ length: PROCESSES }, (_, at) => {
      const own = new Prng(prng.uint32());
      return hosts.run(`shop${at + 1}`, () => this.run(shop, at, own));
    });
    this.running.push(...guests.map((namespace) => this.shop(shop, namespace, Infinity, new Prng(prng.uint32()))));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.running);
  }

  private async run(shop: TaggedShop, at: number, prng: Prng): Promise<void> {
    while (!this.isStopping) {
      const first = prng.pick(this.urls);
      await using cluster = connect([first, ...this.urls.filter((url) => url !== first)], {
        discover: false,
        timeoutMs: 2_000,
        transport: at === 0 ? "http" : "connection",
        nearCache: at >= 2 ? { maxBytes: 1_000_000 } : undefined,
      });
      await this.shop(shop, cluster.cacheNamespace<Versions>("shop"), prng.int(MAX_CALLS), prng);
    }
  }

  private async shop(shop: TaggedShop, namespace: ShopNamespace, calls: number, prng: Prng): Promise<void> {
    for (let left = calls; left > 0 && !this.isStopping; left--) {
      await shop.step(namespace, prng);
      await Bun.sleep(prng.next() * THINK_MS);
    }
  }
}
