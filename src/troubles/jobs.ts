import type { Output } from "../library/client/operations.ts";
import { bytes, count, duration, exact, plural } from "../api/text/figures.ts";
import type { Obstacles } from "./obstacles.ts";
import { describeBacklog, OLD_BACKLOG_MS, sentences, type Trouble } from "./trouble.ts";

export type JobQueue = Output<"jobs.list">["queues"][number];

/** A job that waits for a descendant that will never complete by itself. */
export interface StuckFlow {
  readonly parent: string;
  readonly child: { readonly queue: string; readonly id: string };
  /** False if the child no longer exists. */
  readonly hasFailed: boolean;
}

export interface JobQueueFacts {
  readonly obstacles?: Obstacles;
  readonly stats?: Output<"jobs.stats"> | undefined;
  readonly flow?: StuckFlow | undefined;
}

const FULL_SHARD =
  "Its shard is at a fixed limit on jobs, and refuses new ones for all its queues. This queue is the largest, so remove its finished jobs.";

export function jobQueueTroubles(queue: JobQueue, { obstacles, stats, flow }: JobQueueFacts = {}): Trouble[] {
  const { queue: name, waiting, active, failed, oldest_waiting_ms: oldestMs } = queue;
  const found: Trouble[] = [];
  const add = (
    kind: Trouble["kind"],
    state: string,
    weight: number,
    detail: string,
    cause: Partial<Trouble> = {},
  ): void => void found.push({ kind, subsystem: "jobs", name, state, weight, detail, ...cause });
  // An overdue delayed job also counts as backlog, because it stays `delayed` until a worker promotes it.
  const state = waiting > 0 ? "waiting" : active > 0 && oldestMs === 0 ? "active" : "delayed";
  const backlog = describeBacklog(waiting, "job", oldestMs);
  if (queue.full) add("full", "all", 0, sentences("New jobs are refused.", stats && describeSize(stats)));
  if (obstacles?.full_job_shards.includes(name)) add("refused", "all", 0, FULL_SHARD);
  if (flow)
    add("stuck_flow", "waiting_children", queue.waiting_children, describeFlow(flow), {
      id: flow.parent,
      failedChild: flow.hasFailed ? flow.child : undefined,
    });
  const [stopped, ...others] = obstacles?.stopped_schedulers.filter((each) => each.queue === name) ?? [];
  if (stopped) {
    const detail = sentences(
      `Scheduler ${stopped.scheduler} has no next job. Its last one was due ${duration(stopped.stopped_ms)} ago.`,
      others.length > 0 && `The same holds for ${plural(others.length, "other scheduler")}.`,
    );
    add("stopped_scheduler", "all", stopped.stopped_ms, detail, { scheduler: stopped.scheduler });
  }
  if (failed > 0) add("failed", "failed", failed, `${plural(failed, "job")} failed.`);
  if (queue.paused) add("paused", "waiting", waiting, backlog);
  else if (queue.no_worker)
    add(
      "no_worker",
      state,
      oldestMs,
      state === "active" ? `${plural(active, "active job")} lost the worker.` : backlog,
    );
  else if (oldestMs >= OLD_BACKLOG_MS)
    add("backlog", state, oldestMs, sentences(backlog, stats && backlogCause(stats)));
  return found;
}

function describeSize({ bytes: used, max_bytes: most, completed, failed }: Output<"jobs.stats">): string {
  return `The queue holds ${bytes(used)} of at most ${bytes(most)}, with ${plural(completed + failed, "finished job")}.`;
}

function describeFlow({ parent, child, hasFailed }: StuckFlow): string {
  return `Job ${parent} waits for job ${child.id} of ${child.queue}, which ${hasFailed ? "has failed" : "no longer exists"}.`;
}

function backlogCause(stats: Output<"jobs.stats">): string {
  const { concurrency, active, rate_limit: rate, rate_limited_ms: limitedMs } = stats;
  if (concurrency !== undefined && active >= concurrency)
    return `The queue allows only ${plural(concurrency, "active job")}.`;
  if (limitedMs > 0) {
    return rate === undefined
      ? `A worker's rate limit holds for another ${duration(limitedMs)}.`
      : `The rate limit allows only ${count(rate.max)} per ${exact(rate.duration_ms)}.`;
  }
  return active > 0 ? `The workers are busy with ${plural(active, "job")}.` : "Its workers take no job.";
}
