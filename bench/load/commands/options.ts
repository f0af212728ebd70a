import { resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Effort } from "../rounds/rounds.ts";

export const USAGE = `npm run bench:load -- COMMAND [FLAGS]

  compare [--write]            mufakat beside etcd, Redis, BullMQ, NATS, ElasticMQ and CometBFT
  jobs [--write]               BullMQ's Queue and Worker on mufakat, Redis and PostgreSQL
  serverless [--write]         push and rate limits, beside BullMQ and rate-limiter-flexible
  tags [--write]               cache tags beside Keyv on Redis, and pages of Next.js
  topics [--write]             topics beside JetStream, a Redis stream and Redis pub/sub
  stores [--write]             stores beside etcd, NATS KV and Redis, and their growth
  interfaces [--write]         every feature through every interface beside its peer, worst first; also takes --before
  versions --before CHECKOUT   this checkout beside another one; build both first
  costs                        CPU time per operation beside the last release; build first
  sizing [--write]             memory, disk and restart time of a node
  growth [--write]             what three, five and seven nodes with their own cores can carry

  --only A,B    the workloads to run, or "all"; for interfaces, any features, interfaces, and "small" or "large"
  --rounds N    turns of each contender (not for sizing)
  --seconds S   length of a turn
  --warm S      time limit of a contender's warm-up (for sizing and interfaces, its length)
  --disk-ms MS  delay added to every server's syncs, like a cloud volume
  --mb MB       the size of the backlogs of 10 kB messages (only for sizing; default 5000)
  --quick       a smoke test, whose figures mean nothing
  --profile DIR run only mufakat, and save CPU profiles of its nodes and clients (from compare to stores)
  --json FILE   also save the results
  --write       update the published tables and pictures`;

/** A mistake on the command line, which is printed without a stack trace. */
export class UsageError extends Error {}

export interface Options extends Effort {
  readonly only: readonly string[];
  readonly diskMs: number;
  readonly megabytes: number;
  readonly isQuick: boolean;
  readonly json: string | undefined;
  readonly write: boolean;
  readonly before: string | undefined;
  /** The absolute path of the folder for CPU profiles. */
  readonly profile: string | undefined;
}

/** The flags that only some commands have. */
const OWN_FLAGS = ["rounds", "write", "before", "mb", "profile"] as const;

interface Defaults extends Effort {
  /** Every name that `--only` accepts. */
  readonly known: readonly string[];
  readonly only: readonly string[];
  /** The command's own flags, besides the common ones. */
  readonly flags: readonly (typeof OWN_FLAGS)[number][];
}

const QUICK: Effort = { warmSeconds: 0, rounds: 1, seconds: 0.1 };

export function readOptions(args: readonly string[], defaults: Defaults): Options {
  const values = parse(args);
  for (const flag of OWN_FLAGS) {
    if (flag in values && !defaults.flags.includes(flag)) throw new UsageError(`This command has no --${flag}.`);
  }
  const { quick = false, write = false } = values;
  if (write && quick) throw new UsageError("--write cannot be used with --quick, whose figures mean nothing.");
  if (write && values.only !== undefined) {
    throw new UsageError("--write replaces the whole table, so it cannot be used with --only.");
  }
  if (write && values.profile !== undefined) throw new UsageError("--write cannot be used with --profile.");
  if (Number(values.rounds) % 1 > 0) throw new UsageError(`--rounds: "${values.rounds}" is not a whole number`);
  const effort = quick ? QUICK : defaults;
  return {
    only: values.only === undefined ? defaults.only : chosen(values.only, defaults.known),
    rounds: parseNumberFlag("rounds", values.rounds, 1) ?? effort.rounds,
    coldRounds: values.rounds === undefined ? effort.coldRounds : undefined,
    seconds: parseNumberFlag("seconds", values.seconds, 0.01) ?? effort.seconds,
    warmSeconds: parseNumberFlag("warm", values.warm, 0) ?? effort.warmSeconds,
    diskMs: parseNumberFlag("disk-ms", values["disk-ms"], 0) ?? 0,
    megabytes: parseNumberFlag("mb", values.mb, 1) ?? (quick ? 100 : 5_000),
    isQuick: quick,
    json: values.json,
    write,
    before: values.before,
    profile: values.profile === undefined ? undefined : resolve(values.profile),
  };
}

const FLAGS = {
  only: { type: "string" },
  rounds: { type: "string" },
  seconds: { type: "string" },
  warm: { type: "string" },
  "disk-ms": { type: "string" },
  mb: { type: "string" },
  quick: { type: "boolean" },
  json: { type: "string" },
  write: { type: "boolean" },
  before: { type: "string" },
  profile: { type: "string" },
} as const;

function parse(args: readonly string[]): ReturnType<typeof parseArgs<{ options: typeof FLAGS }>>["values"] {
  try {
    return parseArgs({ args: [...args], options: FLAGS }).values;
  } catch (error) {
    throw new UsageError(`${(error as Error).message}\n\n${USAGE}`);
  }
}

function chosen(list: string, known: readonly string[]): readonly string[] {
  if (list === "all") return known;
  const names = list.split(",");
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new UsageError(`--only: "${unknown}" is not one of ${known.join(", ")}`);
  return names;
}

function parseNumberFlag(flag: string, text: string | undefined, min: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (Number.isFinite(value) && value >= min) return value;
  throw new UsageError(`--${flag}: "${text}" is not a number of at least ${min}`);
}
