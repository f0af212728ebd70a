// Which sections each snapshot format has. The writers know only the formats of the base level and above.

/** The first feature level of each format of a shard's snapshot. Format 1 is read like format 2. */
const SHARD_LEVELS = [0, 0, 0, 6, 7, 9, 10, 11, 12, 14, 15, 16, 17, 18];

/** Whether a shard at `level` wrote this format. */
export function isShardFormatOf(format: number, level: number): boolean {
  return Math.max(format, 2) === SHARD_LEVELS.findLastIndex((first) => level >= first);
}

/** The format of a shard's snapshot from which it has each part. */
const SHARD_PARTS = {
  /** A queue's rate log and last purges, and which dedupe ids a purge drops. Before, a queue has `arrivalUs` instead. */
  rateLog: 3,
  /** Request ids and subscriptions. */
  clients: 4,
  /** The reports of workers, and the flag of a suspect message. */
  workers: 5,
  pagedBodies: 6,
  /** A queue's SQS record, and the flags of a receiver. */
  records: 8,
  /** Moves between queues, and the id of the first cluster. */
  moves: 9,
  pushes: 9,
  defaultBounds: 10,
  /** The flags of SQS receivers and of their messages. */
  sqsReceivers: 10,
  jobBound: 11,
  /** The offset of the wall time, and the times of dead letters. */
  wallTime: 12,
  /** The misses of pushed messages. */
  misses: 12,
} as const;

export function shardHas({ format }: { readonly format: number }, part: keyof typeof SHARD_PARTS): boolean {
  return format >= SHARD_PARTS[part];
}

/**
 * The format of the control group's snapshot from which it has each part. Format 2 is format 1 with an access table,
 * whereas later ones have a flag that says whether that table follows.
 */
const CONTROL_PARTS = {
  /** The first revision and the time of the last restore. */
  clockCounters: 3,
  accessFlag: 3,
  lastBackup: 4,
  keyClaims: 5,
} as const;

export function controlHas({ format }: { readonly format: number }, part: keyof typeof CONTROL_PARTS): boolean {
  return format >= CONTROL_PARTS[part];
}

/** For a snapshot without the flag of the access table. */
export function hasUnflaggedAccess({ format }: { readonly format: number }): boolean {
  return format === 2;
}

/** Whether the control group's snapshot has the first token. That depends on its level, and not on its format. */
export function hasFirstToken(level: number): boolean {
  return level >= 6;
}
