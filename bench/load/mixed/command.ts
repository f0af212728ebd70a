import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { type Summary, summarize } from "../samples.ts";
import { chart } from "./chart.ts";
import { crowd, type CrowdOptions, type Measured } from "./crowd.ts";

const SIZES = [1, 3, 5];
const RAMP_SECONDS = 3;
const pictures = join(import.meta.dir, "../../../docs/pictures");

const variants: Readonly<Record<string, Pick<CrowdOptions, "users" | "thinkMs">>> = {
  users: { users: 200, thinkMs: 200 },
  stress: { users: 64, thinkMs: 0 },
};

/**
 * Runs the mixed workload on one, three and five nodes, with and without think time, then on three nodes with the
 * leader killed halfway.
 *
 * @param write whether to redraw the charts in docs/pictures
 */
export async function benchMixed(program: Program, seconds: number, write: boolean): Promise<Record<string, Summary>> {
  const results: Record<string, Summary> = {};
  const stress: Measured[] = [];
  for (const size of SIZES) {
    for (const [name, { users, thinkMs }] of Object.entries(variants)) {
      await using cluster = await ProcessCluster.start({ size, program });
      const ports = cluster.nodes.map(({ clientPort }) => clientPort);
      const measured = await crowd(ports, { users, thinkMs, seconds, rampSeconds: RAMP_SECONDS });
      if (name === "stress") stress.push(measured);
      report(results, `${sizeText(size)}, ${name}`, measured);
    }
  }
  const faulty = await underFault(program, seconds);
  report(results, "3 nodes, stress, the leader is killed", faulty);
  if (write) draw(stress, faulty);
  return results;
}

async function underFault(program: Program, seconds: number): Promise<Measured> {
  await using cluster = await ProcessCluster.start({ size: 3, program });
  const ports = cluster.nodes.map(({ clientPort }) => clientPort);
  const running = crowd(ports, { users: 64, thinkMs: 0, seconds, rampSeconds: RAMP_SECONDS });
  await Bun.sleep((RAMP_SECONDS + seconds / 2) * 1_000);
  await cluster.kill(await cluster.leader());
  // Without `await`, the cluster would be disposed before the run ends.
  return await running;
}

function sizeText(size: number): string {
  return size === 1 ? "1 node" : `${size} nodes`;
}

function report(results: Record<string, Summary>, name: string, measured: Measured): void {
  const { requestsPerSecond, p50Ms, p99Ms, failures } = measured;
  console.log(
    `${name}: ${requestsPerSecond.toFixed(0)} requests/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms, ${failures} failed`,
  );
  if (failures > 0) console.log(`  failed: ${JSON.stringify(measured.reasons)}`);
  results[`mixed, ${name}, requests/s`] = summarize([requestsPerSecond]);
  results[`mixed, ${name}, p50 ms`] = summarize([p50Ms]);
  results[`mixed, ${name}, p99 ms`] = summarize([p99Ms]);
  results[`mixed, ${name}, failures`] = summarize([failures]);
}

function draw(stress: readonly Measured[], faulty: Measured): void {
  mkdirSync(pictures, { recursive: true });
  const sizes = SIZES.map(sizeText);
  const rates = { name: "requests/s", values: stress.map(({ requestsPerSecond }) => Math.round(requestsPerSecond)) };
  const latencies = [
    { name: "p50, ms", values: stress.map(({ p50Ms }) => Number(p50Ms.toFixed(1))) },
    { name: "p99, ms", values: stress.map(({ p99Ms }) => Number(p99Ms.toFixed(1))) },
  ];
  const seconds = faulty.perSecond.map((_, second) => second);
  const over = [{ name: "requests in each second", values: faulty.perSecond }];
  const charts = {
    "mixed-throughput": chart("The cost of replication: the same machine, more copies", "bar", sizes, [rates]),
    "mixed-latency": chart("Latency under stress", "bar", sizes, latencies),
    "mixed-failover": chart("Three nodes, whose leader is killed", "line", seconds, over),
  };
  for (const [name, svg] of Object.entries(charts)) writeFileSync(join(pictures, `${name}.svg`), svg);
}
