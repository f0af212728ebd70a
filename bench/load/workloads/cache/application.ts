/** An application process. Its argument is its {@link Setup}, and it answers each {@link Order} with a {@link Tally}. */
import { type StoreName, STORES } from "./stores.ts";
import { WriteOrder } from "./write-order.ts";
import { drawZipf } from "./zipf.ts";

export interface Setup {
  readonly store: StoreName;
  readonly ports: readonly number[];
  readonly keys: number;
  readonly seed: number;
  /** The file of the {@link WriteOrder}. */
  readonly path: string;
}

export type Order =
  | { readonly kind: "write all" | "read all"; readonly outstanding: number }
  | { readonly kind: "mix"; readonly outstanding: number; readonly seconds: number; readonly writeEvery?: number };

export interface Tally {
  operations: number;
  staleReads: number;
  hasRested: boolean;
  seconds: number;
  /** Only one operation in {@link TIME_EVERY} is timed. */
  readonly latenciesMs: number[];
}

/** A hit takes less than a microsecond, so the keys are drawn beforehand, and few operations read the clock. */
const DRAWS = 1 << 20;
/** The interval is prime, so that the timed operations contain the same share of writes as all operations. */
const TIME_EVERY = 17;

const setup = JSON.parse(process.argv[2] ?? "") as Setup;
const draws = drawZipf(setup.keys, DRAWS, setup.seed);
// Each store has its own keys. Otherwise the plain client's writes would recall the near caches' copies.
const names = Array.from({ length: setup.keys }, (_, key) => `${setup.store}-${key}`);
const writes = new WriteOrder(setup.path);
const store = await STORES[setup.store](setup.ports);
let drawn = 0;
let lastTimedMs = 0;

/** The value's JSON has 100 B. */
async function write(key: number): Promise<void> {
  const number = writes.beginWrite();
  const value = { number, name: "Ada Lovelace", email: "ada.lovelace@example.com", plan: "team", age: 36 };
  await store.set(names[key] as string, value);
  writes.endWrite(key, number);
}

async function mix(tally: Tally, endMs: number, writeEvery: number | undefined): Promise<void> {
  while (lastTimedMs < endMs) {
    const key = draws[(drawn = (drawn + 1) % DRAWS)] as number;
    const count = ++tally.operations;
    const startMs = count % TIME_EVERY === 0 ? performance.now() : 0;
    if (writeEvery !== undefined && count % writeEvery === 0) {
      await write(key);
    } else {
      const newest = writes.newestOf(key);
      const { number } = (await store.get(names[key] as string)) as { number: number };
      if (writes.isStale(number, newest)) tally.staleReads++;
    }
    if (startMs > 0) tally.latenciesMs.push((lastTimedMs = performance.now()) - startMs);
  }
}

async function carryOut(order: Order): Promise<Tally> {
  const tally: Tally = { operations: 0, staleReads: 0, hasRested: false, seconds: 0, latenciesMs: [] };
  const startMs = performance.now();
  const caller = async (): Promise<void> => {
    if (order.kind === "mix") return mix(tally, startMs + order.seconds * 1000, order.writeEvery);
    while (tally.operations < setup.keys) {
      const key = tally.operations++;
      await (order.kind === "write all" ? write(key) : store.get(names[key] as string));
    }
  };
  await Promise.all(Array.from({ length: order.outstanding }, caller));
  tally.seconds = (performance.now() - startMs) / 1000;
  tally.hasRested = store.hasRested?.() ?? false;
  return tally;
}

process.on("disconnect", () => process.exit());
process.on("message", (order: Order) => void carryOut(order).then((tally) => process.send?.(tally)));
