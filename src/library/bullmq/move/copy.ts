// Moves a batch of jobs: it copies them, reads the copies back, and only then removes the originals.
import { MufakatError } from "../../client/errors.ts";
import { noteTargetWrites } from "./lost-writes.ts";
import { locate, type Obstacle, relativesOf, type Route, translate } from "./routes.ts";
import { readJobs, readParts, resumedEarly, type Store, type StoredJob, type WholeJob } from "./store.ts";

/** A new copy must be read back with the same values in these fields. */
const CHECKED_FIELDS = ["data", "attemptsMade", "parentKey"] as const;

export interface Candidate {
  readonly original: WholeJob;
  readonly copy: WholeJob;
  readonly obstacle: Obstacle | undefined;
  /** Whether the target had the job before this batch. */
  readonly wasCopied?: boolean;
}

export function isFinished({ state }: StoredJob): boolean {
  return state === "completed" || state === "failed";
}

/** Reads each job's logs and children, builds its copy, and finds any obstacle that keeps it from moving. */
export async function inspect(
  routes: readonly Route[],
  route: Route,
  jobs: readonly StoredJob[],
): Promise<Candidate[]> {
  const originals = await Promise.all(jobs.map((job) => readParts(route.from, job)));
  const candidates = originals.map((original): Candidate => {
    const copy = translate(routes, route, original);
    return { original, copy, obstacle: findObstacle(routes, route, original, copy) };
  });
  const movable = candidates.filter(({ obstacle }) => obstacle === undefined);
  const renamed = movable.filter(({ original, copy }) => original.json.id !== copy.json.id);
  const [inTarget, inSource] = await Promise.all([readNewIds(route.to, movable), readNewIds(route.from, renamed)]);
  return candidates.map((candidate) => {
    const { original, copy, obstacle } = candidate;
    if (obstacle !== undefined) return candidate;
    const other = inTarget.get(copy.json.id);
    if (other !== undefined) {
      const isCopy = isSameRun(other, copy) || (route.journal.has(original) && looksAlike(other, copy));
      return isCopy ? { ...candidate, wasCopied: true } : { ...candidate, obstacle: idTaken(route, other, copy) };
    }
    const isWanted = original.json.id !== copy.json.id && inSource.has(copy.json.id);
    return isWanted ? { ...candidate, obstacle: idWanted(route, candidate) } : candidate;
  });
}

export async function moveBatch(routes: readonly Route[], route: Route, jobs: readonly StoredJob[]): Promise<void> {
  const { from, to } = route;
  if (jobs.length === 0) return;
  if (!(await from.backend.hasQueueMetaField("paused"))) throw resumedEarly(from);
  const candidates = await inspect(routes, route, jobs);
  const sent = candidates.filter(({ obstacle }) => obstacle === undefined);
  const originals = sent.map(({ original }) => original);
  await route.journal.record(originals);
  const refusals = await to.put(sent.map(({ copy }) => copy));
  const present = await readNewIds(to, sent);
  const outcomes = await Promise.all(
    sent.map(async (candidate, at): Promise<Candidate> => {
      const { copy } = candidate;
      const refusal = refusals[at];
      return {
        ...candidate,
        obstacle: refusal ? refused(refusal.message) : await complete(route, candidate, present.get(copy.json.id)),
      };
    }),
  );
  const arrived = outcomes.filter(({ obstacle }) => obstacle === undefined).map(({ original }) => original);
  await noteTargetWrites(route);
  await dropOriginals(route, arrived);
  route.journal.forget(originals);
  route.moved += arrived.filter((job) => !isFinished(job)).length;
  // The children of a moved job must follow it. One may have been added since `survey` examined the flow.
  for (const child of arrived.flatMap(pendingChildren).map((key) => locate(routes, key)))
    child?.route.owed.add(child.id);
  for (const { json } of arrived) route.owed.delete(json.id);
  for (const { original, obstacle } of [...candidates, ...outcomes])
    if (obstacle) leave(route, original.json.id, obstacle);
}

function pendingChildren({ children }: WholeJob): string[] {
  return children.filter(({ kind }) => kind === "unprocessed").map(({ key }) => key);
}

/** @throws if an original could not be removed. The job is then in both stores, so the queues must stay paused. */
async function dropOriginals({ from }: Route, originals: readonly WholeJob[]): Promise<void> {
  const drops = originals.map((job) => ({
    id: job.json.id,
    stamp: job.stamp,
    maxPending: pendingChildren(job).length,
  }));
  await from.drop(drops);
  const stamps = new Map(drops.map(({ id, stamp }) => [id, stamp]));
  for await (const { jobs } of readJobs(from, [...stamps.keys()])) {
    const kept = jobs.find(({ json, stamp }) => stamp === stamps.get(json.id));
    if (kept !== undefined) throw changedDuringMove(from, kept.json.id);
  }
}

function changedDuringMove({ backend }: Store, id: string): MufakatError {
  const message = `The job ${backend.toKey(id)} has changed during its move. Call moveJobs again.`;
  return new MufakatError("bad_request", message);
}

export function refused(message: string): Obstacle {
  return { reason: "refused", message };
}

function leave(route: Route, id: string, obstacle: Obstacle): void {
  route.leftJobs.set(id, obstacle);
  if (route.owed.has(id)) throw tornFlow(obstacle);
}

/**
 * The error for a flow that is split between the two stores. The queues must then stay paused, or the parent would miss
 * its children's results.
 */
export function tornFlow(obstacle: Obstacle): MufakatError {
  const message = `A flow has begun to move, and its rest cannot follow. ${obstacle.message} Then call moveJobs again.`;
  return new MufakatError(obstacle.reason === "refused" ? "limit" : "bad_request", message);
}

/** Verifies the copy that was read back from the target, and then adds its logs, children and deduplication id. */
async function complete(
  route: Route,
  { copy, wasCopied }: Candidate,
  stored: StoredJob | undefined,
): Promise<Obstacle | undefined> {
  const { id } = copy.json;
  if (stored === undefined) return refused("The copy could not be read back from the target. Move again.");
  const drop = { id, stamp: stored.stamp, maxPending: pendingChildren(copy).length };
  if (!isSameRun(stored, copy)) {
    if (!looksAlike(stored, copy)) return idTaken(route, stored, copy);
    if (!wasCopied && CHECKED_FIELDS.some((field) => stored.json[field] !== copy.json[field])) {
      // The store may have damaged the copy. Remove it, or the next `moveJobs` call would accept it as valid.
      await route.to.drop([drop]);
      throw changedDuringMove(route.to, id);
    }
  }
  const refusal = copy.hasLogs || copy.hasChildren || copy.hold ? await route.to.putParts(copy) : undefined;
  if (refusal === undefined) return undefined;
  await route.to.drop([drop]);
  return refused(refusal.message);
}

function findObstacle(
  routes: readonly Route[],
  route: Route,
  original: WholeJob,
  copy: WholeJob,
): Obstacle | undefined {
  const key = route.from.backend.toKey(original.json.id);
  if (original.state === "active") {
    return { reason: "running", message: `A worker is running ${key}. Move again when it has finished.` };
  }
  const stranger = relativesOf(original).find((relative) => locate(routes, relative) === undefined);
  if (stranger !== undefined) {
    return { reason: "queue_missing", message: `The flow includes ${stranger}. Move all its queues in one call.` };
  }
  const objection = route.to.objection(copy);
  return objection === undefined ? undefined : refused(`The target refuses ${key}. ${objection}`);
}

/** Reads any jobs in the store that have the ids that the candidates get in the target queue. */
async function readNewIds(store: Store, candidates: readonly Candidate[]): Promise<Map<string, StoredJob>> {
  const present = new Map<string, StoredJob>();
  const ids = candidates.map(({ copy }) => copy.json.id);
  for await (const { jobs } of readJobs(store, ids)) for (const job of jobs) present.set(job.json.id, job);
  return present;
}

/** Two jobs with the same id from the same scheduler stand for the same scheduled run, so they count as one job. */
function isSameRun({ json: other }: StoredJob, { json, hasChildren }: StoredJob): boolean {
  return Boolean(json.repeatJobKey) && json.repeatJobKey === other.repeatJobKey && !hasChildren;
}

/** Compares only what never changes, because the application may already have updated the copy. */
function looksAlike({ json: other }: StoredJob, { json }: StoredJob): boolean {
  return other.timestamp === json.timestamp && other.name === json.name;
}

function idWanted({ from }: Route, { original, copy }: Candidate): Obstacle {
  const message = `The job ${from.backend.toKey(original.json.id)} would get the id ${copy.json.id}, which another job of its queue has. Remove one of them, or pass another idPrefix.`;
  return { reason: "id_taken", message };
}

function idTaken({ to }: Route, other: StoredJob, copy: StoredJob): Obstacle {
  const key = to.backend.toKey(other.json.id);
  const message = looksAlike(other, copy)
    ? `The target's job ${key} has the same name and time as its counterpart in the source, and is probably a copy from an earlier move. If so, remove only that counterpart; another idPrefix would run it twice.`
    : `The target has another job ${key}, which is ${other.state}. Remove that job, or the one to be moved.`;
  return { reason: "id_taken", message };
}
