/** Splits test files into jobs, and puts the jobs in order. */
import { dirname } from "node:path";
import type { Job } from "./job.ts";
import { tierOf } from "./tiers.ts";

// Deadlines catch hangs. They leave room for a machine that is several times slower than usual.
const MINUTE_MS = 60_000;

/** These jobs take longest. They start first, so that a run does not end with one of them alone. */
const LONGEST =
  /^integration\/\w+\/(torture|python|npm|compose|containers|snapshots|upgrade|runbook|released|backup|bench)/;

/**
 * JavaScriptCore's options for processes that live for seconds. By default, they would spend a quarter of their processor
 * time on optimizing code that never repays it, and on helper threads that find no idle core.
 */
export const SHORT_LIVED = {
  BUN_JSC_useFTLJIT: "0",
  BUN_JSC_useConcurrentJIT: "0",
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_numberOfGCMarkers: "1",
};

/** Nodes and commands compute even less than a test in memory does. The releases restart themselves without the last. */
const MOSTLY_IDLE = {
  ...SHORT_LIVED,
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "20000",
  BUN_JSC_thresholdForOptimizeAfterLongWarmUp: "20000",
  BUN_JSC_thresholdForOptimizeSoon: "20000",
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "500000",
};

/** These jobs run nodes with the options that they have in production. */
const AS_IN_PRODUCTION = /^integration\/\w+\/(torture|executable|up|demo)$/;

/**
 * These jobs run alone, after the others, because a share of the machine starves their nodes. `upgrade` restarts them under a
 * steady load. `bench-compare` runs twelve at once, which must renew their leases each second. `compose` starts nine containers,
 * and all containers together get only one job's share. `torture-soak` needs most of a core to keep its pace. Wine and qemu
 * slow nodes down several times.
 */
export function runsAlone({ name }: Job): boolean {
  return /^integration\/\w+\/(upgrade|bench-compare|compose|local-compose|torture-soak|windows|arm64)$/.test(name);
}

export interface Conditions {
  /** The value of MUFAKAT_TEST_SEED, or nothing for the fixed seeds. */
  readonly seed: string;
  /** Whether test clusters wait longer than in production before they hold an election. */
  readonly isPatient: boolean;
}

export function jobsOf(files: readonly string[], { seed, isPatient }: Conditions): Job[] {
  const shared = { ...(seed !== "" && { MUFAKAT_TEST_SEED: seed }), ...(isPatient && { MUFAKAT_TEST_PATIENT: "1" }) };
  // A job has the same files whichever suite runs it, so that it behaves the same.
  const groups = Map.groupBy(files, (file) => `${tierOf(file)} ${jobName(file)}`);
  const jobs = [...groups.values()].map((own): Job => {
    const [first = ""] = own;
    const [name, tier] = [jobName(first), tierOf(first)];
    // Simulated time does not depend on the machine's load.
    const isBackground = tier !== "quick" && name.startsWith("simulation/");
    return {
      name,
      files: own,
      flags: [`--timeout=${(isBackground ? 20 : 2) * MINUTE_MS}`],
      deadlineMs: (tier === "long" || isBackground ? 90 : 20) * MINUTE_MS,
      isBackground,
      // The long simulations compute for minutes, which repays every optimization.
      environment: { ...shared, ...(!isBackground && environmentOf(name)) },
    };
  });
  return jobs.toSorted((a, b) => Number(LONGEST.test(b.name)) - Number(LONGEST.test(a.name)));
}

function environmentOf(name: string): Job["environment"] {
  if (AS_IN_PRODUCTION.test(name)) return {};
  return name.startsWith("integration/") ? MOSTLY_IDLE : SHORT_LIVED;
}

/** The files of a job share a process, which loads and compiles the sources only once. */
function jobName(file: string): string {
  const path = file.replace(/^test\/|\.test\.tsx?$/g, "");
  return /^(integration|simulation)\//.test(path) ? path : dirname(path);
}
