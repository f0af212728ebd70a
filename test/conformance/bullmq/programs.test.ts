/** Seeded programs with running Workers and QueueEvents must have the same outcomes on Redis and on mufakat. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { has } from "../../support/needs.ts";
import { variedSeeds } from "../../support/seed.ts";
import { Program } from "./programs/program.ts";
import { type Scene, scenes } from "./programs/scenes.ts";
import { startStores, type Stores } from "./stores.ts";
import { VERSIONS } from "./versions.ts";

const RUNS = Number(process.env["MUFAKAT_JOBS_RUNS"] ?? 3);

describe.if(has("redis-server")).each(VERSIONS)("whole programs with the %s BullMQ", (_, bullmq) => {
  let stores: Stores;
  beforeAll(async () => {
    stores = await startStores();
  });
  afterAll(() => stores[Symbol.asyncDispose]());

  test.each(variedSeeds(0, RUNS))("agree with seed %d", async (seed) => {
    await using redis = new Program(bullmq, stores.redis, `program${seed}`);
    await using ours = new Program(bullmq, stores.ours, `program${seed}`);
    for (const scene of (await fc.sample<Scene[]>(scenes, { seed, numRuns: 1, plugins: [fc.unbiased()] })).flat()) {
      const play = async (program: Program): Promise<object> => ({
        result: await scene.run(program),
        ...(await program.report()),
      });
      const wanted = await play(redis);
      expect(await play(ours), `${scene.name}: ${JSON.stringify(scene.plan)}`).toEqual(wanted);
    }
  });
});
