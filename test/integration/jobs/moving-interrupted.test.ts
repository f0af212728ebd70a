/** A move that is ended after any of its writes, and run again, gives the target exactly what the source had. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { moveJobs } from "../../../src/library/bullmq/move/move-jobs.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { addBacklog, pictureOf } from "../../support/jobs/moving/backlog.ts";
import { moveUntil } from "../../support/jobs/moving/interrupt.ts";
import { DIRECTIONS, type Kind, Sites, VERSIONS } from "../../support/jobs/moving/sites.ts";
import { has } from "../../support/needs.ts";
import { fixedSeeds, variedSeeds } from "../../support/seed.ts";

const RUNS = Number(process.env["MUFAKAT_JOBS_RUNS"] ?? 1);
/** A seed takes some hundred moves, which a starved machine does not finish within the usual limit. */
const TIMEOUT_MS = RUNS * 600_000;

describe.if(has("redis-server")).each(VERSIONS)("with the %s BullMQ, an interrupted move", (_, bullmq) => {
  let sites: Sites;
  beforeAll(async () => void (sites = await Sites.start()));
  afterAll(() => sites[Symbol.asyncDispose]());

  /** Moves the seed's backlog in several runs, each with so many writes. @returns the writes of the first */
  async function moveInRuns([from, to]: [Kind, Kind], seed: number, lengths: number[]): Promise<string[]> {
    await using source = sites.open(bullmq, from);
    await using target = sites.open(bullmq, to);
    await addBacklog(source, new Prng(seed));
    const before = await pictureOf(source);
    const wasPaused = await source.a.isPaused();
    const pairs = source.pairsTo(target);
    const where = `seed ${seed}, ended after ${lengths.join(" and ")} writes`;
    const runs: string[][] = [];
    for (const length of lengths) {
      runs.push(await moveUntil(pairs, (writes) => writes.length === length));
      const isDivided = (await source.b.count()) > 0 && (await target.a.count()) + (await target.b.count()) > 0;
      const pauses = await Promise.all([source.a, source.b, target.a, target.b].map((queue) => queue.isPaused()));
      if (isDivided) expect(pauses, where).not.toContain(false);
    }
    expect(await moveJobs(pairs), where).toMatchObject([{ remaining: 0 }, { remaining: 0 }]);
    expect(await pictureOf(target), where).toEqual(before);
    expect([...(await source.a.getJobs()), ...(await source.b.getJobs())], where).toEqual([]);
    expect([await source.a.isPaused(), await source.b.isPaused()], where).toEqual([wasPaused, false]);
    return runs[0]!;
  }

  test.each(DIRECTIONS)(
    "from %s to %s loses and doubles nothing",
    async (from, to) => {
      for (const seed of fixedSeeds(0, RUNS)) {
        const writes = await moveInRuns([from, to], seed, [Infinity]);
        expect(new Set(writes).size, "kinds of writes").toBe(from === "redis" ? 12 : 10);
      }
      for (const seed of variedSeeds(0, RUNS)) {
        const prng = new Prng(seed);
        const writes = await moveInRuns([from, to], seed, [Infinity]);
        for (const at of writes.keys()) {
          await moveInRuns([from, to], seed, [at + 1, 1 + prng.int(writes.length - at + 10)]);
        }
      }
    },
    TIMEOUT_MS,
  );
});
