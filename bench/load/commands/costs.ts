import {
  executableOf,
  isAtLeast,
  libraryOf,
  type Release,
  releases,
  sourceOf,
} from "../../../test/support/releases/releases.ts";
import { projectRoot } from "../../../test/support/source-files.ts";
import { type CostRow, costsText, RISEN_EXIT_CODE } from "../report/costs.ts";
import { writeJson } from "../report/files.ts";
import { figure } from "../report/markdown.ts";
import { type Cost, costOf, DisturbedError, hasRisen, type Pair, ratioOf, usageOf } from "../rounds/costs.ts";
import { type Effort, runTogether } from "../rounds/rounds.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions, UsageError } from "./options.ts";
import { builtExecutable, type Match, TwoVersions } from "./two-versions.ts";

/** The workloads that count operations. */
const COUNTING = workloadGroups(WORKLOAD_NAMES)
  .flat()
  .filter(({ name, unit }) => unit === "/s" || name.startsWith("job-restart"))
  .map(({ name }) => name);
/**
 * Those of a million jobs take half an hour, and run only with `--only`. Those under Node give the nodes the same work as
 * `locks` and `messages`. `invalidate` spends its time on entries that it does not count.
 */
const USUAL = COUNTING.filter((name) => !/^node-|-large$|^invalidate$/.test(name));
/** A node's first snapshot starts and compiles its worker. With a short warm-up, only one version may pay for that. */
const FURTHER_WARM_UPS = 6;

/**
 * Compares the processor time per operation with a release's. Both versions run at the same time, because the speed of a
 * shared machine changes by far more than 5 % from one turn to the next.
 */
export async function costs(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: COUNTING,
    only: USUAL,
    flags: ["rounds", "against"],
    warmSeconds: 16,
    rounds: 5,
    seconds: 3,
  });
  if (process.platform !== "linux") throw new UsageError("costs reads processor times from /proc, so it needs Linux.");
  const release = releaseOf(options.against);
  // Preparing the release takes a minute, so a missing build is refused first.
  builtExecutable(projectRoot);
  console.log(`Preparing release ${release.version}`);
  executableOf(release);
  // The loads under Node use each version's own client.
  if (isAtLeast(release, "0.2.0")) libraryOf(release);
  const versions = new TwoVersions(sourceOf(release), options, release.commit);
  const rows: CostRow[] = [];
  const results = { ...versions.circumstances, rows, skipped: versions.skipped };
  // A failure late in the run must not lose the rows before it.
  const save = (): void => void (options.json !== undefined && writeJson(options.json, results));
  save();
  const disturbed: string[] = [];
  for await (const match of versions.matches()) {
    try {
      rows.push({ name: match.workload.name, title: match.title, ...(await measure(match, options)) });
    } catch (error) {
      if (!(error instanceof DisturbedError)) throw error;
      versions.skipped.push(`${match.title}: ${error.message}`);
      disturbed.push(match.workload.name);
    }
    save();
  }
  save();
  console.log(`\n${costsText(results, release.version)}`);
  if (versions.lacksProgram) console.error("\nThe comparison is incomplete. Install the missing programs named above.");
  if (disturbed.length > 0) {
    const names = [...new Set(disturbed)].join();
    console.error(`\nThe comparison is incomplete. Repeat the disturbed workloads with --only ${names}`);
  }
  if (rows.length === 0 || versions.lacksProgram || disturbed.length > 0) process.exitCode = 1;
  else if (rows.some(hasRisen)) process.exitCode = RISEN_EXIT_CODE;
}

async function measure({ workload, contender, stages }: Match, effort: Effort): Promise<Cost> {
  const pairOn = async (chosen: Match["stages"], warmSeconds: number, label: string): Promise<Pair> => {
    const entries = chosen.map((stage) => ({ contender, stage }));
    const [before, after] = await runTogether(workload, entries, { ...effort, warmSeconds });
    const pair = [usageOf(before?.turns ?? []), usageOf(after?.turns ?? [])] as const;
    console.log(`  after / before, on ${label}: ${figure(ratioOf(pair), 2)}`);
    const rested = ["before", "after"].filter((_, side) => pair[side]?.hasRested).join(" and ");
    if (rested !== "") console.log(`  This pair does not count, because a near cache has rested (${rested}).`);
    return pair;
  };
  return costOf(await pairOn(stages, effort.warmSeconds, "the first pair of clusters"), async () => {
    await using before = stages[0].fresh();
    await using after = stages[1].fresh();
    return await pairOn([before, after], FURTHER_WARM_UPS * effort.warmSeconds, "a further pair");
  });
}

/** The release of that version, or the last one. */
function releaseOf(version: string | undefined): Release {
  const release = releases.findLast((each) => version === undefined || each.version === version);
  if (release !== undefined) return release;
  throw new UsageError(`--against: "${version}" is not one of ${releases.map((each) => each.version).join(", ")}`);
}
