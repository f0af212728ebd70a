/** Rule C11 on seeded runs, beside a server that lists no paths, while the cache loses keys and replies. */
import { describe, expect, test } from "bun:test";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { sleep } from "../../../../src/library/client/clock.ts";
import { type CacheNamespace, protocolOf } from "../../../../src/library/client/namespace.ts";
import { type Stamp, Stamps } from "../../../../src/library/client/namespace/stamps.ts";
import { ANY_PATH, PathStamps } from "../../../../src/library/next/path-stamps.ts";
import { type Patch, patch } from "../../../planted/patch.ts";
import { modelNetwork } from "../../../support/cache/model-cache.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

/** A cached value that all paths share. It has the version that each path's data had when it was loaded. */
interface Loaded {
  readonly mark: string;
  readonly versions: readonly number[];
}

const PATHS = Array.from({ length: 6 }, (_, at) => `_N_T_/${at}`);

/** @returns the hits on new URLs after a revalidation, and the old values that a path or its page has got */
async function simulate(seed: number): Promise<{ newUrlHits: number; oldValues: number }> {
  const prng = new Prng(seed);
  const { clock, cache, delayMs, newClient } = modelNetwork(prng);
  const counts = { newUrlHits: 0, oldValues: 0 };
  const [versions, confirmed] = [PATHS.map(() => 0), PATHS.map(() => 0)];
  const data: Loaded[] = [];
  const pages = PATHS.map((): Loaded[] => []);
  const unlistedRate = prng.pick([0, 0.2]);
  const lose = (tag: string): boolean => cache.lines.delete(`next:~tag:${tag}`);
  const loseBuckets = (): void => {
    for (let bucket = 0; bucket < 64; bucket++) lose(`_paths_:${bucket}`);
  };

  const step = async (namespace: CacheNamespace<unknown>, paths: PathStamps): Promise<void> => {
    const at = prng.int(PATHS.length);
    const [path, least] = [PATHS[at]!, confirmed[at]!];
    if (prng.chance(0.25)) {
      const version = ++versions[at]!;
      if (prng.chance(0.1)) clock.outside(3 * delayMs(), loseBuckets);
      await (prng.chance(unlistedRate) ? namespace.invalidate([path, ANY_PATH]) : paths.invalidate([path]));
      confirmed[at] = Math.max(confirmed[at]!, version);
      if (prng.chance(0.5)) lose(path);
      return;
    }
    // A page counts by rule C10 alone, so it must not have got old data after the tick.
    for (const page of pages[at]!.slice(-2)) {
      if (page.versions[at]! < least && (await namespace.isCurrent(page.mark, { tags: [path] }))) counts.oldValues++;
    }
    await paths.repairBuckets();
    const mark = await namespace.mark({ tags: [ANY_PATH] });
    const entry = data.at(-1 - prng.int(3));
    if (entry === undefined || !(await paths.isCurrent(entry.mark, [path]))) {
      data.push({ mark, versions: [...versions] });
      return sleep(clock, delayMs());
    }
    if (entry.versions[at]! < least) counts.oldValues++;
    pages[at]!.push({ mark, versions: entry.versions });
    if (entry.mark !== mark && (await paths.isCurrent(entry.mark, ["_N_T_/new"]))) counts.newUrlHits++;
  };

  const work = async (): Promise<void> => {
    const namespace = newClient().cacheNamespace("next");
    const paths = new PathStamps(protocolOf(namespace), () => {});
    for (let left = 25; left > 0; left--) {
      if (prng.chance(0.03)) lose(prng.pick([ANY_PATH, ...PATHS]));
      // A lost reply fails a read, which is then a miss.
      await step(namespace, paths).catch((error) => expect(error).toMatchObject({ retryable: true }));
    }
  };
  await clock.run(Promise.all(Array.from({ length: 6 }, work)));
  return counts;
}

const RUNS = Math.floor(Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 4);

test("no revalidated path gets older data, and new URLs do", async () => {
  let hits = 0;
  for (const seed of fixedAndVariedSeeds(1, RUNS)) {
    const { newUrlHits, oldValues } = await simulate(seed);
    expect(oldValues, `seed ${seed}`).toBe(0);
    hits += newUrlHits;
  }
  expect(hits).toBeGreaterThan(RUNS);
}, 600_000);

describe("a planted fault is found", () => {
  const replace = Reflect.get(Stamps.prototype, "replace");
  const plants: Record<string, Patch> = {
    "no path is listed": patch(PathStamps.prototype, PathStamps.prototype["list"], () => async () => {}),
    "a server that lists no paths goes unnoticed": patch(
      Stamps.prototype,
      replace,
      () =>
        function (this: Stamps, tag: string, stamp: Stamp, ...rest: [string | undefined, never]) {
          return replace.call(this, tag, tag === ANY_PATH ? ({ ...stamp, listedSince: "0" } as Stamp) : stamp, ...rest);
        } as typeof replace,
    ),
  };

  test.each(Object.keys(plants))(
    "%s",
    async (name) => {
      const undo = plants[name]!.apply();
      try {
        let seed = 1;
        while (seed <= 200 && (await simulate(seed)).oldValues === 0) seed++;
        expect(seed).toBeLessThanOrEqual(200);
      } finally {
        undo();
      }
    },
    120_000,
  );
});
