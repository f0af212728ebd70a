import { connect } from "../../../src/library/client/index.ts";
import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { growthLoads } from "../growth/loads.ts";
import { recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson, writeMeasured } from "../report/files.ts";
import { type Growth, type GrowthRow, growthText } from "../report/growth.ts";
import type { Effort } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import { isSteady } from "../rounds/steady.ts";
import { median, summarize } from "../rounds/summary.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { CpuCaps } from "../servers/cpu-caps.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { cpuSecondsOf, loopSecondsOf } from "../servers/usage.ts";
import { untilCacheServes } from "../workloads/cache/workloads.ts";
import { readOptions } from "./options.ts";

const SIZES = [3, 5, 7];
const NO_CAPS = "the runs with capped nodes, which need root on Linux, and control groups";

type Run = (seconds: number) => Promise<number>;

/** What a turn measured. The times are in seconds for each operation, one for each node. */
interface Costs {
  readonly rate: number;
  readonly loops: readonly number[];
  readonly processes: readonly number[];
}

/**
 * Projects what nodes with their own cores can carry: the main thread of the busiest node sets the rate. It checks the
 * model behind that, a rate in proportion to the busiest node's processor, on nodes whose share of a core is capped.
 */
export async function growth(flags: readonly string[]): Promise<void> {
  const known = growthLoads.map(({ name }) => name);
  const effort = { warmSeconds: 120, rounds: 5, seconds: 3 };
  const options = readOptions(flags, { known, only: known, flags: ["rounds", "write"], ...effort });
  const program = defaultProgram();
  const circumstances = recordCircumstances({ mufakat: versionOfBuild(program), bun: Bun.version }, options);
  const loads = growthLoads.filter(({ name }) => options.only.includes(name));

  const measured: GrowthRow[] = [];
  for (const nodes of options.isQuick ? SIZES.slice(0, 1) : SIZES) {
    await using stage = new Stage(program, slowDisk(options.diskMs), options.isQuick);
    const cluster = await startMufakat(stage, nodes);
    await untilCacheServes(cluster);
    const client = stage.clients.use(connect(cluster.ports.map(loopbackUrl), { transport: "connection" }));
    using caps = CpuCaps.open(cluster.pids);
    for (const load of loads) {
      console.log(`${load.title}, ${nodes} nodes`);
      await using opened = new AsyncDisposableStack();
      const run = await load.prepare(client, opened, nodes);
      measured.push({ workload: load.title, nodes, ...(await measure(run, cluster.pids, caps, options)) });
    }
  }

  const rows = loads.flatMap(({ title }) => measured.filter(({ workload }) => workload === title));
  const skipped = rows.some(({ cappedCores }) => cappedCores === undefined) ? [NO_CAPS] : [];
  const results: Growth = { ...circumstances, rows, skipped };
  console.log(`\n${growthText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
  if (!options.write) return;
  writeJson(`${import.meta.dir}/../../results/growth.json`, results);
  writeMeasured("operating/growth.md", "growth", growthText(results));
}

async function measure(
  run: Run,
  pids: readonly number[],
  caps: CpuCaps | undefined,
  { warmSeconds, rounds, seconds }: Effort,
): Promise<Omit<GrowthRow, "workload" | "nodes">> {
  const warmCosts: number[] = [];
  while (warmSeconds > 0 && !isSteady(warmCosts)) {
    if (warmCosts.length * seconds >= warmSeconds) {
      console.log("  It is not steady at the end of its warm-up. --warm allows more time.");
      break;
    }
    warmCosts.push(Math.max(...(await takeTurn(run, pids, seconds)).loops));
  }
  const free: Costs[] = [];
  const shares: number[] = [];
  const ratios: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const costs = await takeTurn(run, pids, seconds);
    free.push(costs);
    if (caps === undefined) continue;
    // Half of what the busiest node has just used, so that the cap binds, and not the shared machine.
    const busiest = Math.max(...costs.processes, ...costs.loops);
    const cores = caps.set((busiest * costs.rate) / 2);
    const { rate } = await takeTurn(run, pids, seconds);
    caps.set(Infinity);
    shares.push(cores);
    ratios.push(rate / (cores / busiest));
  }
  return {
    busiestLoopUs: 1e6 * median(free.map(({ loops }) => Math.max(...loops))),
    medianLoopUs: 1e6 * median(free.map(({ loops }) => median(loops))),
    cappedCores: caps && median(shares),
    measuredToPredicted: caps && summarize(ratios),
  };
}

async function takeTurn(run: Run, pids: readonly number[], seconds: number): Promise<Costs> {
  const before = pids.map((pid) => ({ pid, loop: loopSecondsOf(pid), all: cpuSecondsOf([pid]) }));
  const startMs = performance.now();
  const operations = await run(seconds);
  return {
    rate: (1000 * operations) / (performance.now() - startMs),
    loops: before.map(({ pid, loop }) => (loopSecondsOf(pid) - loop) / operations),
    processes: before.map(({ pid, all }) => (cpuSecondsOf([pid]) - all) / operations),
  };
}
