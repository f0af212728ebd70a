import { asError } from "../core/kernel/thrown.ts";
import type { Administrator } from "./workloads/administrator.ts";
import type { SimHistory } from "./workloads/client-records.ts";
import type { SimHooks } from "./faults/hooks.ts";
import type { FaultKind } from "./profile.ts";
import type { SimNode } from "./nodes/sim-node.ts";
import { relevantEvents } from "./report/relevant-events.ts";
import { type SimParts, Simulation } from "./simulation.ts";
import { lineText } from "./report/trace.ts";
import { Violation } from "./checks/violation.ts";

export interface SimOptions extends SimParts {
  readonly seed: number;
  /** The cluster size. By default the seed chooses three or five. */
  readonly nodes?: number | undefined;
  /** The number of events before all faults are healed. */
  readonly events?: number | undefined;
}

/** The statistics of a run. `sim --json` prints these field names in snake case. */
export interface SimFigures {
  readonly nodes: number;
  readonly virtualMs: number;
  readonly events: number;
  readonly elections: number;
  readonly entries: number;
  readonly frames: number;
  readonly grants: number;
  readonly reads: number;
  readonly acknowledged: number;
  /** Zero in runs without queues. */
  readonly messages: { readonly published: number; readonly delivered: number; readonly acked: number };
  /** The number of jobs that have finished. */
  readonly jobs: number;
  /** The number of transactions that stores have committed. */
  readonly transactions: number;
  /**
   * Zero in runs without the cache. `hits` includes `nearHits`, the reads that clients answered from their own copies.
   */
  readonly cached: {
    readonly hits: number;
    readonly nearHits: number;
    readonly misses: number;
    readonly changes: number;
  };
  /** The number of objects, such as locks, whose linearizability search ran out of budget. */
  readonly undecided: number;
  readonly states: number;
  /** Process crashes from any cause, and power cuts. */
  readonly crashes: SimNode["crashes"];
  readonly configurationChanges: number;
  readonly handovers: number;
  /** Snapshots taken and installed, and the failures of both. */
  readonly snapshots: SimNode["snapshots"];
  /** Logs that were reset after damage. */
  readonly repairs: number;
  /** Nodes that lost their votes, refused to start and were replaced. */
  readonly amnesiacs: number;
  /** Misdirected disk reads. */
  readonly misreads: number;
  /** Membership changes by kind. */
  readonly changes: Readonly<Administrator["counts"]>;
  /** State hash comparisons made by the processes still running at the end. */
  readonly stateChecks: number;
  readonly faults: Readonly<Record<FaultKind, number>>;
  /** Request counts by outcome. */
  readonly ends: ReadonlyMap<string, number>;
}

export interface SimResult {
  readonly options: SimOptions;
  /** A hash of the run. Two runs with the same options have the same fingerprint. */
  readonly fingerprint: string;
  readonly figures: SimFigures;
  readonly failure: SimFailure | undefined;
  readonly history: SimHistory;
  /** Digests of the states that replicas compared. */
  readonly states: readonly string[];
}

export interface SimFailure {
  /** The failed check, or the kind of error that stopped a node. */
  readonly rule: string;
  readonly message: string;
  readonly stack: string;
  /** The trace lines relevant to the failure, oldest first. */
  readonly events: readonly string[];
  /** The last trace lines, unfiltered. */
  readonly trace: readonly string[];
  /** The arguments of `sim` that replay the run. */
  readonly replay: string;
}

/** The length of a failure's `trace`. */
const TRACE_LINES = 400;
const DEFAULT_EVENTS = 5_000;
/** The events in a long run: enough for cache leases to expire, excluded nodes to rejoin and workers to resume. */
const LONG_EVENTS = 12_000;

/** An upgrade doubles the length of a run, because the run needs load before and after it. */
export function defaultEvents({ cache, workers, jobs, stores, upgradeFrom }: SimParts): number {
  const events = [cache, workers, jobs, stores].includes(true) ? LONG_EVENTS : DEFAULT_EVENTS;
  return upgradeFrom === undefined ? events : 2 * events;
}

export function runSeed(options: SimOptions, hooks?: SimHooks): SimResult {
  const simulation = new Simulation(options.seed, options.nodes, hooks, options);
  let failure: SimFailure | undefined;
  try {
    simulation.run(options.events ?? defaultEvents(options));
  } catch (error) {
    failure = describe(error, options, simulation);
  }
  const { fingerprint, history } = simulation;
  const { checks, shardChecks } = simulation;
  const states = [...checks.applied.states, ...(shardChecks?.applied.states ?? [])];
  return { options, fingerprint, figures: figures(simulation), failure, history, states };
}

function describe(error: unknown, options: SimOptions, simulation: Simulation): SimFailure {
  const { message, stack, name } = asError(error);
  const flags = [`--seed ${options.seed}`];
  if (options.nodes !== undefined) flags.push(`--nodes ${options.nodes}`);
  if (options.events !== undefined) flags.push(`--events ${options.events}`);
  if (options.queues === true) flags.push("--queues");
  if (options.workers === true) flags.push("--workers");
  if (options.jobs === true) flags.push("--jobs");
  if (options.stores === true) flags.push("--stores");
  if (options.cache === true) flags.push("--cache");
  if (options.losses === true) flags.push("--losses");
  if (options.upgradeFrom !== undefined) flags.push(`--upgrade-from ${options.upgradeFrom}`);
  const lines = simulation.trace.all();
  return {
    rule: error instanceof Violation ? error.rule : `a node stops: ${name}`,
    message,
    stack: stack ?? "",
    events: relevantEvents(lines, message).map(lineText),
    trace: lines.slice(-TRACE_LINES).map(lineText),
    replay: flags.join(" "),
  };
}

function figures(simulation: Simulation): SimFigures {
  const { nodes, replicas, checks, nemesis, network, workload, judge, shardJudge, scheduler, profile } = simulation;
  return {
    nodes: profile.nodes,
    virtualMs: scheduler.nowMs,
    events: simulation.events,
    elections: checks.raft.elections,
    entries: checks.applied.lastIndex,
    frames: network.framesSent,
    grants: judge.grants,
    reads: checks.clients.reads,
    acknowledged: checks.clients.acknowledged,
    messages: { published: shardJudge.published, delivered: shardJudge.deliveries, acked: shardJudge.acked },
    jobs: shardJudge.jobs.counts.finished,
    transactions: shardJudge.stores.counts.committed,
    cached: cachedFigures(simulation),
    undecided: simulation.undecided,
    states: new Set(checks.applied.states).size,
    crashes: sumOf([...replicas.values()].map(({ crashes }) => crashes)),
    configurationChanges: checks.applied.configurationChanges,
    handovers: nemesis.handovers,
    snapshots: sumOf([...replicas.values()].map(({ snapshots }) => snapshots)),
    repairs: [...replicas.values()].reduce((sum, node) => sum + node.repairs, 0),
    amnesiacs: [...replicas.values()].filter(({ amnesiac }) => amnesiac).length,
    misreads: [...replicas.values()].reduce((sum, node) => sum + node.misreads, 0),
    changes: simulation.administrator.counts,
    stateChecks: nodes.reduce((sum, { process }) => sum + (process?.host.stateChecks.checks ?? 0), 0),
    faults: nemesis.counts,
    ends: workload.ends,
  };
}

function cachedFigures({ caches }: Simulation): SimFigures["cached"] {
  const { hits = 0, nearHits = 0, misses = 0, changes = 0 } = caches?.judge ?? {};
  return { hits, nearHits, misses, changes };
}

function sumOf<Name extends string>(all: readonly Readonly<Record<Name, number>>[]): Record<Name, number> {
  const sum = {} as Record<Name, number>;
  for (const each of all) for (const name of Object.keys(each) as Name[]) sum[name] = (sum[name] ?? 0) + each[name];
  return sum;
}
