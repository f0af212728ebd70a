import { BenchCluster } from "../clusters/bench-cluster.ts";
import { NodeNamespaces } from "../clusters/namespaces.ts";
import type { System } from "../clusters/system.ts";
import { summarize } from "../samples.ts";
import { type Contenders, OUR_TIMES } from "./contenders.ts";
import { longestGapMs, Probe } from "./probe.ts";
import type { Row } from "./rows.ts";

export type Fault = "kill -9" | "SIGSTOP" | "dropped packets";

/** Injects a fault into the leader and heals it. */
interface FaultAct {
  strike(cluster: BenchCluster, leader: number): Promise<unknown> | void;
  heal(cluster: BenchCluster, leader: number): void;
}

const ACTS: Readonly<Record<Fault, FaultAct>> = {
  "kill -9": {
    strike: (cluster, leader) => cluster.kill(leader),
    heal: (cluster, leader) => cluster.startNode(leader),
  },
  SIGSTOP: {
    strike: (cluster, leader) => cluster.pause(leader),
    heal: (cluster, leader) => cluster.resume(leader),
  },
  "dropped packets": {
    strike: (cluster, leader) => cluster.namespaces?.dropPeers(leader),
    heal: (cluster, leader) => cluster.namespaces?.heal(leader),
  },
};

interface Subject {
  readonly name: string;
  readonly cluster: BenchCluster;
  readonly electionMs: number;
  readonly gapsMs: number[];
}

/**
 * Measures the longest gap between grants after a fault of the leader. The systems take turns under the same clients.
 * Nodes run on loopback, except that dropping packets needs network namespaces.
 *
 * @returns no rows if it needs namespaces and cannot create them
 */
export async function measureFailovers(contenders: Contenders, fault: Fault, samples: number): Promise<Row[]> {
  await using stack = new AsyncDisposableStack();
  const workload = `fail-over after ${fault}`;
  console.log(workload);
  const systems: (readonly [string, System | undefined, number])[] = [
    ["mufakat", contenders.mufakat(), OUR_TIMES.electionMs],
    ["etcd, same timeouts", contenders.etcd(OUR_TIMES), OUR_TIMES.electionMs],
    ["etcd, its defaults", contenders.etcd(), 1_000],
  ];
  const subjects: Subject[] = [];
  for (const [name, system, electionMs] of systems) {
    if (system === undefined) continue;
    const namespaces = fault === "dropped packets" ? stack.use(NodeNamespaces.create(3)) : undefined;
    if (fault === "dropped packets" && namespaces === undefined) return [];
    subjects.push({
      name,
      cluster: stack.use(await BenchCluster.start(system, 3, namespaces)),
      electionMs,
      gapsMs: [],
    });
  }
  for (let sample = 0; sample < samples; sample++) {
    for (const { cluster, electionMs, gapsMs } of subjects)
      gapsMs.push(await failOver(cluster, electionMs, fault, sample));
  }
  const oursMs = summarize(subjects[0]?.gapsMs ?? []).median;
  return subjects.map(({ name, gapsMs }, at) => {
    const result = summarize(gapsMs);
    return { workload, system: name, result, unit: "ms", ...(at > 0 && { lead: result.median / oursMs }) };
  });
}

/** Injects one fault and heals it. @returns the longest gap between grants, in ms */
export async function failOver(
  cluster: BenchCluster,
  electionMs: number,
  fault: Fault,
  sample: number,
): Promise<number> {
  const leader = await cluster.leader();
  const probe = new Probe(cluster, `${fault.replaceAll(" ", "-")}-${sample}`);
  const act = ACTS[fault];
  try {
    await probe.isSteady(20, 400, 10_000);
    const from = performance.now();
    await act.strike(cluster, leader);
    // Long enough for an election without a split vote.
    await Bun.sleep(2 * electionMs + 300);
    // Two of three nodes answer.
    await probe.isSteady(10, 250, 30_000);
    return longestGapMs(probe.successes, from, performance.now());
  } finally {
    act.heal(cluster, leader);
    probe.stop();
    // A restarting node would take processor time from the next system.
    await cluster.leader();
  }
}
