import { ProcessCluster, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { type Run, repeat } from "../drive.ts";
import { type Summary, summarize } from "../samples.ts";
import { type WritePath, type LedgerShape, openLoad } from "./load.ts";

export interface LedgerEffort {
  /** Cluster sizes to measure. */
  readonly sizes: readonly number[];
  readonly bytes: readonly number[];
  readonly outstanding: readonly number[];
  readonly doors: readonly WritePath[];
  /** Duration of the load before measuring. JIT compilation takes up to a third of the CPU time until then. */
  readonly warmUpSeconds: number;
  readonly rounds: number;
  readonly seconds: number;
  /** Faults to inject into one backup: Byzantine behaviours, or `crashed`. */
  readonly faults: readonly string[];
  /** Number of samples, both for a killed and for a silent primary. */
  readonly viewChanges: number;
}

export interface LedgerRate {
  readonly nodes: number;
  /** The fault injected into one backup, if any. */
  readonly fault: string | undefined;
  readonly shape: LedgerShape;
  readonly perSecond: Summary;
  readonly p50Ms: Summary;
  readonly p99Ms: Summary;
}

/** The load under which faults are measured, on four nodes. */
const FAULT_SHAPE: LedgerShape = { door: "ledger", bytes: 128, outstanding: 64 };

/** The write paths take turns, so that other load on the machine affects them equally. */
export async function measureRates(program: Program, effort: LedgerEffort): Promise<LedgerRate[]> {
  const rates: LedgerRate[] = [];
  for (const nodes of effort.sizes) {
    await using cluster = await ProcessCluster.start({ size: nodes, ledger: true, program });
    await warmUp(cluster, effort);
    for (const bytes of effort.bytes) {
      for (const outstanding of effort.outstanding) {
        const shapes = effort.doors.map((door): LedgerShape => ({ door, bytes, outstanding }));
        rates.push(...(await measure(cluster, cluster.ids, shapes, effort, undefined)));
      }
    }
  }
  return rates;
}

/** Each fault gets a new cluster, because evidence against a node's key is permanent. */
export async function measureFaults(program: Program, effort: LedgerEffort): Promise<LedgerRate[]> {
  const rates: LedgerRate[] = [];
  for (const fault of effort.faults) {
    await using cluster = await ProcessCluster.start({ size: 4, ledger: true, program, flags: ["--chaos"] });
    const primary = await primaryOf(cluster, "node1");
    const backup = cluster.others(primary)[0] ?? "";
    const others = cluster.others(backup);
    await warmUp(cluster, effort);
    rates.push(...(await measure(cluster, others, [FAULT_SHAPE], effort, undefined)));
    if (fault === "crashed") await cluster.kill(backup);
    else await misbehave(cluster, backup, fault);
    rates.push(...(await measure(cluster, others, [FAULT_SHAPE], effort, fault)));
  }
  return rates;
}

async function warmUp(cluster: ProcessCluster, { doors, warmUpSeconds }: LedgerEffort): Promise<void> {
  for (const door of doors) {
    const shape = { door, bytes: 128, outstanding: 256 };
    using load = await openLoad(cluster, cluster.ids, shape);
    await repeat(shape.outstanding, warmUpSeconds / doors.length, (client) => load.step(client));
  }
}

async function measure(
  cluster: ProcessCluster,
  ids: readonly string[],
  shapes: readonly LedgerShape[],
  { rounds, seconds }: LedgerEffort,
  fault: string | undefined,
): Promise<LedgerRate[]> {
  const runs = new Map<LedgerShape, Run[]>(shapes.map((shape) => [shape, []]));
  // The first round warms up.
  for (let round = 0; round <= rounds; round++) {
    for (const shape of shapes) {
      using load = await openLoad(cluster, ids, shape);
      const run = await repeat(shape.outstanding, seconds, (client) => load.step(client));
      if (round > 0) runs.get(shape)?.push(run);
    }
  }
  return [...runs].map(([shape, measured]) => {
    const summary = (pick: (run: Run) => number): Summary => summarize(measured.map(pick));
    const rate = { perSecond: summary((run) => run.perSecond), p50Ms: summary((run) => run.p50Ms) };
    const row = { nodes: cluster.ids.length, fault, shape, ...rate, p99Ms: summary((run) => run.p99Ms) };
    console.log(
      `${row.nodes} nodes, ${fault ?? "no fault"}, ${shape.door}, ${shape.bytes} B, ${shape.outstanding} outstanding: ` +
        `${row.perSecond.median.toFixed(0)}/s, p50 ${row.p50Ms.median.toFixed(2)} ms`,
    );
    return row;
  });
}

export async function misbehave(cluster: ProcessCluster, id: string, behaviour: string): Promise<void> {
  const reply = await cluster.client(id).call("POST", `/pbft/simulate-byzantine?behavior_type=${behaviour}`);
  if (reply.status !== 200) throw new Error(`could not inject the fault into ${id}: ${JSON.stringify(reply.body)}`);
}

export async function primaryOf(cluster: ProcessCluster, asked: string): Promise<string> {
  return (await cluster.client(asked).call<{ primary: string }>("GET", "/pbft/status")).body.primary;
}
