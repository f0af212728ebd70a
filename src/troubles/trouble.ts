/**
 * A *trouble* is something that needs an operator: a sick node, or work that is stuck. The dashboard and `mufakat
 * status` both name troubles, from the rules in this folder.
 *
 * The rules are pure functions of the nodes' replies: `nodes.ts` judges the cluster itself, and `queues.ts`, `jobs.ts`,
 * `topics.ts`, `stores.ts` and `locks.ts` judge the work in it. `check.ts` reads the replies, and applies the rules.
 * Listings are enough to find most troubles. A cause often needs a further read, so a rule takes it as an optional fact.
 */
import { duration, plural } from "../api/text/figures.ts";

export const OLD_BACKLOG_MS = 300_000;
/** A list shows this many of each kind at first, so that many of one kind do not hide the others. */
export const FIRST_OF_KIND = 5;

/** The label and tone of each kind, the most urgent first: stopped work, then failed work, then delays. */
export const TROUBLES = {
  quorum: ["No quorum", "bad"],
  node: ["Unhealthy node", "bad"],
  deadlock: ["Possible deadlock", "bad"],
  full: ["Full", "bad"],
  refused: ["Writes refused", "bad"],
  nearly_full: ["Topic nearly full", "bad"],
  blocked_effects: ["Blocked effects", "bad"],
  blocked_groups: ["Blocked groups", "bad"],
  webhook: ["Webhook down", "bad"],
  no_worker: ["No worker", "bad"],
  stuck_flow: ["Stuck flow", "bad"],
  stopped_scheduler: ["Scheduler stopped", "bad"],
  failed: ["Failed jobs", "bad"],
  dead: ["Dead letters", "bad"],
  backlog: ["Old backlog", "warn"],
  lock_wait: ["Long wait for a lock", "warn"],
  skipping: ["Schedule skips", "warn"],
  paused: ["Paused", "warn"],
} as const;

export type Kind = keyof typeof TROUBLES;
export type Subsystem = "jobs" | "queues" | "topics" | "stores" | "locks";

export interface Trouble {
  readonly kind: Kind;
  readonly subsystem: Subsystem | "cluster";
  /** A queue, topic, store or lock. In the subsystem `cluster`, a node's id or `cluster`. */
  readonly name: string;
  /** What is wrong, and why. It quotes names and errors of clients, which are not safe to print as they are. */
  readonly detail: string;
  /** The state of the jobs or messages to look at. */
  readonly state?: string | undefined;
  /** The job or message that is the cause. */
  readonly id?: string | undefined;
  /** The job whose retry lets a stuck flow go on. */
  readonly failedChild?: { readonly queue: string; readonly id: string } | undefined;
  /** The job scheduler that has stopped. */
  readonly scheduler?: string | undefined;
  /** Orders the troubles of one kind: the largest weight comes first. */
  readonly weight: number;
}

export function byUrgency(a: Trouble, b: Trouble): number {
  const kinds = Object.keys(TROUBLES);
  return kinds.indexOf(a.kind) - kinds.indexOf(b.kind) || b.weight - a.weight;
}

/** Joins the sentences that apply. */
export function sentences(...parts: readonly (string | false | undefined)[]): string {
  return parts.filter(Boolean).join(" ");
}

export function describeBacklog(waiting: number, noun: string, oldestMs: number): string {
  if (waiting === 0)
    return oldestMs > 0 ? `A delayed ${noun} is overdue by ${duration(oldestMs)}.` : "Nothing is waiting.";
  if (waiting === 1) return `1 ${noun} has waited for ${duration(oldestMs)}.`;
  return `${plural(waiting, noun)} are waiting, the oldest for ${duration(oldestMs)}.`;
}
