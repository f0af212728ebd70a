import { jobCommands } from "../jobs/batch.ts";
import { jobCommand, usesReserve } from "../jobs/commands.ts";
import { execute } from "../jobs/execute.ts";
import { jobResult } from "../jobs/results.ts";
import { ByteWriter } from "../kernel/bytes.ts";
import { JOBS_LEVEL, LEVEL_0_4 } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { text } from "../machine/fields.ts";
import type { VariantValue } from "../machine/variants.ts";
import { command } from "./command.ts";
import { jobResults } from "./results.ts";

const scratch = new ByteWriter(64 * 1024);

/** Runs job commands in order, and stops at one entry's limit on work or on the size of results (rule D10). */
export const runJobs = command({
  type: "jobs",
  code: 64,
  since: JOBS_LEVEL,
  keyed: true,
  fields: { prefix: text(0, limits.maxNameBytes), commands: jobCommands },
  // A node of 0.3.0 cannot decode an empty prefix.
  levelOf: ({ prefix, commands }) =>
    commands.reduce((level, each) => Math.max(level, jobCommand.variantOf(each).since), prefix === "" ? LEVEL_0_4 : 0),
  result: jobResults,
  execute({ jobs }, { prefix, commands }) {
    const lastWork = jobs.work + limits.maxJobsPerStep;
    scratch.reset();
    for (const each of commands) {
      const result = execute(jobs, prefix, each);
      if (result === undefined) break;
      jobResult.write(scratch, result);
      if (jobs.work >= lastWork || scratch.length >= limits.maxAnswerBytes) break;
    }
    return { type: "jobResults" as const, bytes: scratch.copy() };
  },
});

export type JobBatch = VariantValue<typeof runJobs>;

/** Whether the commands may use reserved capacity (rule R9). */
export function isReservedBatch({ commands }: Pick<JobBatch, "commands">): boolean {
  return commands.every(usesReserve);
}
