import { writeFileSync } from "node:fs";
import ioredis from "ioredis/package.json" with { type: "json" };
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { exitOnSignals } from "../clusters/on-exit.ts";
import { circumstances } from "../compare/comparison.ts";
import { ourVersion, versionOf } from "../compare/versions.ts";
import { processUsage } from "../machine.ts";
import { show, summarize } from "../samples.ts";
import { type CacheContender, startConstantRoutes, startOurs, startRedisRoutes, startScript } from "./contenders.ts";
import { type CacheComparison, cacheMarkdownOf, type MixRate } from "./comparison.ts";
import { measureHitRatio } from "./hit-ratio.ts";
import { measureKills } from "./kills.ts";
import { measureMemory } from "./memory.ts";
import { Mix, type MixRun } from "./mix.ts";
import { ask, connect, latencies, localHits } from "./steps.ts";

interface CacheEffort {
  /** Unmeasured rounds of the mix, for JIT compilation. */
  readonly warmRounds: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly sizes: readonly number[];
  readonly samples: number;
  readonly keys: number;
  readonly kills: number;
  /** Number of 1 kB values in the memory measurement. */
  readonly values: number;
}

const WHOLE: CacheEffort = {
  warmRounds: 5,
  rounds: 5,
  seconds: 2,
  sizes: [1, 3, 5],
  samples: 1_000,
  keys: 10_000,
  kills: 9,
  values: 100_000,
};
/** A smoke test; its figures are not meaningful. */
const QUICK: CacheEffort = {
  warmRounds: 1,
  rounds: 1,
  seconds: 0.3,
  sizes: [1, 3],
  samples: 20,
  keys: 200,
  kills: 1,
  values: 2_000,
};
const OUTSTANDING = 64;
const VALUE_BYTES = 100;

/** Compares the cache, in one run, with Redis behind the same routes and with a constant route. */
export async function cacheCommand(
  program: Program,
  flags: { readonly quick: boolean; readonly json: string | undefined },
  changed: Partial<CacheEffort>,
): Promise<void> {
  exitOnSignals();
  const effort = { ...(flags.quick ? QUICK : WHOLE), ...changed };
  const versions = () => ({
    mufakat: ourVersion(program),
    bun: Bun.version,
    ioredis: ioredis.version,
    ...(Bun.which("redis-server") !== null && { redis: versionOf(["redis-server", "--version"], /v=(\S+)/) }),
  });
  const measured: CacheComparison = await circumstances({ versions }, async () => ({
    ...(await measureSteps(program, effort)),
    mixes: await measureMixes(program, effort),
    hitRatio: await measureHitRatio(program, effort.keys * 5),
    memory: await measureMemory(program, effort.values),
    outages: await measureKills(program, effort.kills),
  }));
  console.log(`\n${cacheMarkdownOf(measured)}\n`);
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(measured, null, 2)}\n`);
}

async function measureSteps(program: Program, { rounds, seconds, samples }: CacheEffort) {
  await using ours = await startOurs(program, 3);
  const [port = 0] = ours.ports;
  const [connection] = await connect(port, 1);
  await ask(connection, "POST", "hit");
  await using constant = await startScript("constant-route.ts", [await ask(connection, "GET", "hit")]);
  connection?.close();
  const rates = { ours: [] as number[], constant: [] as number[] };
  // The first round warms up.
  for (let round = 0; round <= rounds; round++) {
    const [one, other] = [
      await localHits(port, OUTSTANDING, seconds),
      await localHits(constant.port, OUTSTANDING, seconds),
    ];
    if (round === 0) continue;
    rates.ours.push(one.perSecond);
    rates.constant.push(other.perSecond);
  }
  const ratio = summarize(rates.ours.map((rate, round) => rate / (rates.constant[round] ?? Number.NaN)));
  const hits = { ours: summarize(rates.ours), constant: summarize(rates.constant), ratio };
  console.log(`local hits: ${show(hits.ours, "/s")}; a constant route: ${show(hits.constant, "/s")}`);
  const times = await latencies(ours.ports, samples);
  const latenciesMs = {
    firstTouch: summarize(times.firstTouch),
    ownLine: summarize(times.ownLine),
    sharedByTwo: summarize(times.sharedByTwo),
  };
  return { hits, latenciesMs };
}

async function measureMixes(program: Program, effort: CacheEffort): Promise<MixRate[]> {
  const rates: MixRate[] = [];
  for (const size of effort.sizes) {
    await using stack = new AsyncDisposableStack();
    const started = [await startOurs(program, size), await startConstantRoutes(size, VALUE_BYTES)];
    for (const mode of ["plain", "pipelined", "tracking"] as const) {
      const redis = await startRedisRoutes(mode, size);
      if (redis !== undefined) started.push(redis);
    }
    for (const contender of started) stack.use(contender);
    rates.push(...(await measureMix(started, size, effort)));
  }
  return rates;
}

async function measureMix(
  contenders: readonly CacheContender[],
  size: number,
  effort: CacheEffort,
): Promise<MixRate[]> {
  const { warmRounds, rounds, seconds, keys } = effort;
  const shape = { outstanding: OUTSTANDING, valueBytes: VALUE_BYTES, seconds, keys };
  const mixes = contenders.map(({ row, ports, pids }) => {
    return { row, pids, mix: new Mix({ ports, ...shape }), runs: [] as MixRun[], cpuMicros: [] as number[] };
  });
  for (const { mix } of mixes) await mix.fill();
  for (let round = 0; round < warmRounds + rounds; round++) {
    for (const { mix, runs, pids, cpuMicros } of mixes) {
      const before = await cpuSeconds(pids);
      const run = await mix.run(round);
      if (round < warmRounds) continue;
      runs.push(run);
      cpuMicros.push((((await cpuSeconds(pids)) - before) * 1e6) / (run.perSecond * seconds));
    }
  }
  const ours = mixes[0]?.runs ?? [];
  return mixes.map(({ row, runs, cpuMicros }) => {
    const perSecond = summarize(runs.map((run) => run.perSecond));
    console.log(`95/5 over ${size}: ${row}: ${show(perSecond, "/s")}`);
    const sum = (of: "stale" | "reads"): number => runs.reduce((total, run) => total + run[of], 0);
    const ratio =
      row === "mufakat" ? undefined : summarize(runs.map((run, i) => (ours[i]?.perSecond ?? 0) / run.perSecond));
    const p50Ms = summarize(runs.map((run) => run.p50Ms));
    const counts = { stale: sum("stale"), reads: sum("reads") };
    return { row, size, perSecond, p50Ms, cpuMicros: summarize(cpuMicros), ...counts, ratio };
  });
}

async function cpuSeconds(pids: readonly number[]): Promise<number> {
  const usages = await Promise.all(pids.map(processUsage));
  return usages.reduce((sum, usage) => sum + (usage?.cpuSeconds ?? 0), 0);
}
