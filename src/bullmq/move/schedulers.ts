// A scheduler moves as it is stored, so it keeps its count and its rhythm. Its next job then moves like any other.
import { inspect, isFinished, refused } from "./copy.ts";
import type { Obstacle, Route } from "./routes.ts";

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
  // A worker that had just taken the job has advanced the scheduler. The next pass moves it.
  if ((await from.readScheduler(id))?.nextMs !== scheduler.nextMs) return;

  // BullMQ too knows a scheduler from a repeatable job by its count of iterations.
  let obstacle = "ic" in scheduler.fields ? undefined : LEGACY;
  if (job !== undefined && !isFinished(job)) obstacle ??= (await inspect(routes, route, [job]))[0]?.obstacle;
  const refusal = obstacle === undefined ? await to.putScheduler(scheduler) : undefined;
  if (refusal !== undefined) obstacle = refused(refusal.message);
  if (obstacle !== undefined) {
    route.leftSchedulers.set(id, obstacle);
    route.leftJobs.set(jobId, obstacle);
    return;
  }

  // An application that has started on the target has set the scheduler there, with a next job of its own.
  const isSuperseded = (await to.readScheduler(id))?.nextMs !== scheduler.nextMs;
  if (isSuperseded && job?.state === "delayed" && job.json.attemptsStarted === 0 && job.atMs > Date.now()) {
    await from.drop([{ id: jobId, stamp: job.stamp, maxPending: 0 }]);
  }
  await from.dropScheduler(id);
  route.schedulers += 1;
}
