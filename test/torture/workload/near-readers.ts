import { type Cluster, connect, MufakatError } from "../../../src/library/client/index.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { type History, NEAR, type OperationRecord } from "../history.ts";
import type { Hosts } from "../hosts.ts";
import { cached } from "./names.ts";

const READERS = 3;
const THINK_MS = 20;
/** A client that was slow once keeps no copies for a minute, so a new one takes over after at most this many reads. */
const MAX_READS = 500;
/** The timeout is short, so that a reader soon returns to its copies when a node does not answer. */
const TIMEOUT_MS = 200;

/** Applications that read the keys of `cachedValues` through the client's near cache (rule C8). */
export class NearReaders {
  private readonly readers: Promise<void>[];
  private isStopping = false;

  constructor(
    private readonly urls: readonly string[],
    private readonly history: History,
    hosts: Hosts,
    prng: Prng,
  ) {
    this.readers = Array.from({ length: READERS }, (_, i) => {
      const [name, own] = [`near${i + 1}`, new Prng(prng.uint32())];
      return hosts.run(name, () => this.run(name, own));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.readers);
  }

  private async run(name: string, prng: Prng): Promise<void> {
    while (!this.isStopping) {
      // Without `followLeaders`, a client borrows from a node that may not be the key's home. Writes through other
      // nodes must then recall those copies too.
      const routing = { followLeaders: prng.chance(0.5), timeoutMs: TIMEOUT_MS };
      const first = prng.pick(this.urls);
      const urls = [first, ...this.urls.filter((url) => url !== first)];
      await using cluster = connect(urls, { ...routing, discover: false, nearCache: { maxBytes: 100_000 } });
      for (let left = prng.int(MAX_READS); left > 0 && !this.isStopping; left--) {
        await this.read(cluster, name, prng.pick(cached));
        await Bun.sleep(prng.next() * THINK_MS);
      }
    }
  }

  private async read(cluster: Cluster, client: string, key: string): Promise<void> {
    const { history } = this;
    const hits = cluster.nearCacheStats()?.hits;
    const from_us = history.nowUs();
    const reply = await cluster
      .cache(key)
      .read()
      .then(
        (entry) =>
          entry === undefined
            ? { outcome: "error" as const, code: "absent" }
            : { outcome: "ok" as const, output: { data: entry.value, version: entry.version } },
        (error: unknown) => {
          if (!(error instanceof MufakatError)) throw error;
          return { outcome: "unknown" as const, code: error.code };
        },
      );
    const node = cluster.nearCacheStats()?.hits === hits ? "any" : NEAR;
    const asked = { type: "operation", client, node, operation: "cache.read", input: { key } } as const;
    history.add<OperationRecord>({ ...asked, from_us, to_us: history.nowUs(), ...reply });
  }
}
