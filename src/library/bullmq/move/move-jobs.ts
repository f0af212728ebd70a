import { setTimeout } from "node:timers/promises";
import * as bullmq from "bullmq";
import { libraryLimits } from "../../limits.ts";
import { checkBullmqVersion } from "../version.ts";
import { readArguments, openRoutes } from "./arguments.ts";
import { isFinished, moveBatch } from "./copy.ts";
import { decideFlows, isUndecided, moveOwed } from "./flows.ts";
import { withWritesChecked } from "./lost-writes.ts";
import { pauseAll, resumeAll } from "./pauses.ts";
import type { Obstacle, Route } from "./routes.ts";
import { moveScheduler } from "./schedulers.ts";
import { countJobs, type List, listAllIds, type ListedIds, listIds, LISTS, readJobs } from "./store.ts";
import type { LeftJob, MoveOptions, MoveProgress, MoveReport, QueuePair } from "./types.ts";

/** Twice BullMQ's default `lockDuration`, so that the locks of a killed worker end within it. */
const ACTIVE_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** After the initial backlog, up to this many further passes move the jobs that were added meanwhile. */
const MAX_LATE_PASSES = 2;

const SCHEDULERS_AND_JOBS = ["repeat", ...LISTS] as const;
const ADDED: Obstacle = {
  reason: "added",
  message: "It was added during the move. Stop its producer, and move again.",
};

type Notify = (route: Route) => Promise<unknown>;

/**
 * Moves the unfinished jobs, schedulers, pause and global limits of each `from` to its `to`, without running a job.
 * Either queue may be on Redis or on mufakat. List all queues of a flow in one call.
 *
 * The queues are paused until the move ends. If it throws or is killed, they stay paused: call it again with the same
 * pairs, and no job is lost or doubled.
 *
 * @returns a report for each pair. A `from` has nothing left to run if its `remaining` is 0.
 * @example
 * ```ts
 * const from = new Queue("mails", { connection: {}, prefix: "old" }, backend(cluster));
 * const to = new Queue("mails", { connection: {} }, backend(cluster));
 * await from.add("welcome", { to: "ana@example.com" });
 * for (const { queue, moved, left } of await moveJobs([{ from, to }])) console.log(queue, moved, left);
 * await Promise.all([from.close(), to.close()]);
 * ```
 */
export async function moveJobs(pairs: readonly QueuePair[], options: MoveOptions = {}): Promise<MoveReport[]> {
  checkBullmqVersion(bullmq.Queue);
  const { activeTimeoutMs = ACTIVE_TIMEOUT_MS, idPrefix, onProgress } = readArguments(pairs, options);
  const notify: Notify = async (route) => onProgress?.(await readProgress(route));
  const routes = await openRoutes(pairs, idPrefix);

  const reports = await withWritesChecked(routes, ["from", "to"], async () => {
    await pauseAll(routes);
    const deadlineMs = performance.now() + activeTimeoutMs;
    for (const route of routes) await awaitWorkers(route, deadlineMs, notify);
    await moveAll(routes, notify);
    return Promise.all(routes.map(buildReport));
  });
  await resumeAll(routes);
  return reports;
}

async function moveAll(routes: readonly Route[], notify: Notify): Promise<void> {
  const backlogs = await Promise.all(
    routes.map(async (route) => ({ route, lists: await listAllIds(route.from, SCHEDULERS_AND_JOBS) })),
  );
  for (const { route, lists } of backlogs) await moveBacklog(routes, route, lists, notify);
  for (let pass = 0, foundWork = true; foundWork && pass < MAX_LATE_PASSES; pass++) {
    foundWork = false;
    for (const { route, lists } of backlogs) {
      // Without this bound, a producer that is faster than the move would make each pass longer than the last.
      const most = lists.reduce((sum, { ids }) => sum + ids.length, 0) + libraryLimits.maxLateMovedJobs;
      for (const list of SCHEDULERS_AND_JOBS) if (await moveList(routes, route, list, most, notify)) foundWork = true;
    }
  }
  await moveOwed(routes);
}

/** Waits until no job has a lock. A live worker finishes its job, and a dead worker's lock ends. */
async function awaitWorkers(route: Route, deadlineMs: number, notify: Notify): Promise<void> {
  for (; ; await setTimeout(POLL_MS)) {
    const before = route.running;
    const [ids = []] = await route.from.backend.getRanges(["active"], 0, -1);
    route.running = 0;
    for await (const { jobs } of readJobs(route.from, ids)) {
      route.running += jobs.filter(({ state }) => state === "active").length;
    }
    if (route.running !== before) await notify(route);
    if (route.running === 0 || performance.now() >= deadlineMs) return;
  }
}

/**
 * Moves the initial backlog by job id instead of by list position, because new jobs can enter a list at its front. If
 * they pushed an older job out of the range, that job could stay in both stores after an interruption, or be separated
 * from its scheduler.
 */
async function moveBacklog(
  routes: readonly Route[],
  route: Route,
  lists: readonly ListedIds[],
  notify: Notify,
): Promise<void> {
  for (const { list, ids } of lists) {
    for (let start = 0; start < ids.length; start += libraryLimits.maxMovedJobs) {
      await movePage(routes, route, list, ids.slice(start, start + libraryLimits.maxMovedJobs), notify);
    }
  }
}

/**
 * Moves entries from the front of the list: as many as it has now, up to `most`.
 * @returns whether it tried to move any
 */
async function moveList(
  routes: readonly Route[],
  route: Route,
  list: List | "repeat",
  most: number,
  notify: Notify,
): Promise<boolean> {
  let foundWork = false;
  const count = Math.min(await countJobs(route.from, [list]), most);
  for (let unread = count, start = 0; unread > 0; unread -= libraryLimits.maxMovedJobs) {
    const page = (await listIds(route.from, list, start)).slice(0, unread);
    if (await movePage(routes, route, list, page, notify)) foundWork = true;
    start += page.filter((id) => route.leftOf(list).has(id)).length;
  }
  return foundWork;
}

/** @returns whether it tried to move any job or scheduler */
async function movePage(
  routes: readonly Route[],
  route: Route,
  list: List | "repeat",
  page: readonly string[],
  notify: Notify,
): Promise<boolean> {
  const ids = page.filter((id) => !route.leftOf(list).has(id));
  if (ids.length === 0) return false;
  if (list === "repeat") await Promise.all(ids.map((id) => moveScheduler(routes, route, id)));
  else await moveListed(routes, route, ids);
  await notify(route);
  return true;
}

async function moveListed(routes: readonly Route[], route: Route, ids: readonly string[]): Promise<void> {
  for await (const { jobs, missing } of readJobs(route.from, ids)) {
    // Redis can evict a job and keep its id in a list.
    if (missing.length > 0) await route.from.drop(missing.map((id) => ({ id, stamp: "", maxPending: 0 })));
    const movable = jobs.filter((job) => !isFinished(job) && !route.leftJobs.has(job.json.id));
    if (movable.some((job) => isUndecided(route, job))) {
      await decideFlows(routes, route, movable);
      // A child that was still running may have changed its parent, so the jobs are read again.
      await moveListed(
        routes,
        route,
        movable.map(({ json }) => json.id),
      );
    } else await moveBatch(routes, route, movable);
  }
}

async function readProgress({ from, moved, schedulers, running }: Route): Promise<MoveProgress> {
  const remaining = await countJobs(from, SCHEDULERS_AND_JOBS);
  return { queue: from.backend.qualifiedName, moved, schedulers, remaining, running };
}

/** Lists the jobs and schedulers still in the source, so the report also covers jobs that the move never saw. */
async function buildReport(route: Route): Promise<MoveReport> {
  const progress = await readProgress(route);
  const wanted = Math.min(progress.remaining, libraryLimits.maxListedLeftJobs);
  const left: LeftJob[] = [];
  for (const list of SCHEDULERS_AND_JOBS) {
    const type = list === "repeat" ? "scheduler" : "job";
    const obstacles = route.leftOf(list);
    for (let start = 0; left.length < wanted; start += libraryLimits.maxMovedJobs) {
      const ids = await listIds(route.from, list, start);
      for (const id of ids) left.push({ type, id, ...(obstacles.get(id) ?? ADDED) });
      if (ids.length < libraryLimits.maxMovedJobs) break;
    }
  }
  return { ...progress, wasUsed: await route.from.wasUsed(), left: left.slice(0, wanted) };
}
