/** The commands that bound job queues, and free their space. */
import { z } from "zod";
import { cleanJobs, dropEvents, type SendCommands } from "../../../api/job-purges.ts";
import { changeJobBound } from "../../../api/jobs.ts";
import { CliError } from "../../support/cli-error.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { defaultedFlag, fieldParser, numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { jobQueueKey, jobQueueParameter } from "./queue-key.ts";

const PURGEABLE = ["waiting", "delayed", "waiting-children", "completed", "failed"] as const;
const parseState = fieldParser("--state", z.enum(PURGEABLE, { error: `must be one of ${PURGEABLE.join(", ")}` }));

export const boundCommand = clientCommand({
  brief: "Show or change the size at which a job queue refuses new jobs",
  details: [
    "The limit applies to each job queue, and counts its jobs in every state, including the finished ones that it keeps. " +
      "In a full queue, jobs still run, finish and retry, and job schedulers go on.",
  ],
  flags: {
    maxBytes: numberFlag(changeJobBound.input, "max_bytes", "Maximum bytes of jobs per queue; 0: no limit", "N"),
  },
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
    const { queues } = await context.call("jobs.list", { prefix: queue, limit: 1 });
    if (queues[0]?.queue !== queue)
      throw new CliError("not_found", `there is no job queue ${queue}: "mufakat jobs ls" lists them.`);
    const send: SendCommands = (input) => context.call("jobs.execute", input, { repeatable: true });
    if (context.flags.events) {
      const purged = await dropEvents(send, queue);
      return context.print({ queue, purged }, plain`deleted ${purged} events from ${queue}\n`);
    }
    const state = context.flags.state as (typeof PURGEABLE)[number];
    let purged = await cleanJobs(send, queue, state);
    if (state === "waiting") purged += await cleanJobs(send, queue, "prioritized");
    context.print({ queue, state, purged }, plain`deleted ${purged} ${state} jobs from ${queue}\n`);
  },
});
