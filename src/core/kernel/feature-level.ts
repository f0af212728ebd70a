import { ByteReader, ByteWriter, DecodeError } from "./bytes.ts";

/**
 * The highest feature level that this release supports (rule R7). Any change in what an entry does needs a new level,
 * and lower levels keep the old behaviour. A group's level is raised by an entry in its own log.
 */
export const FEATURE_LEVEL = 18;

/**
 * The level of the last release, and the lowest at which a node serves. A group below it is new, or is replaying the
 * log of an earlier release. It takes no command and writes no snapshot until its leader has raised it.
 */
export const BASE_LEVEL = 17;

export function isServed(level: number): boolean {
  return level >= BASE_LEVEL;
}

/** What the operator of a cluster below {@link BASE_LEVEL} can do. */
export const WAYS_FORWARD =
  "Return any upgraded node to its former executable, roll to 0.7.0 and release the hold. " +
  "Or take a backup, stop all nodes and start them all on 0.8.0 or later. Or restore a backup";

/**
 * What this release's level adds to the base level. Other code names the capability that it needs, and never a number
 * or a release.
 */
export const capability = {
  /** What an idempotency key or a request id remembers of a result is short, and the keys' total has a limit. */
  shortKeptReplies: 18,
  /** Job commands from code 112 on: changes that check a job's version, and removals that spare a flow's children. */
  guardedJobChanges: 18,
  /** A cancelled job does not run again, however its attempt ends. */
  finalCancellations: 18,
  /** `retryJobs` and `promoteJobs` keep the priorities of their jobs. */
  prioritizedSweeps: 18,
  /** A cron scheduler that is set again goes on, although several of its jobs have been promoted. */
  schedulersPassTakenIds: 18,
  /** An add of the JSON API reports its duplicates, and can add a flow. */
  reportedJobAdds: 18,
  /** A message can be dropped on the condition that it is in a given state. */
  guardedDrops: 18,
  /** Shard commands 57 and 58: an operator ends a message's delay, or makes it a dead letter. */
  messageRepairs: 18,
  /** A redrive or a drop of a search's matches takes effect once for each idempotency key. */
  keyedMatchChanges: 18,
  /** A redrive restarts a message's retention period. */
  retentionRestarts: 18,
  /** Purging, redriving or resuming a queue that does not exist creates no queue. */
  noIdleCreation: 18,
  /** Stores: shard commands and queries from code 80 on, and deliveries that a transaction has handled. */
  stores: 18,
  /** Shard commands 53 to 56: dedupe ids of events, `groupByKey`, and messages that keep their event's topic and key. */
  eventIdentity: 18,
  /** A message keeps the time at which an SQS receiver first got it. */
  firstReceiveTimes: 18,
} as const;

/** Whether a group, a cluster or a peer at `level` has the capability. */
export function supports(level: number, needed: number): boolean {
  return level >= needed;
}

/** The control group's level until an entry raises it. */
export const FIRST_FEATURE_LEVEL = 1;

/** Payload of a `feature` entry. */
export function encodeFeatureLevel(level: number): Uint8Array {
  const writer = new ByteWriter(8);
  writer.varint(level);
  return writer.copy();
}

/** @throws {DecodeError} */
export function decodeFeatureLevel(payload: Uint8Array): number {
  const reader = new ByteReader(payload);
  const level = reader.varint();
  reader.finish();
  if (level < FIRST_FEATURE_LEVEL) throw new DecodeError("feature level must be at least 1");
  return level;
}

/**
 * Payload of the one `time` entry that tells a new cluster's control group the wall time.
 */
export function encodeWallTime(wallMs: number): Uint8Array {
  const writer = new ByteWriter(8);
  writer.varint(Math.max(0, Math.floor(wallMs)));
  return writer.copy();
}

/** @throws {DecodeError} */
export function decodeWallTime(payload: Uint8Array): number {
  const reader = new ByteReader(payload);
  const wallMs = reader.varint();
  reader.finish();
  return wallMs;
}
