import { unlessGone } from "../../../core/kernel/thrown.ts";
import type { Caller } from "../../../library/client/caller.ts";
import type { Output } from "../../../library/client/operations.ts";
import { POLL } from "../feed.ts";

const SCHEDULER_ROWS = 20;

type Listing = Output<"jobs.schedulers">;
export type Scheduler = Listing["schedulers"][number] & { readonly hasEnded: boolean };

/**
 * As in BullMQ, a scheduler that has ended stays listed with the due time of its last job. The worker that takes a job
 * adds the next one, so a scheduler has ended if its latest job has been taken and it still names that job.
 */
export async function listSchedulers(
  caller: Caller,
  queue: string,
  after: string | undefined,
): Promise<Omit<Listing, "schedulers"> & { readonly schedulers: readonly Scheduler[] }> {
  const list = (): Promise<Listing> => caller.call("jobs.schedulers", { queue, after, limit: SCHEDULER_ROWS }, POLL);
  const first = await list();
  const ended = new Set<string>();
  await Promise.all(
    first.schedulers.map(async (each) => (await isTaken(caller, queue, each)) && ended.add(latestJobOf(each))),
  );
  const { schedulers, ...page } = ended.size === 0 ? first : await list();
  return { ...page, schedulers: schedulers.map((each) => ({ ...each, hasEnded: ended.has(latestJobOf(each)) })) };
}

function latestJobOf({ scheduler, next_at_ms: dueMs }: Listing["schedulers"][number]): string {
  return `repeat:${scheduler}:${dueMs}`;
}

async function isTaken(caller: Caller, queue: string, scheduler: Listing["schedulers"][number]): Promise<boolean> {
  const { iterations, limit = Infinity, end_at_ms: endMs = Infinity, next_at_ms: dueMs } = scheduler;
  const isEndless = limit === Infinity && endMs === Infinity;
  if (isEndless && dueMs > Date.now()) return false;
  const job = await caller.call("jobs.get", { queue, id: latestJobOf(scheduler) }, POLL).catch(unlessGone);
  if (job === undefined || "removed" in job) return true;
  // The worker of an active job may be just about to add the next one.
  if (job.state === "active") return iterations >= limit || Date.now() > endMs;
  return job.started_at_ms !== undefined || job.attempts_made > 0;
}
