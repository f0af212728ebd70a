import { dropPostponedJobs, forgetCompletions, releaseParents } from "../job-commands.ts";
import type { Plants } from "../plant.ts";
import { rewriting } from "./queues.ts";

/** Faults in job queues (rules J1–J3). All nodes have the same fault. */
export const jobPlants: Plants = {
  "postponed-jobs-dropped": {
    jobs: true,
    rules: ["J1"],
    breaks: "a job that should be tried again later is deleted",
    check: "J1 confirmed jobs are never lost",
    queueMachine: (machine) => rewriting(machine, dropPostponedJobs),
  },
  "completions-forgotten": {
    jobs: true,
    rules: ["J2"],
    breaks: "a completion is confirmed, but the job waits again",
    check: "J2 a job completes once",
    queueMachine: (machine) => rewriting(machine, forgetCompletions),
  },
  "hasty-parents": {
    jobs: true,
    rules: ["J3"],
    breaks: "a parent does not wait for its children",
    check: "J3 a parent starts after its children",
    queueMachine: (machine) => rewriting(machine, releaseParents),
  },
};
