import { limits } from "../../../kernel/limits.ts";
import { StartError } from "../../../kernel/start-error.ts";
import { CliError } from "../../support/cli-error.ts";
import { jsonFlag, switchFlag } from "../../support/flags.ts";

export interface SimFlags {
  readonly seed: number;
  /** If undefined, the command chooses its default. */
  readonly seeds?: number;
  readonly nodes?: number;
  readonly events?: number;
  readonly queues: boolean;
  readonly workers: boolean;
  readonly cache: boolean;
  readonly losses: boolean;
  /** Simulate only the ledger, with Byzantine replicas. */
  readonly pbft: boolean;
  readonly adversary?: string;
  /** The file for the history of a single seed. */
  readonly history?: string | undefined;
  readonly json: boolean;
}

/** Duplicates the simulator's list, so that parsing a command line does not load it. A test compares the two. */
export const adversaryNames: readonly string[] = [
  "equivocator",
  "twoFacedVoter",
  "silent",
  "selective",
  "withholding",
  "swapper",
  "forger",
  "replayer",
  "wrongResults",
  "viewWrecker",
  "slowPrimary",
  "flooder",
];

/** Shared by `mufakat sim` and `npm run sim`. */
export const simFlags = {
  seed: { kind: "parsed", parse: parseCount, default: "0", brief: "First seed", placeholder: "SEED" },
  seeds: {
    kind: "parsed",
    parse: parseCount,
    optional: true,
    brief: "Number of consecutive seeds (default 1)",
    placeholder: "COUNT",
  },
  nodes: {
    kind: "parsed",
    parse: parseNodes,
    optional: true,
    brief: "1, 3, 5 or 7; with --pbft 1 to 10 (default: chosen by the seed)",
    placeholder: "COUNT",
  },
  events: {
    kind: "parsed",
    parse: parseCount,
    optional: true,
    brief: "Events to run before healing all faults",
    placeholder: "COUNT",
  },
  queues: switchFlag("Add a queue shard and its clients"),
  workers: switchFlag("Like --queues, with request ids and subscriptions"),
  cache: switchFlag("Add the cache and its clients"),
  losses: switchFlag("With --queues: finally destroy a majority of the shard's replicas"),
  pbft: switchFlag("Simulate the ledger instead, with Byzantine replicas"),
  adversary: {
    kind: "parsed",
    parse: parseAdversary,
    optional: true,
    placeholder: "NAME",
    brief: "With --pbft: the Byzantine behaviour (default: chosen by the seed)",
  },
  history: {
    kind: "parsed",
    parse: String,
    optional: true,
    placeholder: "FILE",
    brief: "Write the client history of one seed to this file, or - for standard output (ignored with --pbft)",
  },
  json: jsonFlag,
} as const;

function parseCount(input: string): number {
  const value = Number(input);
  if (/^\d+$/.test(input) && value < 2 ** 49) return value;
  throw new StartError(`"${input}" is not a number in 0…2^49.`);
}

function parseNodes(input: string): number {
  const value = Number(input);
  if (/^\d+$/.test(input) && value >= 1 && value <= limits.maxValidators) return value;
  throw new StartError(`A simulated cluster has 1 to ${limits.maxValidators} nodes, not "${input}".`);
}

function parseAdversary(input: string): string {
  if (adversaryNames.includes(input)) return input;
  throw new StartError(`Unknown adversary "${input}": choose one of ${adversaryNames.join(", ")}.`);
}

/** @throws {CliError} unless the Raft cluster size is 1, 3, 5 or 7; an even size adds no fault tolerance */
export function requireOdd(nodes: number | undefined): void {
  if (nodes === undefined || [1, 3, 5, 7].includes(nodes)) return;
  throw new CliError("usage", `A simulated cluster has 1, 3, 5 or 7 nodes, not "${nodes}".`);
}
