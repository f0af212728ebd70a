import { asError } from "../../core/kernel/thrown.ts";
import { lineText } from "../report/trace.ts";
import { Violation } from "../checks/violation.ts";
import type { SimFailure } from "../run-seed.ts";
import type { LedgerFault } from "./ledger-nemesis.ts";
import type { LedgerOverrides } from "./ledger-profile.ts";
import { LedgerSimulation } from "./ledger-simulation.ts";
import type { LedgerHooks } from "./ledger-world.ts";

export interface LedgerRunOptions extends LedgerOverrides {
  readonly seed: number;
  /** The number of events before all faults are healed. */
  readonly events?: number | undefined;
}

export interface LedgerFigures {
  readonly replicas: number;
  /** The name of each adversary's behaviour. */
  readonly adversaries: readonly string[];
  readonly virtualMs: number;
  readonly events: number;
  readonly batches: number;
  readonly entries: number;
  readonly changes: number;
  /** The highest view that an honest replica reached. */
  readonly view: number;
  /** The number of pairs of an honest replica and a replica that it holds evidence against. */
  readonly proofs: number;
  readonly crashes: { readonly process: number; readonly power: number };
  /** From the last fault until every request was answered, in virtual ms. */
  readonly recoveryMs: number;
  readonly faults: Readonly<Record<LedgerFault, number>>;
}

/** A failed ledger run. Unlike in `SimFailure`, `events` holds the last trace lines, unfiltered. */
export type LedgerRunFailure = Omit<SimFailure, "trace">;

export interface LedgerRunResult {
  readonly options: LedgerRunOptions;
  /** A hash of the run. Two runs with the same options have the same fingerprint. */
  readonly fingerprint: string;
  readonly figures: LedgerFigures;
  readonly failure: LedgerRunFailure | undefined;
}

const DEFAULT_EVENTS = 3_000;
const LINES_TOLD = 40;

export function runLedgerSeed(options: LedgerRunOptions, hooks?: LedgerHooks): LedgerRunResult {
  const simulation = new LedgerSimulation(options.seed, options, hooks);
  let failure: LedgerRunFailure | undefined;
  try {
    simulation.run(options.events ?? DEFAULT_EVENTS);
  } catch (error) {
    failure = describe(error, options, simulation);
  }
  return { options, fingerprint: simulation.fingerprint, figures: figuresOf(simulation), failure };
}

function describe(error: unknown, options: LedgerRunOptions, { trace }: LedgerSimulation): LedgerRunFailure {
  const { message, stack, name } = asError(error);
  const { seed, nodes, events, adversary, changes } = options;
  const flags = [`--pbft --seed ${seed}`];
  if (nodes !== undefined) flags.push(`--nodes ${nodes}`);
  if (events !== undefined) flags.push(`--events ${events}`);
  if (adversary !== undefined) flags.push(`--adversary ${adversary}`);
  if (changes === true) flags.push("--changes");
  return {
    rule: error instanceof Violation ? error.rule : `a node stops: ${name}`,
    message,
    stack: stack ?? "",
    events: trace.all().slice(-LINES_TOLD).map(lineText),
    replay: flags.join(" "),
  };
}

function figuresOf({
  profile,
  scheduler,
  events,
  checks,
  nodes,
  nemesis,
  recoveryMs,
}: LedgerSimulation): LedgerFigures {
  const crashes = { process: 0, power: 0 };
  for (const node of nodes) {
    crashes.process += node.crashes.process;
    crashes.power += node.crashes.power;
  }
  return {
    replicas: profile.replicas,
    adversaries: profile.adversaries.flatMap((adversary) => adversary?.name ?? []),
    virtualMs: scheduler.nowMs,
    events,
    batches: checks.history.length,
    entries: checks.entries,
    changes: checks.sets.length - 1,
    view: checks.highestView,
    proofs: checks.proofs.size,
    crashes,
    recoveryMs,
    faults: nemesis.counts,
  };
}
