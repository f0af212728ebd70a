import { executableOf, lastRelease, libraryOf, sourceOf } from "../../../test/support/releases/releases.ts";
import { projectRoot } from "../../../test/support/source-files.ts";
import { type Costs, costsText, RISEN_EXIT_CODE } from "../report/costs.ts";
import { writeJson } from "../report/files.ts";
import { figure } from "../report/markdown.ts";
import { countedPairs, hasRisen, nextToMeasure, type Pair, ratioOf, usageOf } from "../rounds/costs.ts";
import { runTogether } from "../rounds/rounds.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions, UsageError } from "./options.ts";
import { builtExecutable, type Match, TwoVersions } from "./two-versions.ts";

/** The workloads that count operations of the nodes. */
const COUNTING = workloadGroups(WORKLOAD_NAMES)
  .flat()
  .filter(({ name, unit }) => (unit === "/s" && name !== "near-hits") || /^(fill|job-restart)/.test(name))
  .map(({ name }) => name);
/** One workload for each main path through a node. None needs a peer's program. */
const USUAL = ["locks", "messages", "messages-10k", "sqs", "fill", "jobs", "push", "cache-20", "mixed", "ledger"];
/** The time limit of the whole command. Each workload beyond the usual number extends it in proportion. */
const USUAL_LIMIT_MS = 20 * 60_000;
/** The part of the limit that is kept for the report and for removing the servers' files. */
const CLOSING_MS = 15_000;

interface Measured {
  readonly match: Match;
  readonly attempts: Pair[];
}

/**
 * Compares the CPU time per operation with the last release's. Both versions run at the same time, because the speed of
 * a shared machine changes by more than 10 % from one turn to the next.
 */
export async function costs(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: COUNTING,
    only: USUAL,
    flags: ["rounds"],
    warmSeconds: 30,
    coldRounds: 1,
    rounds: 5,
    seconds: 3,
  });
  if (process.platform !== "linux") throw new UsageError("costs reads CPU times from /proc, so it needs Linux.");
  // Preparing the release takes a minute, so a missing build is refused first.
  builtExecutable(projectRoot);
  console.log(`Preparing release ${lastRelease.version}`);
  executableOf(lastRelease);
  // The loads under Node use each version's own client.
  libraryOf(lastRelease);
  const versions = new TwoVersions(sourceOf(lastRelease), options, lastRelease.commit);
  const all = versions
    .matches(({ contenders }) => contenders.slice(0, 1))
    .map((match): Measured => ({ match, attempts: [] }));
  const limitMs = USUAL_LIMIT_MS * Math.max(1, all.length / USUAL.length);
  const timeIsUp = Bun.sleep(Math.max(0, limitMs - CLOSING_MS - performance.now()));
  // A failure late in the run must not lose the rows before it.
  const save = (): void => void (options.json !== undefined && writeJson(options.json, resultsOf(versions, all)));
  save();
  for (let next = nextToMeasure(all); next !== undefined; next = nextToMeasure(all)) {
    // The servers of an abandoned pair stop when the process exits.
    const pair = await Promise.race([measurePair(versions, next.match), timeIsUp]);
    if (pair === undefined) {
      console.log(`  The limit of ${figure(limitMs / 60_000)} minutes is reached, so the pairs so far decide.`);
      break;
    }
    next.attempts.push(pair);
    save();
  }

  const results = resultsOf(versions, all);
  console.log(`\n${costsText(results, lastRelease.version)}`);
  const missing = all.filter(isMissing).map(({ match }) => match.workload.name);
  if (versions.lacksProgram) console.error("\nThe comparison is incomplete. Install the missing programs named above.");
  if (missing.length > 0) console.error(`\nThe comparison is incomplete. Repeat it with --only ${missing.join()}`);
  if (all.length === 0 || versions.lacksProgram || missing.length > 0) process.exitCode = 1;
  else if (results.rows.some(hasRisen)) process.exitCode = RISEN_EXIT_CODE;
}

async function measurePair(versions: TwoVersions, match: Match): Promise<Pair> {
  const [before, after] = await versions.run(match, runTogether);
  const { unit } = match.workload;
  const pair = [usageOf(before?.turns ?? [], unit), usageOf(after?.turns ?? [], unit)] as const;
  console.log(`  after / before: ${figure(ratioOf(pair), 2)}`);
  if (pair.some(({ hasRested }) => hasRested))
    console.log("  This pair does not count, because a near cache has rested.");
  return pair;
}

function isMissing(measured: Measured): boolean {
  return countedPairs(measured).length === 0;
}

function resultsOf({ circumstances, skipped }: TwoVersions, all: readonly Measured[]): Costs {
  const rows = all
    .filter((each) => !isMissing(each))
    .map(({ match, attempts }) => ({ name: match.workload.name, title: match.title, attempts }));
  const missing = all
    .filter(isMissing)
    .map(
      ({ match, attempts }) =>
        `${match.title}: ${attempts.length === 0 ? "the run ended before it" : "a near cache rested in every pair"}`,
    );
  return { ...circumstances, rows, skipped: [...skipped, ...missing] };
}
