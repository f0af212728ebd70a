import { ByteReader, ByteWriter, DecodeError } from "./bytes.ts";

/**
 * The highest feature level that this release supports (rule R7). Any change in what an entry does needs a new level,
 * and lower levels keep the old behaviour. A group's level is raised by an entry in its own log.
 *
 * 1: locks, semaphores, sessions and fences. 2: membership changes. 3: shard placement. 4: the cache roster.
 * 5: ledger messages. 6: corrections to locks and queues. 7: request ids, subscriptions and cache fills.
 * 8: identifiers that start from the clock, and the record of a restore. 9: control over failures, named workers and
 * interval schedules. 10: changes of validators, a successor genesis, and paged bodies of all messages. 11: job queues.
 * 12: what the SQS protocol needs of a queue. 13: the near cache. 14: all that release 0.4.0 adds.
 * 15: all that release 0.5.0 adds. 16: all that release 0.6.0 adds. 17: all that release 0.7.0 adds.
 *
 * A new level is named for its release. Releases 0.1.0 to 0.3.0 each added several levels, so most of those are named
 * for their main subject instead.
 *
 * The control group begins at level 1 and shards at level 2. Every release supports at least level 5, so groups rise
 * straight to 5 or higher, and the control group never runs at levels 2–4.
 */
export const FEATURE_LEVEL = 17;

/** From this level on, a group's configuration can change and records facts about its nodes. */
export const MEMBERSHIP_LEVEL = 2;

/**
 * From this level of the control group on, shards move to their ring placement and their configurations carry `asOf`.
 * Below it, shards keep their initial replicas.
 */
export const PLACEMENT_LEVEL = 3;

/** From this level on, the log may contain `roster` entries, which list the cache's members. */
export const CACHE_LEVEL = 4;

/** A peer that announces this level understands ledger messages. The level changes nothing in a Raft group. */
export const LEDGER_LEVEL = 5;

/**
 * From this level on, entries have the corrected behaviour, and commands and snapshots carry the fields that it needs.
 * Below it, the state machines match commit `cc42d79` exactly, because a rolling upgrade runs both on the same log.
 */
export const CORRECTIONS_LEVEL = 6;

/**
 * The level of release 0.2.0. From this level on, shards deduplicate request ids and track subscriptions, the cache
 * issues fill tokens, and the control group keeps access tokens.
 */
export const LEVEL_0_2 = 7;

/**
 * From this level on, message numbers follow the clock, a new cluster's other numbers start from it, and the control
 * group records a restore. Validators log their newest certificate and announce whether they sign.
 */
export const RESTORE_LEVEL = 8;

/**
 * From this level on, a worker can steer what follows a failure, shards know their workers by name, and a schedule can
 * have an interval and skip a tick.
 */
export const WORKER_LEVEL = 9;

/**
 * From this level on, the ledger's validators can change, a closed ledger can go on under a successor genesis, shards
 * page out the body of any message, and nodes report when they are short of memory.
 */
export const CONTINUITY_LEVEL = 10;

/** From this level on, shards keep job queues. */
export const JOBS_LEVEL = 11;

/** From this level on, a queue can have a record and can be deleted, and shards have the late ack. */
export const SQS_LEVEL = 12;

/** From this level on, no leader lets a restarted node replace its predecessor early, so nodes may lend values (rule C8). */
export const NEAR_CACHE_LEVEL = 13;

/** The level of release 0.4.0. From this level on, a backup is a point-in-time copy of the cluster (rule M3). */
export const LEVEL_0_4 = 14;

/** The level of release 0.5.0. From this level on, restarts are bounded (rule D11) and queues can be (rule U9). */
export const LEVEL_0_5 = 15;

/** The level of release 0.6.0. From this level on, one replica's lagging snapshots pause no writer (rule D11). */
export const LEVEL_0_6 = 16;

/** The level of release 0.7.0. From this level on, a shard counts the misses of pushed messages (rule U8). */
export const LEVEL_0_7 = 17;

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

/** Payload of the one `time` entry that tells a new cluster's control group the wall time. Needs `RESTORE_LEVEL`. */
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
