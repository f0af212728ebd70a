/** Reads the facts that the rules need, and applies the rules. It has no I/O of its own. */
import { capability, supports } from "../core/kernel/feature-level.ts";
import { isFull } from "../core/kernel/full-queue.ts";
import { limits } from "../core/kernel/limits.ts";
import { unlessGone } from "../core/kernel/thrown.ts";
import { type JobQueue, jobQueueTroubles, type StuckFlow } from "./jobs.ts";
import {
  type Call,
  listBlockedStores,
  listClaims,
  type Listing,
  listJobQueues,
  listQueues,
  listSubscribedTopics,
} from "./listings.ts";
import { type Claims, findCycles, lockTroubles, type Wait } from "./locks.ts";
import type { Status } from "./nodes.ts";
import { mergeObstacles, type Obstacles, refusalTroubles } from "./obstacles.ts";
import { type Queue, type QueueFacts, queueTroubles } from "./queues.ts";
import { type Store, storeTroubles } from "./stores.ts";
import { type Topic, topicTroubles } from "./topics.ts";
import { byUrgency, type Kind, type Subsystem, type Trouble } from "./trouble.ts";

export interface CheckDependencies {
  readonly call: Call;
  readonly obstacles: Obstacles;
  /** Whether the token is granted a name. A forbidden read would be written to the audit log. */
  readonly mayRead: (subsystem: Subsystem, name: string) => boolean;
}

export interface Checked<Row> extends Listing<Row> {
  readonly troubles: readonly Trouble[];
  /** The number of rows whose further facts were not read. A cause, a stuck flow or a skipping schedule may be missing. */
  readonly uninspected: number;
}

/** The result for a subsystem that the cluster lacks, or that the token may not see. */
export const NOTHING = { rows: [], troubles: [], isTruncated: false, uninspected: 0 } as const;

/** The children of one job, and the generations, that the search for a stuck flow reads. */
const FLOW_SEARCH = { children: 3, depth: 5 };

/** A cluster with its queues in Redis has neither jobs nor topics. */
export function hasSubsystem({ redis, feature_level: level }: Status, subsystem: Subsystem): boolean {
  if (subsystem === "stores") return supports(level?.current ?? 0, capability.stores);
  return subsystem === "locks" || subsystem === "queues" || !redis?.some(({ store }) => store === "queues");
}

/** A node that cannot tell, such as one of 0.7.0, is left out. The rules then judge by the listings alone. */
export async function readObstacles(nodes: readonly Call[]): Promise<Obstacles> {
  // Merging each reply alone first leaves out a malformed one too, which must not fail `mufakat status`.
  const replies = await Promise.allSettled(
    nodes.map(async (call) => mergeObstacles([await call("node.obstacles", {})])),
  );
  return mergeObstacles(replies.flatMap((reply) => (reply.status === "fulfilled" ? reply.value : [])));
}

export async function checkQueues(deps: CheckDependencies): Promise<Checked<Queue>> {
  const listing = await listQueues(deps.call);
  const targets = new Set(listing.rows.map((queue) => queue.dead_letter_queue));
  const { obstacles } = deps;
  return checkRows(deps, "queues", listing, {
    judge: (queue) => queueTroubles(queue, { obstacles, holdsDeadLetters: targets.has(queue.queue) }),
    needsMore: ({ queue }, found) =>
      has(found, "backlog", "webhook", "blocked_groups") || obstacles.skipping_queues.includes(queue),
    inspect: (queue) => inspectQueue(deps, queue, targets.has(queue.queue)),
  });
}

export async function inspectQueue(
  deps: CheckDependencies,
  figures: Queue,
  holdsDeadLetters: boolean,
): Promise<Trouble[]> {
  const { call, obstacles } = deps;
  const { queue } = figures;
  const known: QueueFacts = { obstacles, holdsDeadLetters };
  const found = queueTroubles(figures, known);
  const [settings, push, schedules] = await Promise.all([
    has(found, "backlog") ? call("queues.settings", { queue }) : undefined,
    found.length > 0 && figures.push !== undefined ? call("queues.push", { queue }) : undefined,
    obstacles.skipping_queues.includes(queue) ? call("schedules.list", { queue }) : undefined,
  ]);
  return queueTroubles(figures, { ...known, settings, push: push?.push, schedules: schedules?.schedules });
}

export async function checkJobQueues(deps: CheckDependencies): Promise<Checked<JobQueue>> {
  return checkRows(deps, "jobs", await listJobQueues(deps.call), {
    judge: (queue) => jobQueueTroubles(queue, deps),
    needsMore: (queue, found) => has(found, "backlog", "full") || queue.waiting_children > 0,
    inspect: (queue) => inspectJobQueue(deps, queue),
  });
}

export async function inspectJobQueue(deps: CheckDependencies, figures: JobQueue): Promise<Trouble[]> {
  const { queue } = figures;
  const [stats, flow] = await Promise.all([
    has(jobQueueTroubles(figures), "backlog", "full") ? deps.call("jobs.stats", { queue }) : undefined,
    figures.waiting_children > 0 ? findStuckFlow(deps, queue) : undefined,
  ]);
  return jobQueueTroubles(figures, { obstacles: deps.obstacles, stats, flow });
}

/** Looks only at the parent that has waited longest. Once the others have gone on, a stuck parent is that one. */
async function findStuckFlow(deps: CheckDependencies, queue: string): Promise<StuckFlow | undefined> {
  const { call, mayRead } = deps;
  const [parent] = (await call("jobs.browse", { queue, state: "waiting_children", limit: 1 })).jobs;
  if (parent === undefined) return undefined;
  const childrenOf = async (job: StuckFlow["child"]) => {
    const page = { ...job, kind: "unprocessed", limit: FLOW_SEARCH.children } as const;
    return ((await call("jobs.children", page).catch(unlessGone))?.children ?? []).map(({ queue: name, id }) => ({
      queue: name,
      id,
    }));
  };
  let waiter: StuckFlow["child"] | undefined = { queue, id: parent.id };
  for (let depth = 0; waiter !== undefined && depth < FLOW_SEARCH.depth; depth++) {
    const current: StuckFlow["child"] = waiter;
    waiter = undefined;
    for (const child of (await childrenOf(current)).filter((each) => mayRead("jobs", each.queue))) {
      const state = (await call("jobs.get", child).catch(unlessGone))?.state;
      if (state === "waiting_children") waiter ??= child;
      if (state !== undefined && state !== "failed") continue;
      // The child may have completed and been removed between the two reads, or have failed and released its parent.
      const isAwaited = (await childrenOf(current)).some((each) => each.queue === child.queue && each.id === child.id);
      if (isAwaited) return { parent: parent.id, child, hasFailed: state === "failed" };
    }
  }
  return undefined;
}

export async function checkTopics(deps: CheckDependencies): Promise<Checked<Topic>> {
  return checkRows(deps, "topics", await listSubscribedTopics(deps.call), {
    judge: (topic) => topicTroubles(topic, deps),
    needsMore: (_, found) => found.length > 0,
    inspect: (topic) => inspectTopic(deps, topic),
  });
}

export async function inspectTopic(
  { call, obstacles, mayRead }: CheckDependencies,
  figures: Topic,
): Promise<Trouble[]> {
  if (topicTroubles(figures, { obstacles }).length === 0) return [];
  const { subscriptions } = await call("topics.stats", { topic: figures.topic });
  const queue = subscriptions.toSorted((a, b) => b.backlog_bytes - a.backlog_bytes)[0]?.queue;
  if (queue === undefined) return [];
  const slowest = { queue, isFull: mayRead("queues", queue) && isFull(await call("queues.stats", { queue })) };
  return topicTroubles(figures, { obstacles, slowest });
}

export async function checkStores(deps: CheckDependencies): Promise<Checked<Store>> {
  return checkRows(deps, "stores", await listBlockedStores(deps.call), {
    judge: storeTroubles,
    needsMore: () => true,
    inspect: async ({ store }) => storeTroubles(await deps.call("stores.stats", { store })),
  });
}

export async function checkLocks({
  call,
  obstacles,
}: CheckDependencies): Promise<Checked<Claims> & { readonly cycles: Wait[][] }> {
  const listing = await listClaims(call);
  const cycles = findCycles(listing.rows, obstacles);
  const troubles = [...lockTroubles(listing.rows, obstacles, cycles), ...refusalTroubles(obstacles, "locks")];
  return { ...listing, troubles, cycles, uninspected: 0 };
}

interface RowRules<Row> {
  /** Applies the rules to the listing's figures alone. */
  readonly judge: (row: Row) => Trouble[];
  readonly needsMore: (row: Row, found: readonly Trouble[]) => boolean;
  /** Reads further facts, and applies the rules again. */
  readonly inspect: (row: Row) => Promise<Trouble[]>;
}

/** Inspects only the most urgent rows, so that the number of requests does not grow with the number of troubles. */
async function checkRows<Row>(
  { obstacles }: CheckDependencies,
  subsystem: Subsystem,
  listing: Listing<Row>,
  { judge, needsMore, inspect }: RowRules<Row>,
): Promise<Checked<Row>> {
  const judged = listing.rows.map((row) => ({ row, found: judge(row).sort(byUrgency) }));
  const wanted = judged
    .filter(({ row, found }) => needsMore(row, found))
    .sort(({ found: [a] }, { found: [b] }) => (a && b ? byUrgency(a, b) : Number(!a) - Number(!b)));
  // A failed read must not hide the troubles that the listing has shown.
  const reads = await Promise.allSettled(
    wanted.slice(0, limits.maxInspected).map(async (each) => (each.found = await inspect(each.row))),
  );
  return {
    ...listing,
    troubles: [...judged.flatMap(({ found }) => found), ...refusalTroubles(obstacles, subsystem)],
    uninspected: wanted.length - reads.filter(({ status }) => status === "fulfilled").length,
  };
}

function has(found: readonly Trouble[], ...kinds: readonly Kind[]): boolean {
  return found.some(({ kind }) => kinds.includes(kind));
}
