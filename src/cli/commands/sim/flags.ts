import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { CliError } from "../../support/cli-error.ts";
import { jsonFlag } from "../../support/definition/command.ts";
import { defaultedFlag, optionalFlag, switchFlag, textFlag } from "../../support/definition/flags.ts";
import type { FlagValues } from "../../support/definition/command.ts";

export type SimFlags = FlagValues<typeof simFlags>;

/**
 * Duplicates the simulator's list, so that parsing a command line does not load the simulator. A test compares the two.
 */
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

/** The last release, whose feature level is the base level. No earlier one can be upgraded under load. */
export const LAST_RELEASE = "0.7.0";

/** Shared by `mufakat sim` and `npm run sim`. */
export const simFlags = {
  seed: defaultedFlag("First seed", "SEED", parseCount, "0"),
  seeds: optionalFlag("Number of consecutive seeds (default 1)", "COUNT", parseCount),
  nodes: optionalFlag("1, 3, 5 or 7; with --pbft 1 to 10 (default: chosen by the seed)", "COUNT", parseNodes),
  events: optionalFlag("Events to run before healing all faults", "COUNT", parseCount),
  queues: switchFlag("Add a queue shard and its clients"),
  workers: switchFlag("Like --queues, with request ids, subscriptions and what SQS needs"),
  jobs: switchFlag("Like --queues, with jobs and flows"),
  stores: switchFlag("Like --queues, with stores, their transactions and their effects"),
  cache: switchFlag("Add the cache and its clients"),
  losses: switchFlag("With --queues: finally destroy a majority of the shard's replicas"),
  upgradeFrom: optionalFlag(
    `Start at the feature level of the last release, ${LAST_RELEASE}, and do a rolling upgrade under load`,
    "VERSION",
    parseRelease,
  ),
  pbft: switchFlag("Simulate the ledger instead, with Byzantine replicas"),
  adversary: optionalFlag("With --pbft: the Byzantine behaviour (default: chosen by the seed)", "NAME", parseAdversary),
  changes: switchFlag("With --pbft: rotate, add and remove validators during the run"),
  history: textFlag(
    "Write the client history of one seed to this file, or - for standard output (ignored with --pbft)",
    "FILE",
  ),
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

function parseRelease(input: string): string {
  if (input === LAST_RELEASE) return input;
  throw new StartError(`--upgrade-from must be the last release, ${LAST_RELEASE}, not "${input}".`);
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
