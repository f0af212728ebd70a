/** The commands that bound job queues, and free their space. */
import { z } from "zod";
import { dropEvents } from "../../../api/job-purges.ts";
import type { JobStateName } from "../../../api/job-queue/fields.ts";
import { changeJobBound } from "../../../api/jobs.ts";
import { CliError } from "../../support/cli-error.ts";
import { checkJobQueueName } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { fieldParser, numberFlag, optionalFlag, switchFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { follow } from "../search/follow.ts";
import { awaitedText, KEPT_JOBS, letParentRunFlag, nameFlag } from "./bulk.ts";
import { callJobs } from "./requests.ts";
import { jobQueueKey, jobQueueParameter } from "./queue-key.ts";

const PURGEABLE = ["waiting", "delayed", "waiting-children", "completed", "failed"] as const;
const parseState = fieldParser("--state", () =>
  z.enum([...PURGEABLE, "waiting_children"], { error: `must be one of ${PURGEABLE.join(", ")}` }),
);

export const boundCommand = clientCommand({
  brief: "Show or change the size at which a job queue refuses new jobs",
  details: [
    "The limit applies to each job queue, and counts its jobs in every state, including the finished ones that it keeps. " +
      "In a full queue, jobs still run, finish and retry, and job schedulers go on.",
  ],
  flags: {
    maxBytes: numberFlag(changeJobBound, "max_bytes", "Maximum bytes of jobs per queue; 0: no limit", "N"),
  },
  async run(context) {
    const { maxBytes: max_bytes } = context.flags;
    const call =
      max_bytes === undefined
        ? context.call("jobs.bound", {})
        : context.call("jobs.setBound", { max_bytes }, { repeatable: true });
    const found = await call;
    const bound =
      found.max_bytes === 0 ? "job queues have no bound" : `a job queue is full at ${found.max_bytes} bytes`;
    context.print(
      found,
      `${bound}\n${found.partial ? "Some shards have another bound: repeat the last change.\n" : ""}`,
    );
  },
});

export const purgeCommand = clientCommand({
  brief: "Delete all jobs of one state with their children, or a job queue's events",
  details: [KEPT_JOBS],
  args: [jobQueueParameter],
  flags: {
    state: optionalFlag(`Which jobs to delete: ${PURGEABLE.join(", ")}`, "STATE", parseState),
    events: switchFlag("Delete the queue's events instead of jobs"),
    letParentRun: letParentRunFlag,
  },
  async run(context, name) {
    const { state, events, letParentRun } = context.flags;
    if ((state !== undefined) === events) {
      throw new CliError("usage", `Say what to delete: either --state ${PURGEABLE.join(", ")}, or --events.`);
    }
    const queue = jobQueueKey(name);
    await checkJobQueueName(context, queue);
    if (state === undefined) {
      const purged = await dropEvents((input) => context.call("jobs.execute", input, { repeatable: true }), queue);
      return context.print({ queue, purged }, plain`deleted ${purged} events from ${queue}\n`);
    }
    const fields = { queue, state: state.replace("-", "_") as JobStateName, all: true };
    const let_parent_run = letParentRun || (await hasParents(context, queue, state)) ? letParentRun : undefined;
    const done = { purged: 0, awaited: 0 };
    await follow(context, {
      step: "deleting",
      request: (after) =>
        callJobs(context, "jobs.removeMatches", { ...fields, let_parent_run, after })
          .catch(explainUnknownGuard)
          .catch(nameFlag),
      take({ count, awaited = 0 }) {
        done.purged += count;
        done.awaited += awaited;
        return true;
      },
    });
    const { purged, awaited } = done;
    const summary = plain`deleted ${purged} ${state} jobs from ${queue}`;
    context.print({ queue, state, purged, awaited: awaited || undefined }, `${summary}${awaitedText(awaited)}\n`);
  },
});

/** Nodes of 0.7.0 would let these parents run, and refuse a request that asks them not to. */
async function hasParents(context: ClientContext, queue: string, state: string): Promise<boolean> {
  return state !== "completed" && (await callJobs(context, "jobs.stats", { queue })).waiting_children > 0;
}

function explainUnknownGuard(error: unknown): never {
  if (!(error instanceof CliError) || error.code !== "bad_request" || !error.message.includes("let_parent_run"))
    throw error;
  throw new CliError("feature_level", "Purging a queue with flows needs nodes of 0.8.0: upgrade them.");
}
