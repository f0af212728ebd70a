import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { projectRoot } from "../../../test/support/source-files.ts";
import { findPeers } from "../peers/installed.ts";
import { type Change, compareTurns, changesText } from "../report/changes.ts";
import { recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson } from "../report/files.ts";
import { takeTurns } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import type { Contender } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions, UsageError } from "./options.ts";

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
  const checkout = resolve(options.before);
  const programs = { before: [executableOf(checkout)], after: [executableOf(projectRoot)] };
  const builds = { before: versionOfBuild(programs.before, checkout), after: versionOfBuild(programs.after) };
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
        const entries = [before, after].map((stage) => ({ contender, stage }));
        const [older, newer] = await takeTurns(workload, entries, options);
        changes.push(...compareTurns(title, workload.unit, older?.turns ?? [], newer?.turns ?? []));
      }
    }
  }

  const results = { ...circumstances, changes, skipped };
  console.log(`\n${changesText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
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
