import {
  executableOf,
  isAtLeast,
  libraryOf,
  type Release,
  releases,
  sourceOf,
} from "../../../test/support/releases/releases.ts";
import { compareTurns, CPU_FIGURE } from "../report/changes.ts";
import { hasRisen, RISEN_EXIT_CODE, risenText } from "../report/costs.ts";
import { writeJson } from "../report/files.ts";
import { runTogether } from "../rounds/rounds.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions, UsageError } from "./options.ts";
import { compareVersions, type NeedsMoreRounds } from "./versions.ts";

/**
 * The workloads that count operations. Those of a million jobs take half an hour, and run only with `--only`. Those under
 * Node give the nodes the same work as `locks` and `messages`. `invalidate` spends its time on entries that it does not count.
 */
const COUNTING = workloadGroups(WORKLOAD_NAMES)
  .flat()
  .filter(({ name, unit }) => (unit === "/s" || name === "job-restart") && !/^node-|-large$|^invalidate$/.test(name))
  .map(({ name }) => name);

/** A workload that looks dearer after five rounds is judged by ten more on new clusters, to rule out noise. */
const looksDearer: NeedsMoreRounds = (older, newer) =>
  compareTurns("", "/s", older, newer).some((change) => change.figure === CPU_FIGURE && hasRisen(change));

/**
 * Compares the processor time per operation with a release's. Both versions run at the same time, because the speed of a
 * shared machine changes by far more than 5 % from one turn to the next.
 */
export async function costs(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: WORKLOAD_NAMES,
    only: COUNTING,
    flags: ["rounds", "against"],
    warmSeconds: 16,
    rounds: 5,
    seconds: 3,
  });
  if (process.platform !== "linux") throw new UsageError("costs reads processor times from /proc, so it needs Linux.");
  const release = releaseOf(options.against);
  console.log(`Building release ${release.version}`);
  executableOf(release);
  // The loads under Node use each version's own client.
  if (isAtLeast(release, "0.2.0")) libraryOf(release);
  const method = { run: runTogether, needsMoreRounds: looksDearer, commit: release.commit };
  const all = await compareVersions(sourceOf(release), options, method);
  const results = { ...all, changes: all.changes.filter(({ figure }) => figure === CPU_FIGURE) };
  console.log(`\n${risenText(results, release.version)}`);
  if (options.json !== undefined) writeJson(options.json, all);
  if (results.changes.some(hasRisen)) process.exitCode = RISEN_EXIT_CODE;
}

/** The release of that version, or the last one. */
function releaseOf(version: string | undefined): Release {
  const release = releases.findLast((each) => version === undefined || each.version === version);
  if (release !== undefined) return release;
  throw new UsageError(`--against: "${version}" is not one of ${releases.map((each) => each.version).join(", ")}`);
}
