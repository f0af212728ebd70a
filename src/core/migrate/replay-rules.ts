/*
 * This folder has what the core knows about earlier releases. It is used only to read their data: a node replays an old
 * log under the rules of that log's feature level, and then raises the level before it takes a command (rule R7). So
 * nothing outside the core imports it.
 *
 * - `replay-rules.ts`: what an entry does at each level.
 * - `introduced.ts`: the level from which a command or a value can be in a log.
 * - `snapshot-layouts.ts`: the sections of each old snapshot format.
 * - `cell-rate.ts`: the first rate limiter of queues.
 *
 * The recorded logs and snapshots in test/recorded pin all of it.
 */
import { BASE_LEVEL } from "../kernel/feature-level.ts";

/** The feature level from which each rule holds. All of them hold at the base level. */
const RULES = {
  // Locks

  /**
   * An idempotency key tracks the attempts that were answered with its grant, and retries get up-to-date results: see
   * `locks/retries.ts`.
   */
  tracksRetries: 6,
  /** A fencing token alone can identify the hold to release, and a release reports the token. */
  releasesByToken: 6,
  /** A release or a close may give a session's public name instead of its id. */
  acceptsSessionNames: 6,
  /** A request for locks that are already held ignores `maxHolds` and may use reserved capacity (rule R9). */
  renewsBeyondLimits: 6,
  /** A new cluster's counters, such as fencing tokens and message numbers, start from the wall clock. */
  countsFromClock: 8,

  // Backups

  /** Validators record their keys in the control group. */
  recordsKeys: 14,
  /** A backup has all groups as of one moment (rule M3). */
  backsUpOneMoment: 14,

  // Queues

  /** The dedupe id of a purged or dropped message can be used again. */
  purgeForgetsDedupeIds: 6,
  /** A queue's default expiry counts from the end of a message's delay, and not from its publish. */
  expiryStartsWhenDue: 6,
  /** Setting an unchanged schedule again keeps its start time. */
  scheduleKeepsStart: 6,
  /** `RateLog` has replaced the limiter of `cell-rate.ts`. */
  usesRateLog: 6,
  /** A delivery carries its message's history of failures, and a nack reports a dead letter. */
  reportsFailures: 9,
  /** The body of any message can be paged out. Paging then stays out of the state hash. */
  pagesBodies: 10,
  /** A timeout on the last attempt makes a dead letter even if the worker held other messages (rule U5). */
  countsEveryTimeout: 14,
  /**
   * The oldest message of those that one SQS receive took from a group can be delivered again while later ones are in
   * flight.
   */
  redeliversWithinRuns: 14,
  /** Dead letters move to their queue's dead-letter queue exactly once. */
  movesMessages: 14,
  /** A long list of messages keeps only its two ends in memory. */
  pagesTails: 16,
  /** The shard records when a message becomes a dead letter. */
  keepsWallTime: 17,

  // Jobs

  /** Maintenance tasks do long work in steps, and a shard bounds the events of all its job queues together. */
  runsMaintenance: 14,
  /** Groups of jobs take fair turns. */
  claimsFairly: 15,
  /** A job queue counts its added and retried jobs. */
  countsTotals: 17,
} as const;

export type ReplayRules = Readonly<Record<keyof typeof RULES, boolean>>;

const byLevel = Array.from({ length: BASE_LEVEL + 1 }, (_, level) => {
  const holds = Object.entries(RULES).map(([rule, since]) => [rule, level >= since]);
  return Object.fromEntries(holds) as ReplayRules;
});

export function rulesAt(level: number): ReplayRules {
  return byLevel[Math.min(level, BASE_LEVEL)] as ReplayRules;
}
