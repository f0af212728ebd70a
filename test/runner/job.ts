/** Runs one `bun test` process and collects its result. */
import { closeSync, existsSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { projectRoot } from "../support/source-files.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";
import { readReport, type Report } from "./report.ts";
import { platform, signalGroup } from "../../src/node/io/platform.ts";

export interface Job {
  readonly name: string;
  /** Paths from the project's root. */
  readonly files: readonly string[];
  /** Flags for `bun test`. */
  readonly flags: readonly string[];
  /** When the job counts as hung. */
  readonly deadlineMs: number;
  /** Runs at low priority, on the processor time that other jobs leave. */
  readonly isBackground: boolean;
  /** Variables for the job and all processes that it starts. */
  readonly environment: Readonly<Record<string, string>>;
}

export interface Outcome extends Report {
  readonly name: string;
  readonly output: string;
  readonly seconds: number;
  /** Includes the processes that the job started and waited for. */
  readonly processorSeconds: number;
}

const BACKGROUND_NICENESS = "8";

/** The process groups of the running jobs. */
const groups = new Set<number>();

/**
 * Each job gets its own session. Its leftover nodes can then be killed as a group, and Linux shares the processor between
 * sessions, so one job's load cannot starve the low-priority snapshot threads of another. On Windows, a child that is not
 * detached ends with its parent.
 */
export async function runJob({ name, files, flags, deadlineMs, isBackground, environment }: Job): Promise<Outcome> {
  using folder = temporaryDirectory();
  const log = join(folder.path, "log");
  const xml = join(folder.path, "report.xml");
  const command = [process.execPath, "test", "--only-failures", "--reporter=junit", `--reporter-outfile=${xml}`];
  if (isBackground && Bun.which("nice") !== null) command.unshift("nice", "-n", BACKGROUND_NICENESS);
  const startMs = performance.now();
  const file = openSync(log, "a");
  const child = Bun.spawn([...command, ...files.map((path) => resolve(projectRoot, path)), ...flags], {
    cwd: projectRoot,
    env: { ...environment, ...process.env },
    stdio: ["ignore", file, file],
    detached: platform.hasSignals,
  });
  closeSync(file);
  groups.add(child.pid);
  if (isBackground) lowerSessionPriority(child.pid);
  const deadline = setTimeout(() => {
    for (const group of withDescendants(new Set([child.pid]))) killGroup(group);
    child.kill("SIGKILL");
  }, deadlineMs);
  await child.exited;
  clearTimeout(deadline);
  killGroup(child.pid);
  const seconds = (performance.now() - startMs) / 1000;
  const report = readReport(existsSync(xml) ? readFileSync(xml, "utf8") : "");
  const output = readFileSync(log, "utf8");
  // Bun writes the report last, and none if the files have no tests.
  const isEarly = !existsSync(xml) && !output.includes("Ran 0 tests across");
  // The report shows no failure for a crash, a hang, an exit or a file that does not load.
  const isBroken = (child.exitCode !== 0 || isEarly) && report.failed.length === 0;
  const end = `ended ${isEarly ? "early " : ""}with ${child.signalCode ?? `exit code ${child.exitCode}`}`;
  return {
    ...report,
    name,
    failed: isBroken ? [`${name}: ${end} after ${Math.round(seconds)} s`] : report.failed,
    output,
    seconds,
    processorSeconds: Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6,
  };
}

/** Kills all running jobs. They are outside the terminal's session, so Ctrl-C does not reach them. */
export function killJobs(): void {
  for (const group of withDescendants(groups)) killGroup(group);
}

/** Adds the process groups that members of these have started, as tests do for servers such as Next.js. */
function withDescendants(roots: ReadonlySet<number>): Set<number> {
  const found = new Set(roots);
  if (found.size === 0 || !platform.hasSignals || Bun.which("ps") === null) return found;
  const table = Bun.spawnSync(["ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid="]).stdout.toString();
  const rows = [...table.matchAll(/(\d+) +(\d+) +(\d+)/g)];
  const groupOf = new Map(rows.map(([, pid, , group]) => [pid, Number(group)]));
  // The loop also visits the groups that it adds.
  for (const known of found) {
    for (const [, , parent, group] of rows) if (groupOf.get(parent) === known) found.add(Number(group));
  }
  return found;
}

function killGroup(group: number): void {
  groups.delete(group);
  if (platform.hasSignals) signalGroup(group, "SIGKILL");
}

/** With Linux's autogroups, `nice` only ranks processes within one session; see sched(7). */
function lowerSessionPriority(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, BACKGROUND_NICENESS);
  } catch {
    // Without autogroups, `nice` is enough.
  }
}
