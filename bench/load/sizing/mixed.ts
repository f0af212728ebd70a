import { drawChart } from "../report/charts.ts";
import { figure } from "../report/markdown.ts";
import type { Size } from "../report/sizes.ts";
import type { Cluster } from "../servers/cluster.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { untilCacheServes } from "../workloads/cache/workloads.ts";
import { crowd, type CrowdRate } from "../workloads/mixed/crowd.ts";
import { type Sizer, measureSize } from "./sizer.ts";

const CLUSTERS = { "1 node": 1, "3 nodes": 3, "5 nodes": 5 };
/** The resolution of the fail-over chart. */
const STEP_MS = 250;

/** Runs the mixed workload on clusters of several sizes, and on three nodes whose leader is killed. */
export const sizeMixed: Sizer = async (stage, { warmSeconds, seconds }, pictures) => {
  const sizes: Size[] = [];
  const rates: CrowdRate[] = [];
  for (const [label, nodes] of Object.entries(CLUSTERS)) {
    const cluster = await startMufakat(stage, nodes);
    await crowd(await untilCacheServes(cluster), warmSeconds);
    const rate = await crowd(cluster.ports, seconds);
    const failed = rate.failures === 0 ? "" : `, ${figure(rate.failures)} failed`;
    sizes.push({ ...measureSize(`mixed load, ${label}`, cluster), note: `${figure(rate.value)} requests/s${failed}` });
    rates.push(rate);
    if (nodes === 3) pictures.set("mixed-failover", await failoverChart(cluster, seconds));
    await cluster.killAll();
  }
  const labels = Object.keys(CLUSTERS);
  const throughput = { "requests/s": rates.map(({ value }) => value) };
  const latency = { "p50, ms": rates.map(({ p50Ms }) => p50Ms), "p99, ms": rates.map(({ p99Ms }) => p99Ms) };
  pictures.set(
    "mixed-throughput",
    drawChart("The cost of replication: the same machine, more copies", "bar", labels, throughput),
  );
  pictures.set("mixed-latency", drawChart("Latency under stress", "bar", labels, latency));
  return sizes;
};

async function failoverChart(cluster: Cluster, killAfterSeconds: number): Promise<string> {
  const seconds = 2 * killAfterSeconds;
  const kill = async (): Promise<void> => {
    await Bun.sleep(killAfterSeconds * 1000);
    await cluster.kill(await cluster.leader());
  };
  const [{ repliesAtMs }] = await Promise.all([crowd(cluster.ports, seconds), kill()]);
  const replies = Map.groupBy(repliesAtMs, (atMs) => Math.floor(atMs / STEP_MS));
  const steps = Array.from({ length: (seconds * 1000) / STEP_MS }, (_, step) => step);
  const labels = steps.map((step) => `${(step * STEP_MS) / 1000} s`);
  const perSecond = steps.map((step) => ((replies.get(step)?.length ?? 0) * 1000) / STEP_MS);
  const title = `Three nodes, whose leader is killed after ${killAfterSeconds} s`;
  return drawChart(title, "line", labels, { "requests/s": perSecond });
}
