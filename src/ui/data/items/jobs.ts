import type { Input, Output } from "../../../library/client/operations.ts";
import { count } from "../../format.ts";
import { type Filter, type Item, type ItemSource, SEARCH_STEP, type Seen, type State, type Verb } from "./source.ts";

export type Job = Output<"jobs.search">["jobs"][number];
type JobFilter = Omit<Input<"jobs.search">, "queue" | "after" | "limit" | "order">;

export const LET_PARENT_RUN = "Remove, and let its parent run";

export const JOB_STATES: Readonly<Record<Job["state"], Omit<State, "state" | "count">>> = {
  waiting: { label: "Waiting", tone: "plain", order: "next to run first" },
  active: { label: "Active", tone: "accent", order: "in the order in which their locks end" },
  delayed: { label: "Delayed", tone: "warn", order: "next due first" },
  waiting_children: { label: "Waiting for children", tone: "plain", order: "oldest first" },
  completed: { label: "Completed", tone: "good", order: "newest first" },
  failed: { label: "Failed", tone: "bad", order: "newest first" },
};

export function jobSource(stats: Output<"jobs.stats">): ItemSource {
  const { queue, totals } = stats;
  const states = Object.entries(JOB_STATES).map(([state, facts]) => ({
    ...facts,
    state,
    count: stats[state as Job["state"]],
  }));
  return {
    page: "jobs",
    queue,
    noun: "job",
    states,
    failedState: "failed",
    // An active job's progress changes without affecting any counter, so include the time to force a refresh.
    revision: JSON.stringify([states.map((each) => each.count), totals, stats.active > 0 && Date.now()]),
    failedRevision: `${stats.failed} ${totals.failed}`,
    verbs: jobVerbs(queue),
    readAgain: async (caller) => jobSource(await caller.call("jobs.stats", { queue }, SEARCH_STEP)),
    async find(caller, filter, after, limit) {
      const input = { queue, ...(filter as JobFilter), order: "newest", after, limit } as const;
      const { jobs, ...step } = await caller.call("jobs.search", input, SEARCH_STEP);
      return { ...step, items: jobs.map(toItem) };
    },
    errors: (caller, filter, after) =>
      caller.call("jobs.errors", { queue, ...(filter as JobFilter), after }, SEARCH_STEP),
  };
}

export function jobVerbs(queue: string): Verb[] {
  const retry: Verb = {
    label: "Retry",
    pastTense: "Retried",
    states: ["failed"],
    consequence: "A retried job runs again. If it has used up its attempts, it gets one more.",
    isDestructive: false,
    one: { needs: "writer", run: (caller, job) => caller.call("jobs.retry", asSeen(queue, job)) },
    matches: {
      spansStates: false,
      skipReason: "had moved meanwhile",
      run: (caller, filter, request) =>
        caller.call("jobs.retryMatches", { queue, ...(filter as Filter & { state: "failed" }), ...request }),
    },
  };
  const rerun: Verb = {
    ...retry,
    label: "Rerun",
    pastTense: "Reran",
    states: ["completed"],
    consequence: "A completed job runs again, and repeats what it did, such as sending a mail. Its result is lost.",
  };
  const remove: Verb = {
    label: "Remove",
    pastTense: "Removed",
    states: ["waiting", "delayed", "waiting_children", "completed", "failed"],
    consequence:
      "A removed job is deleted permanently, with its data, result and logs, and with its children in a flow.",
    isDestructive: true,
    one: { needs: "writer", run: (caller, job) => caller.call("jobs.remove", asSeen(queue, job)).catch(nameButton) },
    matches: {
      spansStates: true,
      skipReason: "were running or had a running child, were the next job of a scheduler, or had moved meanwhile",
      run: (caller, filter, request) =>
        caller.call("jobs.removeMatches", { queue, ...(filter as JobFilter), all: true, ...request }),
    },
  };
  return [retry, rerun, remove];
}

/** The node's refusal names a field of the API. */
function nameButton(error: unknown): never {
  if (error instanceof Error)
    error.message = error.message.replace("let_parent_run", `"${LET_PARENT_RUN}" on the job's page`);
  throw error;
}

/** The input of an action that the node refuses if the job has changed. The user may be looking at an old row. */
export function asSeen(queue: string, { id, version }: Seen): Pick<Input<"jobs.retry">, "queue" | "id" | "if_version"> {
  return { queue, id, if_version: version };
}

function toItem(job: Job): Item {
  return {
    id: job.id,
    state: job.state,
    version: job.version,
    name: job.name,
    data: job.data.text,
    reason: job.state === "completed" ? undefined : job.reason,
    time: timeOf(job),
    attempts: `${count(job.attempts_made)} of ${count(Math.max(job.attempts, job.attempts_made))}`,
    percent: job.state === "active" ? percentOf(job) : undefined,
  };
}

function timeOf(job: Job): Item["time"] {
  if (job.state === "failed" || job.state === "completed") return [job.state, job.finished_at_ms];
  if (job.state === "active") return ["started", job.started_at_ms];
  return job.state === "delayed" ? ["due", job.due_at_ms] : ["added", job.added_at_ms];
}

/** By BullMQ's convention, a progress that is a number up to 100 is a percentage. */
export function percentOf({ progress }: Job): number | undefined {
  const value = Number(progress?.text);
  return value >= 0 && value <= 100 ? value : undefined;
}
