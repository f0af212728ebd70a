/** Splits test files into jobs, and puts the jobs in order. */
import type { Job } from "./job.ts";

// Deadlines catch hangs. They leave room for a machine that is several times slower than usual.
const MINUTE_MS = 60_000;

/** These jobs take longest. They start first, so that a run does not end with one of them alone. */
const LONGEST = /^integration\/(torture|compose|containers|snapshots|upgrade|runbook|released|backup|bench)/;

export function jobsOf(files: readonly string[], isLong: boolean): Job[] {
  const jobs = [...Map.groupBy(files, (file) => jobName(file, isLong))].map(([name, own]): Job => {
    // Simulated time does not depend on the machine's load.
    const isBackground = isLong && name === "simulation";
    return {
      name,
      inputs: [...own.map((file) => `./${file}`), `--timeout=${2 * MINUTE_MS}`],
      deadlineMs: (isBackground ? 60 : 20) * MINUTE_MS,
      isBackground,
    };
  });
  return jobs.toSorted((a, b) => Number(LONGEST.test(b.name)) - Number(LONGEST.test(a.name)));
}

/** The files of a job share a process, which loads and compiles the sources only once. */
function jobName(file: string, isLong: boolean): string {
  const [, suite = "", first = "", ...rest] = file.replace(/\.test\.tsx?$/, "").split("/");
  if (suite === "integration") return [suite, first, ...rest].join("/");
  return rest.length === 0 || (isLong && suite === "simulation") ? suite : `${suite}/${first}`;
}
