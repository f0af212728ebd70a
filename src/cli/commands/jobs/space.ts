/** The commands that bound job queues, and free their space. */
import { z } from "zod";
import { changeJobBound } from "../../../api/jobs.ts";
import { base64Of } from "../../../api/text/base64.ts";
import { jobCommands } from "../../../core/jobs/batch.ts";
import type { CommandOf, JobCommand } from "../../../core/jobs/commands.ts";
import { type JobState, splitQueueKey } from "../../../core/jobs/fields.ts";
import { type JobResult, jobResult } from "../../../core/jobs/results.ts";
import { assert } from "../../../core/kernel/assert.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { decode, encode } from "../../../core/machine/variants.ts";
import { CliError } from "../../support/cli-error.ts";
import { type ClientContext, clientCommand } from "../../support/definition/client-command.ts";
import { defaultedFlag, fieldParser, numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { jobQueueKey, jobQueueParameter } from "./queue-key.ts";

const PURGEABLE = ["waiting", "delayed", "waiting-children", "completed", "failed"] as const;
const parseState = fieldParser("--state", z.enum(PURGEABLE, { error: `must be one of ${PURGEABLE.join(", ")}` }));

export const boundCommand = clientCommand({
  brief: "Show or change the size at which a job queue refuses new jobs",
  details: [
    "The bound holds for each job queue, and counts its jobs in every state, also the finished ones that it keeps. " +
      "In a full queue, jobs still run, finish and retry, and job schedulers go on.",
  ],
  flags: { maxBytes: numberFlag(changeJobBound.input, "max_bytes", "Bytes of all jobs per queue; 0: no bound", "N") },
  async run(context) {
    const { maxBytes: max_bytes } = context.flags;
    const call =
      max_bytes === undefined
        ? context.call("jobs.bound", {})
        : context.call("jobs.setBound", { max_bytes }, { repeatable: true });
    const found = await call.catch(explainUnknownBound);
    const bound =
      found.max_bytes === 0 ? "job queues have no bound" : `a job queue is full at ${found.max_bytes} bytes`;
    context.print(
      found,
      `${bound}\n${found.partial ? "Some shards have another bound: repeat the last change.\n" : ""}`,
    );
  },
});

function explainUnknownBound(error: unknown): never {
  if (!(error instanceof CliError) || error.code !== "not_found") throw error;
  throw new CliError("feature_level", "A node's release has no bound for jobs: upgrade all nodes to 0.6.0 or later.");
}

export const purgeCommand = clientCommand({
  brief: "Delete a job queue's waiting jobs, or those of another state",
  details: [
    "Works like `queue.clean`. It keeps running jobs, the next job of each scheduler, and jobs that arrive meanwhile.",
  ],
  args: [jobQueueParameter],
  flags: {
    state: defaultedFlag(`Which jobs to delete: ${PURGEABLE.join(", ")}`, "STATE", parseState, "waiting"),
    events: switchFlag("Delete the queue's events instead of jobs"),
  },
  async run(context, name) {
    const queue = jobQueueKey(name);
    if (context.flags.events) {
      const purged = await dropEvents(context, queue);
      return context.print({ queue, purged }, plain`deleted ${purged} events from ${queue}\n`);
    }
    const state = context.flags.state as JobState;
    let purged = await clean(context, queue, state);
    if (state === "waiting") purged += await clean(context, queue, "prioritized");
    context.print({ queue, state, purged }, plain`deleted ${purged} ${state} jobs from ${queue}\n`);
  },
});

/** @returns how many jobs it deleted */
async function clean(context: ClientContext, key: string, state: JobState): Promise<number> {
  const { prefix, queue } = splitQueueKey(key);
  const sweep = { type: "sweep", queue, action: "clean", state, untilMs: undefined, limit: undefined } as const;
  let count = 0;
  for (let cursor: CommandOf<"sweep">["cursor"]; ;) {
    const result = await runStep(context, prefix, { ...sweep, cursor });
    assert(result.type === "swept", "a shard never refuses to clean");
    count += result.ids.length;
    if (result.cursor === undefined) return count;
    cursor = result.cursor;
  }
}

/** Ends with the first step that is not full, so that it does not follow a busy queue indefinitely. */
async function dropEvents(context: ClientContext, key: string): Promise<number> {
  const { prefix, queue } = splitQueueKey(key);
  for (let count = 0; ;) {
    const result = await runStep(context, prefix, { type: "trimEvents", queue, keep: 0 });
    assert(result.type === "count", "a shard never refuses to trim");
    count += result.count;
    if (result.count < limits.maxJobsPerStep) return count;
  }
}

/** Repeats the command while other work of the shard comes first (rule J5). */
async function runStep(context: ClientContext, prefix: string, command: JobCommand): Promise<JobResult> {
  const input = { key_prefix: prefix, commands: base64Of(encode(jobCommands, [command])) };
  for (;;) {
    const { results } = await context.call("jobs.execute", input, { repeatable: true });
    if (results !== "") return decode(jobResult, Buffer.from(results, "base64"));
  }
}
