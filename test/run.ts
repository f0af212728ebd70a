/**
 * Runs test suites side by side and prints their sum: `bun test/run.ts unit conformance simulation integration`.
 *
 * `--quick` selects the short form of the suites that have one (MUFAKAT_TEST_QUICK=1). Arguments after `--` go to
 * `bun test`, as in `-- -t "a name"`. MUFAKAT_TEST_JOBS sets how many jobs run at once.
 */
import { existsSync, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { type Job, killJobs, type Outcome, runJob } from "./runner/job.ts";
import { jobsOf, suiteNames } from "./runner/plan.ts";
import { baseImage, hasDocker, redisImage } from "./support/containers/docker.ts";
import { executableOf, hasHistory, releases } from "./support/releases/releases.ts";
import { projectRoot } from "./support/source-files.ts";

/** Integration tests mostly wait for elections and timeouts, so more jobs than cores can run. */
const DEFAULT_JOBS = Math.min(availableParallelism() + 1, 8);
/** How much of a failed job's output is printed again at the end. */
const REPEATED_CHARACTERS = 8_000;
const MEMORY_FOLDER = "/dev/shm";
const MIN_MEMORY_BYTES = 4 * 2 ** 30;

const inputs = process.argv.slice(2);
const separator = inputs.includes("--") ? inputs.indexOf("--") : inputs.length;
const passedOn = inputs.slice(separator + 1);
const names = inputs.slice(0, separator).filter((input) => input !== "--quick");
const suites = suiteNames.filter((suite) => names.includes(suite));
const lanes = Number(process.env["MUFAKAT_TEST_JOBS"] ?? DEFAULT_JOBS);
if (suites.length === 0 || suites.length < names.length) refuse(`name one or more of ${suiteNames.join(", ")}`);
if (!Number.isInteger(lanes) || lanes < 1) refuse("MUFAKAT_TEST_JOBS must be a positive integer");
const isQuick = inputs.includes("--quick");
if (isQuick) process.env["MUFAKAT_TEST_QUICK"] = "1";

process.on("exit", killJobs);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

keepClusterDataInMemory();
const outcomes: Outcome[] = [];
const jobs = suites.flatMap((suite) => jobsOf(suite, isQuick));
console.log(`Running ${suites.join(", ")}. Each job prints a line when it ends.`);
const background = jobs.filter((job) => job.isBackground === true).map(run);
if (suites.includes("integration")) buildOnce();
const waiting = jobs.filter((job) => job.isBackground !== true);
const workers = Array.from({ length: lanes }, async () => {
  for (let job = waiting.shift(); job !== undefined; job = waiting.shift()) await run(job);
});
await Promise.all([...background, ...workers]);
process.exitCode = printSum() ? 0 : 1;

function refuse(reason: string): never {
  console.error(`test/run.ts: ${reason}`);
  process.exit(64);
}

/** On a shared disk, one job's large writes stall another job's syncs for long enough to cause elections. */
function keepClusterDataInMemory(): void {
  if (process.env["MUFAKAT_TEST_DATA"] !== undefined || !existsSync(MEMORY_FOLDER)) return;
  const { bavail, bsize } = statfsSync(MEMORY_FOLDER);
  if (bavail * bsize < MIN_MEMORY_BYTES) return;
  const folder = mkdtempSync(`${MEMORY_FOLDER}/mufakat-test-`);
  process.env["MUFAKAT_TEST_DATA"] = folder;
  process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
}

/** Builds what several jobs share, before they could race for it. */
function buildOnce(): void {
  const built = Bun.spawnSync([process.execPath, "deploy/build/build.ts", "--if-older"], { cwd: projectRoot });
  if (!built.success) throw new Error(`cannot build the executable: ${built.stderr.toString()}`);
  if (hasHistory()) for (const release of releases) executableOf(release);
  if (!hasDocker()) return;
  baseImage();
  redisImage();
}

async function run(job: Job): Promise<void> {
  // A name filter leaves most jobs without a test.
  const extra = passedOn.length === 0 ? [] : ["--pass-with-no-tests", ...passedOn];
  const outcome = await runJob({ ...job, inputs: [...job.inputs, ...extra] });
  outcomes.push(outcome);
  const { name, passed, failed, output, seconds, processorSeconds } = outcome;
  if (failed.length > 0) console.log(output);
  const [tests, wall, processor] = [passed + failed.length, seconds, processorSeconds].map((figure) =>
    figure.toFixed(0).padStart(4),
  );
  console.log(
    `${failed.length === 0 ? "ok  " : "FAIL"} ${name.padEnd(30)} ${tests} tests ${wall} s ${processor} s CPU`,
  );
}

/** Repeats the failures, because a CI service may keep only the end of a log. Returns whether the run passed. */
function printSum(): boolean {
  for (const { name, failed, output } of outcomes) {
    if (failed.length > 0 && jobs.length > 1) console.log(`\n== ${name}\n${output.slice(-REPEATED_CHARACTERS)}`);
  }
  const passed = outcomes.reduce((sum, outcome) => sum + outcome.passed, 0);
  const failures = outcomes.flatMap((outcome) => outcome.failed);
  const skipped = outcomes.flatMap((outcome) => outcome.skipped);
  console.log();
  if (passedOn.length === 0 && !isQuick) for (const name of skipped) console.log(`SKIPPED ${name}`);
  for (const name of failures) console.log(`FAILED ${name}`);
  console.log(
    `${passed} passed, ${failures.length} failed${skipped.length === 0 ? "" : `, ${skipped.length} skipped`}`,
  );
  return failures.length === 0 && passed > 0;
}
