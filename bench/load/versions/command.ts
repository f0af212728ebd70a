import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { root } from "../../../deploy/build/command.ts";
import { MufakatSystem } from "../clusters/mufakat-system.ts";
import { exitOnSignals } from "../clusters/on-exit.ts";
import { slowDisk } from "../clusters/slow-disk.ts";
import { type CompareFlags, writeJson } from "../compare/command.ts";
import { circumstances } from "../compare/comparison.ts";
import { range, setup, table } from "../compare/markdown.ts";
import { versionOf } from "../compare/versions.ts";
import { chosenParts, UsageError } from "../usage.ts";
import { buildWithInsideLoad } from "./inside.ts";
import {
  type Both,
  type Change,
  coldChanges,
  failoverChanges,
  httpChanges,
  idleChanges,
  insideChanges,
  type VersionsEffort,
} from "./parts.ts";

const PARTS = ["inside", "cold", "http", "idle", "failover"] as const;
const WHOLE: VersionsEffort = {
  warmSeconds: 25,
  rounds: 5,
  seconds: 3,
  outstanding: [64, 256],
  samples: 5,
  coldSeconds: 30,
  queues: 10_000,
};
/** A smoke test; its figures are not meaningful. */
const QUICK: VersionsEffort = {
  warmSeconds: 0.2,
  rounds: 1,
  seconds: 0.1,
  outstanding: [64],
  samples: 1,
  coldSeconds: 1,
  queues: 100,
};

/** Lets an older checkout and this one take turns, and prints each figure of both. */
export async function versionsCommand(
  before: string | undefined,
  flags: CompareFlags,
  changed: Partial<VersionsEffort>,
): Promise<void> {
  if (before === undefined) throw new UsageError("versions needs --before CHECKOUT, the folder of an older version");
  if (flags.write) throw new UsageError("versions has no --write; use --json FILE");
  const parts = chosenParts(flags.parts ?? PARTS.join(), PARTS);
  const effort = { ...(flags.quick ? QUICK : WHOLE), ...changed };
  const older = resolve(before);
  const versions = { before: builtVersion(older), after: builtVersion(root) };
  exitOnSignals();
  const disk = slowDisk(flags.diskMs);
  const systems = (executable: (checkout: string) => string = executableOf): Both<MufakatSystem> => [
    new MufakatSystem([...disk, executable(older)]),
    new MufakatSystem([...disk, executable(root)]),
  ];
  const measures: Record<(typeof PARTS)[number], () => Promise<Change[]>> = {
    inside: () => insideChanges(systems(buildWithInsideLoad), effort),
    cold: () => coldChanges(systems(), effort),
    http: () => httpChanges(systems(), effort),
    idle: () => idleChanges(systems(), effort),
    failover: () => failoverChanges(systems(), effort),
  };
  const results = await circumstances({ versions: () => versions }, async () => {
    const changes: Change[] = [];
    for (const part of parts) {
      console.log(part);
      changes.push(...(await measures[part]()));
    }
    return { changes, diskMs: flags.diskMs };
  });
  const head = ["figure", "before", "after", "after / before"];
  console.log(`\n${setup(results)}\n\n${table(head, results.changes.map(cellsOf))}`);
  if (flags.json !== undefined) writeJson(flags.json, results);
}

function executableOf(checkout: string): string {
  const executable = join(checkout, "dist/mufakat");
  if (!existsSync(executable)) throw new UsageError(`${executable} is missing: run \`npm run build\` in ${checkout}`);
  return executable;
}

function builtVersion(checkout: string): string {
  const version = versionOf([executableOf(checkout), "--version"], /(\S+)/);
  return `${version} (${versionOf(["git", "-C", checkout, "describe", "--always", "--dirty"], /(\S+)/)})`;
}

function cellsOf({ what, before, after, ratio }: Change): string[] {
  const digits = before.median < 100 ? 1 : 0;
  return [what, range(before, digits), range(after, digits), before.min > 0 ? range(ratio, 2) : ""];
}
