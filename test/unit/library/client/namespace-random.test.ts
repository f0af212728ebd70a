/** Rule C10 on seeded runs. The real client talks to a model of the cache, which delays, loses and repeats. */
import { describe, expect, test } from "bun:test";
import { sleep } from "../../../../src/library/client/clock.ts";
import type { RawJson } from "../../../../src/library/client/index.ts";
import { Cells } from "../../../../src/library/client/namespace/cells.ts";
import { Stamps } from "../../../../src/library/client/namespace/stamps.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { type Patch, patch } from "../../../planted/patch.ts";
import { modelNetwork } from "../../../support/cache/model-cache.ts";
import { type ShopEvent, TaggedShop, type Versions } from "../../../support/cache/tagged-shop.ts";
import { checkTags } from "../../../torture/checks/tags.ts";
import type { TagRecord } from "../../../torture/history.ts";
import { plant as trustingStamps } from "../../../torture/plants/clients/trusting-stamps.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

async function simulate(seed: number): Promise<TagRecord[]> {
  const prng = new Prng(seed);
  const { clock, delayMs, newClient } = modelNetwork(prng);
  const records: TagRecord[] = [];
  const begin = () => {
    const from_us = clock.nowMs * 1000;
    return (event: ShopEvent) =>
      void records.push({ type: "tag", n: records.length, ...event, from_us, to_us: clock.nowMs * 1000 });
  };
  const shop = new TaggedShop({ tags: 3, pages: 6 }, begin, () => sleep(clock, delayMs()));
  const clients = [1, 2, 3].map(newClient);
  const work = async (client: (typeof clients)[number]): Promise<void> => {
    for (let call = 0; call < 25; call++) await shop.step(client.cacheNamespace<Versions>("shop"), prng);
  };
  await clock.run(Promise.all([...clients, ...clients].map(work)));
  return records;
}

const RUNS = Math.floor(Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 4);

test("no invalidated entry returns, also inside another entry", async () => {
  let hits = 0;
  for (const seed of fixedAndVariedSeeds(1, RUNS)) {
    const records = await simulate(seed);
    expect(checkTags({ records }), `seed ${seed}`).toEqual([]);
    hits += records.filter(({ event }) => event === "hit").length;
  }
  expect(hits).toBeGreaterThan(10 * RUNS);
}, 600_000);

describe("a planted fault is found", () => {
  const plants: Record<string, Patch> = {
    "a missing stamp counts as never invalidated": trustingStamps,
    "a stamp is stored whatever has happened to its claim": patch(
      Cells.prototype,
      Cells.prototype.write,
      (original) =>
        function (writes, budget) {
          const isStamp = ({ text }: RawJson): boolean => text.includes('"stamped"');
          return original.call(
            this,
            writes.map((write) => (isStamp(write.data) ? { ...write, if_version: undefined } : write)),
            budget,
          );
        },
    ),
    "an invalidation advances the clock, and only then removes the stamps": patch(
      Stamps.prototype,
      Stamps.prototype.invalidate,
      () =>
        async function (tags, budget) {
          await this["tick"](budget);
          await Promise.all((await this["keys"].stamps(tags)).map((key) => this["cells"].remove(key, budget)));
        },
    ),
  };

  test.each(Object.keys(plants))(
    "%s",
    async (name) => {
      const undo = plants[name]!.apply();
      try {
        let seed = 1;
        while (seed <= 200 && checkTags({ records: await simulate(seed) }).length === 0) seed++;
        expect(seed).toBeLessThanOrEqual(200);
      } finally {
        undo();
      }
    },
    120_000,
  );
});
