import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { projectRoot } from "../../../test/support/source-files.ts";
import { findPeers } from "../peers/installed.ts";
import { type Change, type Changes, compareTurns, changesText } from "../report/changes.ts";
import { recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson } from "../report/files.ts";
import { type Effort, takeTurns, type Turn } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import type { Contender } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { type Options, readOptions, UsageError } from "./options.ts";

/** Measures this checkout's executable beside another one's. This checkout's clients drive both, except under Node. */
export async function versions(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: WORKLOAD_NAMES,
    only: ["locks", "messages", "cache-100", "cache-get", "cache-hits"],
    flags: ["rounds", "before"],
    warmSeconds: 8,
    rounds: 5,
    seconds: 2,
  });
  if (options.before === undefined) throw new UsageError("versions needs --before CHECKOUT, another version's folder.");
  const results = await compareVersions(resolve(options.before), options, { run: takeTurns });
  console.log(`\n${changesText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
}

const FURTHER_RUNS = 2;
/** A node's first snapshot starts and compiles its worker. With a short warm-up, only one version may pay for that. */
const FURTHER_WARM_UPS = 3;

type Turns = [older: Turn[], newer: Turn[]];

/** Judges the first turns of the two versions. If it says yes, two further runs replace them. */
export type NeedsMoreRounds = (older: readonly Turn[], newer: readonly Turn[]) => boolean;

export interface Method {
  /** Runs the rounds of both versions. */
  readonly run: typeof takeTurns;
  readonly needsMoreRounds?: NeedsMoreRounds;
  /** The commit of the other checkout, if that has no history of its own. */
  readonly commit?: string;
}

export async function compareVersions(checkout: string, options: Options, method: Method): Promise<Changes> {
  const { run, needsMoreRounds = () => false, commit } = method;
  const programs = { before: [executableOf(checkout)], after: [executableOf(projectRoot)] };
  const builds = { before: versionOfBuild(programs.before, checkout, commit), after: versionOfBuild(programs.after) };
  const circumstances = recordCircumstances(builds, options);
  const disk = slowDisk(options.diskMs);

  const changes: Change[] = [];
  const skipped: string[] = [];
  for (const group of workloadGroups(options.only)) {
    await using before = new Stage(programs.before, disk, options.isQuick, checkout);
    await using after = new Stage(programs.after, disk, options.isQuick);
    for (const workload of group) {
      for (const contender of workload.contenders.filter(({ isOurs }) => isOurs)) {
        const title = `${workload.title}; ${contender.name}`;
        const obstacle = reasonToSkip(contender, builds.before);
        if (obstacle !== undefined) {
          skipped.push(`${title}: ${obstacle}`);
          continue;
        }
        const turnsOn = async (effort: Effort, ...stages: [Stage, Stage]): Promise<Turns> => {
          const entries = stages.map((stage) => ({ contender, stage }));
          const [older, newer] = await run(workload, entries, effort);
          return [[...(older?.turns ?? [])], [...(newer?.turns ?? [])]];
        };
        let turns = await turnsOn(options, before, after);
        if (needsMoreRounds(...turns)) {
          // The first turns were picked for their result, so they would bias the second look.
          turns = [[], []];
          // Two clusters of one version can differ by a tenth for as long as they run, so further rounds need new ones.
          for (let left = FURTHER_RUNS; left > 0; left--) {
            await using older = before.fresh();
            await using newer = after.fresh();
            const further = await turnsOn(
              { ...options, warmSeconds: FURTHER_WARM_UPS * options.warmSeconds },
              older,
              newer,
            );
            for (const [at, each] of further.entries()) turns[at]?.push(...each);
          }
        }
        changes.push(...compareTurns(title, workload.unit, ...turns));
      }
    }
  }
  return { ...circumstances, changes, skipped };
}

function executableOf(checkout: string): string {
  const executable = join(checkout, "dist/mufakat");
  if (!existsSync(executable)) throw new UsageError(`${executable} is missing: run \`npm run build\` in ${checkout}`);
  return executable;
}

/** The reason why the two versions cannot run the contender, if any. */
export function reasonToSkip({ since, needs }: Contender, olderBuild: string): string | undefined {
  const [version = ""] = olderBuild.split(" ");
  if (since !== undefined && Bun.semver.order(version, since) < 0) return `it needs mufakat ${since}`;
  const missing = needs.find((peer) => !(peer in findPeers(needs, "working").versions));
  return missing === undefined ? undefined : `it needs \`${missing}\` on the PATH`;
}
