/** A shop that reads products with a Zipf distribution, and changes one after every thousandth read. */
import KeyvRedis from "@keyv/redis";
import { Keyv } from "keyv";
import { loop } from "../clients/closed-loop.ts";
import { drawZipf } from "../clients/zipf.ts";
import { HOST } from "../servers/loopback.ts";
import { connectTo, hasRested } from "./mufakat.ts";
import type { Run, Servers } from "./setups.ts";

const OUTSTANDING = 64;
const PRODUCTS = 1_000;
const CATEGORIES = 20;
const READS_PER_CHANGE = 1_000;
const TEXT = "x".repeat(100);
const DRAWS = drawZipf(PRODUCTS, 1 << 20, 1);

interface Product {
  readonly version: number;
  readonly text: string;
}

interface ProductCache {
  read(id: number, load: () => Product): Promise<Product>;
  invalidate(id: number): Promise<unknown>;
  hasRested?(): boolean;
}

function shop(cache: ProductCache): Run {
  const products = Array.from({ length: PRODUCTS }, () => ({ version: 0, confirmed: 0 }));
  let count = 0;
  return async (seconds) => {
    let staleReads = 0;
    const tally = await loop(OUTSTANDING, seconds, async () => {
      const id = DRAWS[count++ % DRAWS.length] as number;
      const product = products[id] as (typeof products)[number];
      if (count % READS_PER_CHANGE === 0) {
        const version = ++product.version;
        await cache.invalidate(id);
        product.confirmed = Math.max(product.confirmed, version);
      }
      const oldest = product.confirmed;
      if ((await cache.read(id, () => ({ version: product.version, text: TEXT }))).version < oldest) staleReads++;
    });
    return { ...tally, staleReads, hasRested: cache.hasRested?.() ?? false };
  };
}

/** Another client invalidates, as another process would. */
export function onMufakat({ ports }: Servers): Run {
  const client = connectTo(ports, { nearCache: { maxBytes: 64 << 20 } });
  const reader = client.cacheNamespace<Product>("products");
  const writer = connectTo(ports).cacheNamespace("products");
  return shop({
    read: (id, load) => reader.getOrLoad(String(id), load, { tags: [`product:${id}`, `category:${id % CATEGORIES}`] }),
    invalidate: (id) => writer.invalidate(`product:${id}`),
    hasRested: () => hasRested(client),
  });
}

export async function onKeyv({ ports }: Servers): Promise<Run> {
  const keyv = new Keyv<Product>(new KeyvRedis(`redis://${HOST}:${ports[0]}`));
  await keyv.clear();
  return shop({
    async read(id, load) {
      const found = await keyv.get(String(id));
      if (found !== undefined) return found;
      const loaded = load();
      await keyv.set(String(id), loaded);
      return loaded;
    },
    invalidate: (id) => keyv.delete(String(id)),
  });
}
