/** An application that reads and writes cached values, and records both for `StaleReads`. */
import { writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Order } from "../clients/body.ts";
import { forEachNumber, tallyOf } from "../clients/closed-loop.ts";
import { drawZipf } from "../clients/zipf.ts";
import { type StoreName, STORES } from "./cache-stores.ts";
import type { Run, Servers } from "./setups.ts";

export interface CacheSetup extends Servers {
  readonly store: StoreName;
  readonly keys: number;
  readonly data: Order;
  readonly processes: number;
  /** One operation in this many is a write. Without it, all are reads, and nothing is recorded. */
  readonly writeEvery?: number;
  /** After each turn, process N leaves its records here, in `reads-N` and `writes-N`. */
  readonly directory: string;
}

/** The number of operations in flight, over all processes together. */
const OUTSTANDING = 64;
/** A hit takes less than a microsecond, so the keys are drawn beforehand, and few operations are timed. */
const DRAWS = 1 << 20;
/** The interval is prime, so that the timed operations contain the same share of writes as all operations. */
const TIME_EVERY = 101;
/** A turn ends early when it has recorded this many reads. */
const MAX_READS = 1 << 23;

/** Unlike `performance.now()`, this clock is the same in all processes of a machine. */
function nowMs(): number {
  const time = process.hrtime();
  return time[0] * 1e3 + time[1] / 1e6;
}

export async function mix(setup: CacheSetup, index: number): Promise<Run> {
  const { keys, data, processes, writeEvery, directory } = setup;
  const draws = drawZipf(keys, DRAWS, index);
  // Each load has its own keys. Otherwise its writes would recall the copies of another load's near caches.
  const names = Array.from({ length: keys }, (_, key) => `${basename(directory)}-${key}`);
  const store = await STORES[setup.store](setup.ports);
  const reads = new Float64Array(2 * (MAX_READS + OUTSTANDING));
  const writes: number[] = [];
  let lastId = data.id + index;
  let drawn = 0;
  const write = async (key: number): Promise<void> => {
    const [id, startMs] = [(lastId += processes), nowMs()];
    await store.set(names[key] as string, { ...data, id });
    writes.push(id, key, startMs, nowMs());
  };
  if (index === 0) await forEachNumber(OUTSTANDING, keys, write);
  let warmed: Promise<void> | undefined;

  return async (seconds) => {
    // The first turn begins once every key is written. From then on, the cache is warm.
    await (warmed ??= forEachNumber(OUTSTANDING, keys, (key) => store.get(names[key] as string)));
    const latencies: number[] = [];
    const turnMs = nowMs();
    let [operations, recorded, lastTimedMs] = [0, 0, turnMs];
    const caller = async (): Promise<void> => {
      while (lastTimedMs < turnMs + seconds * 1000 && recorded < 2 * MAX_READS) {
        const key = draws[(drawn = (drawn + 1) % DRAWS)] as number;
        const isTimed = ++operations % TIME_EVERY === 0;
        const startMs = isTimed || writeEvery !== undefined ? nowMs() : 0;
        if (writeEvery !== undefined && operations % writeEvery === 0) {
          await write(key);
        } else {
          // A miss throws here, so only hits count.
          const { id } = (await store.get(names[key] as string)) as Order;
          if (writeEvery !== undefined) {
            reads[recorded++] = id;
            reads[recorded++] = startMs;
          }
        }
        if (isTimed) latencies.push((lastTimedMs = nowMs()) - startMs);
      }
    };
    await Promise.all(Array.from({ length: Math.floor((OUTSTANDING + index) / processes) }, caller));
    const tally = tallyOf(latencies, (nowMs() - turnMs) / 1000);
    await writeFile(join(directory, `reads-${index}`), reads.subarray(0, recorded));
    await writeFile(join(directory, `writes-${index}`), Float64Array.from(writes.splice(0)));
    return { ...tally, operations, hasRested: store.hasRested?.() ?? false };
  };
}
