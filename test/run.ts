/**
 * Runs a suite of tests as jobs side by side, and prints their sum:
 * `bun test/run.ts quick|gate|long|all [--failed] [PART …] [-- FLAGS]`.
 *
 * With parts, such as `core/raft`, only the suite's files whose paths contain one of them run. Flags go to `bun test`, as
 * in `-- -t "a name"`. MUFAKAT_TEST_JOBS sets how many jobs run at once. `.ci/full` sets MUFAKAT_TEST_FULL, with which
 * seeds are fresh, nodes have production's timeouts, an unexpected skip fails its job, and the runner remembers what has
 * not passed.
 */
import { randomInt } from "node:crypto";
import { existsSync, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { choose } from "./runner/choice.ts";
import { type Job, killJobs, type Outcome, runJob } from "./runner/job.ts";
import { OpenFiles } from "./runner/open-files.ts";
import { jobsOf, runsAlone } from "./runner/plan.ts";
import { explainSkips, unexpectedSkips } from "./runner/report.ts";
import { staleNames, testFiles, tierOf } from "./runner/tiers.ts";
import { testSeed } from "./support/seed.ts";
import { projectRoot } from "./support/source-files.ts";

/** Integration tests often wait for elections and timeouts, so more jobs than cores can run. */
const DEFAULT_JOBS = Math.min(availableParallelism() + 1, 8);
/** After this long without a line, the runner says which jobs still run. */
const SILENCE_MS = 15_000;
/** How much of a failed job's output is printed again at the end. */
const REPEATED_CHARACTERS = 8_000;
const PARENT_POLL_MS = 250;
const SLOWEST_JOBS = 10;
const MEMORY_FOLDER = "/dev/shm";
const MIN_MEMORY_BYTES = 4 * 2 ** 30;

const isFull = process.env["MUFAKAT_TEST_FULL"] === "1";
const lanes = Number(process.env["MUFAKAT_TEST_JOBS"] ?? DEFAULT_JOBS);
if (!Number.isInteger(lanes) || lanes < 1) refuse("MUFAKAT_TEST_JOBS must be a positive integer");
const openFiles = new OpenFiles(join(projectRoot, "dist/open-tests.json"));
const openSeeds = openFiles.seeds();
const freshSeed = String(randomInt(1, 2 ** 30));
const choice = choose(process.argv.slice(2), testFiles(), [...openSeeds.keys()]);
if (typeof choice === "string") refuse(choice);
const { suite, files, flags, isPlan } = choice;
for (const line of staleNames(testFiles())) console.warn(line);

// A flag such as `-t` runs only some of a file's tests, which says nothing about the others.
const isRecorded = isFull && flags.length === 0;
const bySeed = [...Map.groupBy(files, seedOf)];
if (isRecorded) for (const [seed, own] of bySeed) openFiles.open(own, seed);
console.log(`Seeds: ${bySeed.map(([seed]) => nameOf(seed)).join(", ")}`);
if (isPlan) process.exit(0);

process.on("exit", killJobs);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
// npm forwards a signal only to the script's shell, and Debian's shell exits without passing it on.
if (process.env["npm_lifecycle_script"]?.includes("test/run.ts")) {
  const shell = process.ppid;
  setInterval(() => process.ppid !== shell && process.exit(130), PARENT_POLL_MS).unref();
}

keepClusterDataInMemory();
const isPatient = !isFull && (suite === "quick" || suite === "gate");
const jobs = bySeed.flatMap(([seed, own]) => jobsOf(own, { seed, isPatient }));
const running = new Set<Pick<Job, "name">>();
const outcomes: Outcome[] = [];
/** The names of the failed jobs, by seed. */
const failedJobs = new Map<string, string[]>();
console.log(`Running the suite ${suite}: ${files.length} files in ${jobs.length} jobs, ${lanes} at a time.`);
const silence = setInterval(
  () => console.log(`still running: ${[...running].map(({ name }) => name).join(", ")}`),
  SILENCE_MS,
);
await runAll();
clearInterval(silence);
process.exitCode = printSum() ? 0 : 1;

function refuse(reason: string): never {
  console.error(`test/run.ts: ${reason}`);
  process.exit(64);
}

/** The seed is empty for the fixed seeds. An open file keeps its seed, so that a luckier one cannot hide a failure. */
function seedOf(file: string): string {
  if ("MUFAKAT_TEST_SEED" in process.env) return String(testSeed);
  return isFull ? (openSeeds.get(file) ?? freshSeed) : "";
}

function nameOf(seed: string): string {
  return seed === "" ? "fixed" : `MUFAKAT_TEST_SEED=${seed}`;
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

/**
 * One lane prefers the jobs that compute, and the others prefer those that start nodes and often wait for them. A further
 * lane runs the background jobs, and the others join it when they have nothing left.
 */
async function runAll(): Promise<void> {
  const background = jobs.filter((job) => job.isBackground);
  const [withNodes, others] = [true, false].map((wanted) =>
    jobs.filter((job) => !job.isBackground && !runsAlone(job) && job.name.startsWith("integration/") === wanted),
  ) as [Job[], Job[]];
  // Outside the quick tier, also unit tests may need the releases' sources.
  const isQuick = files.every((file) => tierOf(file) === "quick");
  const built = !isQuick || withNodes.length > 0 ? build(isQuick ? "quick" : suite) : Promise.resolve();
  const drain = async (queue: Job[], ready?: Promise<void>): Promise<void> => {
    await ready;
    for (let job = queue.shift(); job !== undefined; job = queue.shift()) await run(job);
  };
  const lane = async (_: unknown, number: number): Promise<void> => {
    if (number === 0) await drain(others, isQuick ? undefined : built);
    await drain(withNodes, built);
    await drain(others);
    await drain(background);
  };
  await Promise.all([drain(background), ...Array.from({ length: lanes }, lane)]);
  await drain(jobs.filter(runsAlone));
}

async function build(extent: string): Promise<void> {
  const step = { name: "the build" };
  running.add(step);
  const child = Bun.spawn([process.execPath, "test/runner/prepare.ts", extent], { cwd: projectRoot, stderr: "pipe" });
  process.on("exit", () => child.kill());
  const [code, errors] = await Promise.all([child.exited, new Response(child.stderr).text()]);
  if (code !== 0) throw new Error(`cannot build what the tests need:\n${errors}`);
  running.delete(step);
}

async function run(job: Job): Promise<void> {
  running.add(job);
  // A name filter leaves most jobs without a test.
  const extra = flags.length === 0 ? [] : ["--pass-with-no-tests", ...flags];
  const ended = await runJob({ ...job, flags: [...job.flags, ...extra] });
  running.delete(job);
  // Bun reports the tests that a name filter leaves out as skipped.
  const skipped = flags.length === 0 ? ended.skipped : [];
  const failed = [...ended.failed, ...(isFull ? unexpectedSkips(skipped, ended.output) : [])];
  const outcome = { ...ended, skipped, failed };
  outcomes.push(outcome);
  if (failed.length > 0) {
    console.log(outcome.output);
    const seed = job.environment["MUFAKAT_TEST_SEED"] ?? "";
    failedJobs.set(seed, [...(failedJobs.get(seed) ?? []), job.name]);
  } else if (isRecorded) openFiles.close(job.files);
  console.log(`${String(outcomes.length).padStart(3)}/${jobs.length} ${lineOf(outcome)}`);
  silence.refresh();
}

function lineOf({ name, passed, failed, skipped, seconds, processorSeconds }: Outcome): string {
  const verdict = failed.length > 0 ? "FAIL" : passed > 0 ? "ok" : "skip";
  const [tests, wall, processor] = [passed + failed.length, seconds, processorSeconds].map((figure) =>
    figure.toFixed(0).padStart(4),
  );
  const note = skipped.length > 0 ? `, ${skipped.length} skipped (reasons at the end)` : "";
  return `${verdict.padEnd(4)} ${name.padEnd(32)} ${tests} tests ${wall} s ${processor} s CPU${note}`;
}

/** Repeats the failures, because a CI service may keep only the end of a log. Returns whether the run passed. */
function printSum(): boolean {
  for (const { name, failed, output } of outcomes) {
    if (failed.length > 0 && jobs.length > 1) console.log(`\n== ${name}\n${output.slice(-REPEATED_CHARACTERS)}`);
  }
  const sum = (figure: "passed" | "processorSeconds") => outcomes.reduce((total, each) => total + each[figure], 0);
  const failures = outcomes.flatMap((outcome) => outcome.failed);
  const skipped = outcomes.flatMap((outcome) => outcome.skipped);
  console.log();
  if (isFull) {
    const slowest = outcomes.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_JOBS);
    console.log(["The slowest jobs:", ...slowest.map(lineOf)].join("\n  "));
  }
  for (const line of explainSkips(skipped, outcomes.map(({ output }) => output).join("\n"))) console.log(line);
  for (const name of failures) console.log(`FAILED ${name}`);
  for (const [seed, names] of failedJobs) console.log(`Failed jobs (seeds: ${nameOf(seed)}): ${names.join(", ")}`);
  if (sum("passed") + failures.length === 0) console.log("FAILED because no test has run");
  console.log(`The jobs took ${process.uptime().toFixed(0)} s, and ${sum("processorSeconds").toFixed(0)} s of CPU.`);
  console.log(
    `${sum("passed")} passed, ${failures.length} failed${skipped.length === 0 ? "" : `, ${skipped.length} skipped`}`,
  );
  return failures.length === 0 && sum("passed") > 0;
}
