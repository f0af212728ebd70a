// A scheduler is copied exactly as stored, so it keeps its iteration count and its timing. Its next job then moves like
// any other job.
import { inspect, isFinished, refused } from "./copy.ts";
import { noteTargetWrites } from "./lost-writes.ts";
import type { Obstacle, Route } from "./routes.ts";
import type { Store, StoredJob, StoredScheduler } from "./store.ts";

const LEGACY: Obstacle = {
  reason: "legacy_repeat",
  message: "BullMQ 5 made this with the option `repeat`. Replace it with `upsertJobScheduler`, and remove it.",
};

export async function moveScheduler(routes: readonly Route[], route: Route, id: string): Promise<void> {
  const { from, to } = route;
  const scheduler = await from.readScheduler(id);
  if (scheduler === undefined) return;
  const jobId = `repeat:${id}:${scheduler.nextMs}`;
  const [job] = await from.read([jobId]);
  // A worker took the job just now and has advanced the scheduler. Leave the scheduler to the next pass.
  if ((await from.readScheduler(id))?.nextMs !== scheduler.nextMs) return;

  // Only a scheduler has `ic`, its count of iterations. BullMQ tells it from a legacy repeatable job in the same way.
  let obstacle = "ic" in scheduler.fields ? undefined : LEGACY;
  if (job !== undefined && !isFinished(job)) {
    obstacle ??= (await inspect(routes, route, [job]))[0]?.obstacle ?? (await reservePlace(route, scheduler, job));
  }
  const refusal = obstacle === undefined ? await to.putScheduler(scheduler) : undefined;
  if (refusal !== undefined) obstacle = refused(refusal.message);
  if (obstacle !== undefined) {
    route.leftSchedulers.set(id, obstacle);
    route.leftJobs.set(jobId, obstacle);
    return;
  }

  // If the application already runs on the target, it may have created this scheduler there, with its own next job. The
  // source's future job is then dropped instead of moved.
  const isSuperseded = (await to.readScheduler(id))?.nextMs !== scheduler.nextMs;
  await noteTargetWrites(route);
  if (isSuperseded && job?.state === "delayed" && job.json.attemptsStarted === 0 && job.atMs > Date.now()) {
    await from.drop([{ id: jobId, stamp: job.stamp, maxPending: 0 }]);
  }
  await from.dropScheduler(id);
  if (job !== undefined) route.journal.forget([job]);
  route.schedulers += 1;
}

/**
 * Records in the `CopyJournal` that the scheduler's job will be copied, unless the target has a scheduler with the same
 * id.
 */
async function reservePlace(
  { to, journal }: Route,
  scheduler: StoredScheduler,
  job: StoredJob,
): Promise<Obstacle | undefined> {
  const other = await to.readScheduler(scheduler.id);
  if (other === undefined) {
    await journal.record([job]);
    return undefined;
  }
  // An interrupted move may have copied the scheduler, and not yet its job.
  const isCopy = journal.has(job) && other.nextMs === scheduler.nextMs;
  return isCopy ? undefined : findConflict(to, scheduler, other);
}

/**
 * Handles a scheduler id that exists in both queues while the source's scheduler has an unfinished job. Returns an
 * obstacle if the target's scheduler cannot take over, because it has ended or may already have run that job.
 */
async function findConflict(
  to: Store,
  { id, nextMs }: StoredScheduler,
  other: StoredScheduler,
): Promise<Obstacle | undefined> {
  const [next] = await to.read([`repeat:${id}:${other.nextMs}`]);
  if (next === undefined || isFinished(next)) {
    const message = `The target's scheduler ${id} has ended, and this one has not. Remove one of them with removeJobScheduler.`;
    return { reason: "id_taken", message };
  }
  const { ic: iterations, every } = other.fields;
  const isInStep = !every || (other.nextMs - nextMs) % Number(every) === 0;
  const mayHaveRun = isInStep && Number(iterations) > 1 && nextMs < Math.min(other.nextMs, Date.now());
  if (!mayHaveRun || (await to.read([`repeat:${id}:${nextMs}`]))[0] !== undefined) return undefined;
  const message = `The target's scheduler ${id} may already have run the job that is due here. Remove the scheduler and that job from the source. If the job has not run, add it to the target yourself.`;
  return { reason: "id_taken", message };
}
