/** Finds the concerns that the dashboard lists: the queues, topics, stores and locks that need an operator's attention. */
import { isFull } from "../../core/kernel/full-queue.ts";
import { clientOf, duration, percent, plural } from "../format.ts";
import type { Claims } from "./claims.ts";
import type { JobQueue, Store, Topic } from "./listings.ts";
import type { Place } from "./place.ts";
import type { Queue } from "./queue-history.ts";

export const OLD_BACKLOG_MS = 300_000;
export const LONG_WAIT_MS = 30_000;
/**
 * How long a condition must last before it is reported. A polling consumer may be away for a while, and two clients may
 * briefly wait for each other by chance.
 */
const UNATTENDED_MS = 30_000;
const MUTUAL_WAIT_MS = 5_000;
/** A topic is reported at this fraction of its limit. The alert `MufakatTopicNearLimit` uses the same fraction. */
const NEARLY_FULL = 0.8;

/** The kinds of concern, the most urgent first: stopped work, then failed work, then delays. */
export const CONCERNS = {
  node: ["Unhealthy node", "bad"],
  deadlock: ["Possible deadlock", "bad"],
  full: ["Full", "bad"],
  nearlyFull: ["Topic nearly full", "bad"],
  blocked: ["Blocked effects", "bad"],
  webhook: ["Webhook down", "bad"],
  noWorker: ["No worker", "bad"],
  failed: ["Failed jobs", "bad"],
  dead: ["Dead letters", "bad"],
  backlog: ["Old backlog", "warn"],
  lockWait: ["Long wait for a lock", "warn"],
  paused: ["Paused", "warn"],
} as const;

export interface Concern {
  readonly kind: keyof typeof CONCERNS;
  readonly name: string;
  readonly detail: string;
  readonly place: Place;
  /** Orders the concerns of one kind: the largest weight comes first. */
  readonly weight: number;
}

export function* jobQueueConcerns(queue: JobQueue): Iterable<Concern> {
  const { queue: name, waiting, active, failed, oldest_waiting_ms: oldestMs } = queue;
  const concern = (kind: Concern["kind"], state: string, weight: number, detail: string): Concern => ({
    kind,
    name,
    detail,
    weight,
    place: { page: "jobs", name, state },
  });
  // Chooses the tab to link to. An overdue delayed job also counts as backlog, because it stays `delayed` until a
  // worker promotes it.
  const state = waiting > 0 ? "waiting" : active > 0 && oldestMs === 0 ? "active" : "delayed";
  const backlog = describeBacklog(waiting, "job", oldestMs);
  if (queue.full) yield concern("full", "all", 0, "New jobs are refused. Remove finished jobs, or raise the bound.");
  if (failed > 0) yield concern("failed", "failed", failed, `${plural(failed, "job")} failed.`);
  if (queue.paused) yield concern("paused", "waiting", waiting, backlog);
  else if (queue.no_worker)
    yield concern(
      "noWorker",
      state,
      oldestMs,
      state === "active" ? `${plural(active, "active job")} lost the worker.` : backlog,
    );
  else if (oldestMs >= OLD_BACKLOG_MS) yield concern("backlog", state, oldestMs, backlog);
}

export function messageQueueConcerns(queues: readonly Queue[]): Concern[] {
  const deadLetterQueues = new Set(queues.map((queue) => queue.dead_letter_queue));
  return queues.flatMap((queue) => [...queueConcerns(queue, deadLetterQueues.has(queue.queue))]);
}

/**
 * @param holdsDeadLetters whether this is the SQS dead-letter queue of other queues. Their dead letters are ready
 * messages here.
 */
export function* queueConcerns(queue: Queue, holdsDeadLetters: boolean): Iterable<Concern> {
  const { queue: name, ready, dead, push } = queue;
  const oldestMs = queue.oldest_ready_ms ?? 0;
  const concern = (kind: Concern["kind"], state: string, weight: number, detail: string): Concern => ({
    kind,
    name,
    detail,
    weight,
    place: { page: "queues", name, state },
  });
  const backlog = describeBacklog(ready, "message", oldestMs);
  const isUnattended = push === undefined && queue.receivers === 0 && queue.in_flight === 0;
  if (isFull(queue)) yield concern("full", "all", 0, "Publishes are refused. Drop messages, or raise the bound.");
  if (dead > 0) yield concern("dead", "dead", dead, `${plural(dead, "message")} failed or expired.`);
  if (holdsDeadLetters) {
    if (ready > 0) yield concern("dead", "ready", ready, `This dead-letter queue holds ${plural(ready, "message")}.`);
  } else if (queue.paused) yield concern("paused", "ready", ready, backlog);
  else if (push === "down" || push === "failing")
    yield concern("webhook", "ready", oldestMs, `The endpoint is ${push}. ${backlog}`);
  else if (isUnattended && oldestMs >= UNATTENDED_MS) yield concern("noWorker", "ready", oldestMs, backlog);
  else if (oldestMs >= OLD_BACKLOG_MS) yield concern("backlog", "ready", oldestMs, backlog);
}

/**
 * Looks at the subscriptions' backlog and not at the topic's size. A topic drops old events to make room, unless a
 * subscription still needs them.
 */
export function topicConcerns(topic: Omit<Topic, "subscription_count">): Concern[] {
  const { topic: name, backlog_events: events, backlog_age_ms: oldestMs } = topic;
  const found = { name, place: { page: "topics", name } };
  const fill = topic.backlog_bytes / topic.max_bytes;
  if (fill > NEARLY_FULL) {
    const detail = `A subscription's backlog takes ${percent(fill)} of the limit. A full topic refuses publishes.`;
    return [{ ...found, kind: "nearlyFull", weight: fill, detail }];
  }
  if (oldestMs < OLD_BACKLOG_MS) return [];
  const detail = `The topic holds ${plural(events, "event")} for a subscription, the oldest for ${duration(oldestMs)}.`;
  return [{ ...found, kind: "backlog", weight: oldestMs, detail }];
}

/** Effects that merely wait are no concern, because every effect for another shard does so briefly. */
export function storeConcerns({ store: name, blocked_effects: blocked }: Store): Concern[] {
  if (blocked === 0) return [];
  const detail = `The store holds ${plural(blocked, "effect")} for targets that are full or unreachable.`;
  return [{ kind: "blocked", name, place: { page: "stores", name }, weight: blocked, detail }];
}

function describeBacklog(waiting: number, noun: string, oldestMs: number): string {
  if (waiting === 0)
    return oldestMs > 0 ? `A delayed ${noun} is overdue by ${duration(oldestMs)}.` : "Nothing is waiting.";
  if (waiting === 1) return `1 ${noun} has waited for ${duration(oldestMs)}.`;
  return `${plural(waiting, noun)} are waiting, the oldest for ${duration(oldestMs)}.`;
}

/**
 * Finds long waits and possible deadlocks. The cluster refuses a wait that would close a cycle of owners. But the
 * client library takes each lock under a separate owner, so a cycle of clients can still form. That is a real deadlock
 * only if, in each client, the code that holds one lock waits for the code that wants the other. The cluster cannot
 * know that.
 */
export function lockConcerns(all: readonly Claims[]): Concern[] {
  // Skip locks that are used for leader election: their waiters are standbys, and are meant to wait.
  const contended = all.filter(({ election, queue }) => !election && queue.length > 0);
  const waits = new Map<string, Set<string>>();
  for (const claims of contended) {
    for (const waiter of stuckClients(claims)) {
      const blockers = waits.get(waiter) ?? new Set();
      for (const { owner } of claims.holders) if (clientOf(owner) !== waiter) blockers.add(clientOf(owner));
      waits.set(waiter, blockers);
    }
  }
  return contended.flatMap((claims): Concern[] => {
    const { name, queue, holders } = claims;
    const longestMs = queue.reduce((most, each) => Math.max(most, each.waiting_for_ms), 0);
    const holder = clientOf(holders[0]?.owner ?? "");
    const found = { name, place: { page: "locks", name }, weight: longestMs };
    const upstream = holders.length === 1 ? reachableFrom(holder, waits) : new Set();
    const waiter = stuckClients(claims).find((client) => client !== holder && upstream.has(client));
    if (waiter !== undefined)
      return [{ ...found, kind: "deadlock", detail: `${waiter} and ${holder} wait for each other's locks.` }];
    if (longestMs < LONG_WAIT_MS) return [];
    const detail = `${plural(queue.length, "waiter")}, the longest for ${duration(longestMs)}.`;
    return [{ ...found, kind: "lockWait", detail: holder === "" ? detail : `${detail} Held by ${holder}.` }];
  });
}

function stuckClients({ queue }: Claims): string[] {
  return queue.filter((each) => each.waiting_for_ms >= MUTUAL_WAIT_MS).map(({ owner }) => clientOf(owner));
}

function reachableFrom(start: string, waits: ReadonlyMap<string, ReadonlySet<string>>): Set<string> {
  const reached = new Set(waits.get(start));
  // Iterating over a set also visits the elements that the loop adds.
  for (const client of reached) for (const next of waits.get(client) ?? []) reached.add(next);
  return reached;
}
