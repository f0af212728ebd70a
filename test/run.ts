/**
 * Runs a tier of tests as jobs side by side, and prints their sum: `bun test/run.ts quick|long [PART …] [-- FLAGS]`.
 *
 * With parts, such as `unit/raft`, only the tier's files whose paths contain one of them run. Flags go to `bun test`, as
 * in `-- -t "a name"`. MUFAKAT_TEST_JOBS sets how many jobs run at once.
 */
import { existsSync, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { type Job, killJobs, type Outcome, runJob } from "./runner/job.ts";
import { jobsOf } from "./runner/plan.ts";
import { explainSkips } from "./runner/report.ts";
import { staleNames, testFiles, tierOf, tiers } from "./runner/tiers.ts";
import { projectRoot } from "./support/source-files.ts";

/** Integration tests often wait for elections and timeouts, so more jobs than cores can run. */
const DEFAULT_JOBS = Math.min(availableParallelism() + 1, 8);
/** After this long without a line, the runner says which jobs still run. */
const SILENCE_MS = 15_000;
/** How much of a failed job's output is printed again at the end. */
const REPEATED_CHARACTERS = 8_000;
const MEMORY_FOLDER = "/dev/shm";
const MIN_MEMORY_BYTES = 4 * 2 ** 30;

const [given, ...inputs] = process.argv.slice(2);
const tier = tiers.find((name) => name === given) ?? refuse(`name a tier: ${tiers.join(" or ")}`);
const separator = inputs.includes("--") ? inputs.indexOf("--") : inputs.length;
const [parts, flags] = [inputs.slice(0, separator), inputs.slice(separator + 1)];
const lanes = Number(process.env["MUFAKAT_TEST_JOBS"] ?? DEFAULT_JOBS);
if (!Number.isInteger(lanes) || lanes < 1) refuse("MUFAKAT_TEST_JOBS must be a positive integer");
const files = testFiles().filter(
  (file) => tierOf(file) === tier && (parts.length === 0 || parts.some((part) => file.includes(part))),
);
if (files.length === 0) refuse(`no path in the ${tier} tier contains ${parts.join(" or ")}; see test/runner/tiers.ts`);
for (const line of staleNames(testFiles())) console.warn(line);

process.on("exit", killJobs);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

keepClusterDataInMemory();
const jobs = jobsOf(files, tier === "long");
const running = new Set<string>();
const outcomes: Outcome[] = [];
console.log(`Running the ${tier} tier: ${files.length} files in ${jobs.length} jobs, ${lanes} at a time.`);
const silence = setInterval(() => console.log(`still running: ${[...running].join(", ")}`), SILENCE_MS);
await runAll();
clearInterval(silence);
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

/**
 * One lane prefers the jobs that compute, and the others prefer those that start nodes and often wait for them.
 * The quick tier's computing lane starts during the build. The long tier's needs the releases' sources.
 */
async function runAll(): Promise<void> {
  const [withNodes, others] = [true, false].map((wanted) =>
    jobs.filter((job) => !job.isBackground && job.name.startsWith("integration/") === wanted),
  ) as [Job[], Job[]];
  const built = tier === "long" || withNodes.length > 0 ? build() : Promise.resolve();
  const drain = async (queue: Job[], ready?: Promise<void>): Promise<void> => {
    await ready;
    for (let job = queue.shift(); job !== undefined; job = queue.shift()) await run(job);
  };
  const lane = async (_: unknown, number: number): Promise<void> => {
    if (number === 0) await drain(others, tier === "long" ? built : undefined);
    await drain(withNodes, built);
    await drain(others);
  };
  await Promise.all([...jobs.filter((job) => job.isBackground).map(run), ...Array.from({ length: lanes }, lane)]);
}

async function build(): Promise<void> {
  running.add("the build");
  const child = Bun.spawn([process.execPath, "test/runner/prepare.ts", tier], { cwd: projectRoot, stderr: "pipe" });
  const [code, errors] = await Promise.all([child.exited, new Response(child.stderr).text()]);
  if (code !== 0) throw new Error(`cannot build what the tests need:\n${errors}`);
  running.delete("the build");
}

async function run(job: Job): Promise<void> {
  running.add(job.name);
  // A name filter leaves most jobs without a test.
  const extra = flags.length === 0 ? [] : ["--pass-with-no-tests", ...flags];
  const outcome = await runJob({ ...job, inputs: [...job.inputs, ...extra] });
  running.delete(job.name);
  outcomes.push(outcome);
  if (outcome.failed.length > 0) console.log(outcome.output);
  console.log(`${String(outcomes.length).padStart(3)}/${jobs.length} ${lineOf(outcome)}`);
  silence.refresh();
}

function lineOf({ name, passed, failed, skipped, seconds, processorSeconds }: Outcome): string {
  const verdict = failed.length > 0 ? "FAIL" : passed > 0 ? "ok" : "skip";
  const [tests, wall, processor] = [passed + failed.length, seconds, processorSeconds].map((figure) =>
    figure.toFixed(0).padStart(4),
  );
  const note = skipped.length > 0 && flags.length === 0 ? `, ${skipped.length} skipped (reasons at the end)` : "";
  return `${verdict.padEnd(4)} ${name.padEnd(32)} ${tests} tests ${wall} s ${processor} s CPU${note}`;
}

/** Repeats the failures, because a CI service may keep only the end of a log. Returns whether the run passed. */
function printSum(): boolean {
  for (const { name, failed, output } of outcomes) {
    if (failed.length > 0 && jobs.length > 1) console.log(`\n== ${name}\n${output.slice(-REPEATED_CHARACTERS)}`);
  }
  const sum = (figure: "passed" | "processorSeconds") => outcomes.reduce((total, each) => total + each[figure], 0);
  const failures = outcomes.flatMap((outcome) => outcome.failed);
  // Bun reports the tests that a name filter leaves out as skipped.
  const skipped = flags.length === 0 ? outcomes.flatMap((outcome) => outcome.skipped) : [];
  console.log();
  for (const line of explainSkips(skipped, outcomes.map(({ output }) => output).join("\n"))) console.log(line);
  for (const name of failures) console.log(`FAILED ${name}`);
  console.log(`The jobs took ${process.uptime().toFixed(0)} s, and ${sum("processorSeconds").toFixed(0)} s of CPU.`);
  console.log(
    `${sum("passed")} passed, ${failures.length} failed${skipped.length === 0 ? "" : `, ${skipped.length} skipped`}`,
  );
  return failures.length === 0 && sum("passed") > 0;
}
