import type { StateMachine } from "../../../src/node/engine/consensus/state-machine.ts";
import { execute } from "../../../src/core/jobs/execute.ts";
import type { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import type { ShardResult } from "../../../src/core/shard/results.ts";
import { SIM_PREFIX } from "../../../src/sim/checks/job-judge.ts";
import { withApply } from "../machines.ts";
import { COMPLETE_AND_DELETE, dropPostponedJobs, forgetCompletions, releaseParents } from "../job-commands.ts";
import type { Plants } from "../plant.ts";
import { rewriting } from "./queues.ts";
import { LAST_RELEASE } from "../../../src/cli/commands/sim/flags.ts";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";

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
  "upgrade-drops-running-jobs": {
    upgradeFrom: LAST_RELEASE,
    workers: true,
    jobs: true,
    cache: true,
    rules: ["J1", "R7"],
    breaks: "the entry that raises a shard from the base level deletes the jobs that are running",
    check: "J1 confirmed jobs are never lost",
    queueMachine: droppingJobsAtUpgrade,
  },
};

function droppingJobsAtUpgrade(machine: ShardMachine): StateMachine<ShardResult> {
  return withApply<ShardResult>(machine, (entry, emit) => {
    const previousLevel = machine.featureLevel;
    machine.apply(entry, emit);
    if (previousLevel !== BASE_LEVEL || machine.featureLevel === previousLevel) return;
    const { jobs } = machine["state"].tables;
    for (const row of jobs.tables.queues.range({ scope: 0 }, { limit: Infinity })) {
      const queue = row.id.slice(`${SIM_PREFIX}:`.length);
      for (const { id } of jobs.tables.jobs.range({ scope: row.head.serial, list: "active" }, { limit: Infinity })) {
        // The token "0" overrides any lock.
        const lock = { queue, id, token: "0" };
        execute(jobs, SIM_PREFIX, {
          ...lock,
          ...COMPLETE_AND_DELETE,
          wallMs: 0,
          stacktrace: undefined,
          next: undefined,
        });
      }
    }
  });
}
