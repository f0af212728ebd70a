// A flow either moves completely or stays completely in the source. Once a flow is cleared to move, its jobs are
// *owed*: they must follow. Its unfinished jobs move only when the pass over their list reaches them, which preserves
// their order in the queue.
import { inspect, isFinished, moveBatch, tornFlow } from "./copy.ts";
import { type Address, locate, type Obstacle, relativesOf, type Route } from "./routes.ts";
import { readJobs, type StoredJob } from "./store.ts";

interface Member extends Address {
  readonly isFinished: boolean;
  /** The number of parent-child links between this job and the job where the search of its flow began. */
  readonly distance: number;
}

export function isUndecided(route: Route, { json, hasChildren }: StoredJob): boolean {
  return (hasChildren || Boolean(json.parentKey)) && !route.owed.has(json.id) && !route.leftJobs.has(json.id);
}

/**
 * Decides for the flow of each job whether it can move, and adds all its members to `owed` (must move) or to `leftJobs`
 * (must stay). Finished members of a moving flow move at once, because the move scans only the lists of unfinished
 * jobs.
 */
export async function decideFlows(routes: readonly Route[], start: Route, jobs: readonly StoredJob[]): Promise<void> {
  const finished = new Map<number, Member[]>();
  for (const job of jobs) {
    if (!isUndecided(start, job)) continue;
    const { members, obstacle } = await survey(routes, { route: start, id: job.json.id });
    for (const member of members) {
      if (obstacle !== undefined) member.route.leftJobs.set(member.id, obstacle);
      else member.route.owed.add(member.id);
      if (obstacle !== undefined || !member.isFinished) continue;
      if (!finished.get(member.distance)?.push(member)) finished.set(member.distance, [member]);
    }
  }
  // A move finds a finished job only through its relatives. The most distant jobs move first, so that the rest stay
  // reachable after an interruption.
  for (const [, members] of [...finished].toSorted(([a], [b]) => b - a)) {
    for (const route of routes) await moveIds(routes, route, idsIn(route, members));
  }
}

/** Moves the jobs that the scans of the source's job lists have missed, but whose flows have already begun to move. */
export async function moveOwed(routes: readonly Route[]): Promise<void> {
  while (routes.some(({ owed }) => owed.size > 0)) {
    for (const route of routes) {
      const ids = [...route.owed];
      await moveIds(routes, route, ids);
      for (const id of ids) route.owed.delete(id);
    }
  }
}

async function moveIds(routes: readonly Route[], route: Route, ids: readonly string[]): Promise<void> {
  for await (const { jobs } of readJobs(route.from, ids)) await moveBatch(routes, route, jobs);
}

/**
 * Finds all members of a job's flow by following parent and child links, and the first obstacle among them. A missing
 * relative is skipped: it was removed, or an interrupted run has already moved it.
 */
async function survey(
  routes: readonly Route[],
  first: Address,
): Promise<{ members: Member[]; obstacle: Obstacle | undefined }> {
  const members: Member[] = [];
  const seen = new Set([first.route.from.backend.toKey(first.id)]);
  let obstacle: Obstacle | undefined;
  for (let distance = 0, ring = [first]; ring.length > 0; distance++) {
    const next = new Set<string>();
    for (const route of routes) {
      for await (const { jobs } of readJobs(route.from, idsIn(route, ring))) {
        for (const candidate of await inspect(routes, route, jobs)) {
          const { id } = candidate.original.json;
          obstacle ??= route.leftJobs.get(id) ?? candidate.obstacle;
          members.push({ route, id, distance, isFinished: isFinished(candidate.original) });
          for (const key of relativesOf(candidate.original)) if (!seen.has(key)) next.add(key);
        }
      }
    }
    for (const key of next) seen.add(key);
    ring = [...next].flatMap((key) => locate(routes, key) ?? []);
  }
  // An interrupted run may have moved part of this flow. `id_taken` is the only obstacle that can have appeared since
  // then, because the queues have stayed paused.
  if (obstacle?.reason === "id_taken" && first.route.wasInterrupted && (await hasBegun(routes, seen)))
    throw tornFlow(obstacle);
  return { members, obstacle };
}

/** Whether the target has one of these jobs from an earlier run. */
async function hasBegun(routes: readonly Route[], keys: ReadonlySet<string>): Promise<boolean> {
  for (const { route, id } of [...keys].flatMap((key) => locate(routes, key) ?? [])) {
    const [[original], [copy]] = await Promise.all([route.from.read([id]), route.to.read([route.newId(id)])]);
    if (copy !== undefined && (original === undefined || original.stamp === copy.stamp)) return true;
  }
  return false;
}

function idsIn(route: Route, addresses: readonly Address[]): string[] {
  return addresses.filter((address) => address.route === route).map(({ id }) => id);
}
