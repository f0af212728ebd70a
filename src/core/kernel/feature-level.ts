import { ByteReader, ByteWriter, DecodeError } from "./bytes.ts";

/**
 * The highest feature level that this release supports (rule R7). Any change in what an entry does needs a new level,
 * and lower levels keep the old behaviour. A group's level is raised by an entry in its own log.
 *
 * The control group begins at level 1 and shards at level 2. Every release supports at least level 5, so groups rise
 * straight to 5 or higher, and the control group never runs at levels 2–4.
 */
export const FEATURE_LEVEL = 17;

/**
 * The feature level from which each capability exists. Level 1 has locks, semaphores, sessions and fences. Other code
 * names the capability that it needs, and never a number or a release. All capabilities of a new release share one
 * level.
 */
export const capability = {
  // Release 0.1.0
  /** A group's configuration can change, and records facts about its nodes. */
  membership: 2,
  /** Shards move to their places on the ring, and their configurations carry `asOf`. */
  shardPlacement: 3,
  /** The log may contain `roster` entries, which list the cache's members. */
  cacheRoster: 4,
  /** The node understands ledger messages. Nothing changes in a Raft group. */
  ledger: 5,

  // Release 0.2.0
  /**
   * A retried lock request gets its current result, and a lock can be released by its token or its session's name.
   * Below this level, locks behave exactly as in release 0.1.0 (commit `cc42d79`).
   */
  lockCorrections: 6,
  /**
   * Queues enforce rate limits with a sliding-window log, keep the reasons of nacks, and have corrected purges and
   * schedules. Below this level, shards behave exactly as in release 0.1.0 (commit `cc42d79`).
   */
  queueCorrections: 6,
  /** One message can be read, dropped or redriven. */
  singleMessages: 6,
  /** Shards report their replicas that are in sync, and an operator can write off a lost replica. */
  shardRecovery: 6,
  /** Nodes pass on the addresses of their peers. */
  addressGossip: 6,
  /** The cache keeps an origin's misses and stale values. */
  originReplies: 6,
  /** The control group keeps access tokens. */
  accessTokens: 7,
  /** Shards deduplicate request ids. */
  requestIds: 7,
  /** Shards track the subscriptions of workers. */
  subscriptions: 7,
  /** The cache issues fill tokens. */
  cacheFills: 7,

  // Release 0.3.0
  /**
   * Message numbers and a new cluster's other numbers start from the clock, and the control group records a restore.
   */
  clockIds: 8,
  /** Validators log their newest certificate, and announce whether they sign. */
  signingReports: 8,
  /** Shards know their workers by name, and session ids and fill tokens can carry a name. */
  namedWorkers: 9,
  /** A delivery has its history, and a worker can make a message a dead letter at once. */
  failureControl: 9,
  /** A schedule can have an interval, and can skip a tick. */
  intervalSchedules: 9,
  /** The ledger's validators can change. */
  validatorChanges: 10,
  /** A closed ledger can go on under a successor genesis. */
  ledgerSuccession: 10,
  /** Backups include the ledger and the audit logs, have a role of their own, and are recorded. */
  fullBackups: 10,
  /** Shards page out the body of any message. */
  pagedBodies: 10,
  /** Nodes report when they are short of memory. */
  memoryReports: 10,
  /** Shards keep job queues. */
  jobs: 11,
  /**
   * What the SQS API needs: a queue can store SQS attributes (its *record*) and can be deleted, and a message can be
   * acked after its delivery has ended (the *late ack* of rule U1).
   */
  sqs: 12,
  /**
   * Nodes may hand out tracked copies. That is safe because every leader makes a restarted node wait until its previous
   * process has been excluded from the cache (rule C8).
   */
  nearCache: 13,

  // Release 0.4.0
  /** A backup is a consistent snapshot of all groups (rule M3), and peers report what they could add to it. */
  consistentBackups: 14,
  /** Validators claim their keys in the control group. */
  keyClaims: 14,
  /** Ledger frames name their genesis. */
  genesisTags: 14,
  /** Validators can establish that no node has an earlier ledger. */
  lostLedgers: 14,
  /** Shards move messages between queues exactly once, and keep move tasks. */
  messageMoves: 14,
  /** Bodies above 1 MiB, sends that keep a group's order, policies, and the second SQS envelope. */
  fullSqs: 14,
  /**
   * Every timeout counts towards `max_deliveries`. Also, if one receive has taken several messages of a group, the
   * oldest can be delivered again while the later ones are in flight.
   */
  countedTimeouts: 14,
  /** Queues can push to webhooks. */
  push: 14,
  /** Job commands from code 32 on, such as large flows, with long work done in steps by maintenance tasks. */
  jobMaintenance: 14,
  /** The cache's members count rate limits. */
  rateLimits: 14,
  /** Nodes tell each other when they are about to stop. */
  stopCoordination: 14,
  /** A node's report that it is short of memory says what holds the memory. */
  memoryHolders: 14,
  /** `peers.json` keeps the IP addresses behind the peers' names. */
  rememberedAddresses: 14,

  // Release 0.5.0
  /** `point` entries and write pauses bound the time of a restart (rule D11). */
  boundedRestarts: 15,
  /** Queues can have bounds (rule U9). */
  queueBounds: 15,
  /** A push can be `failing`, and a queue's view shows its state. */
  pushHealth: 15,
  /** Shards know SQS receivers, whose failed messages go behind the waiting ones (rule U10). */
  sqsReleaseOrder: 15,
  /** A node keeps disk space for draining (rule D12). */
  diskReserve: 15,
  /** Job commands from code 64 on, such as claims of a batch, and fair turns between groups of jobs. */
  fairClaims: 15,

  // Release 0.6.0
  /** One replica's lagging snapshots pause no writer (rule D11). */
  laggingSnapshots: 16,
  /** A long list of messages keeps only its two ends in memory. */
  tailPaging: 16,
  /** Job queues can have a bound, and shards report their largest queues. */
  jobBounds: 16,
  /** The control group records how many replicas each shard has. */
  replicaCount: 16,
  /** Nodes report whether they are healthy enough to lead (rule R10). */
  healthReports: 16,
  /**
   * Nodes report when their disk reserve is used up. Until one does, a quota of new locks is allowed during a shortage
   * (rule D12).
   */
  lockQuota: 16,

  // Release 0.7.0
  /** Shards keep topics. */
  topics: 17,
  /** Jobs and messages can be searched, and acted on by a filter. */
  search: 17,
  /** Job commands from code 96 on, which the JSON API of jobs needs. */
  jobApi: 17,
  /** Shards keep the wall time, the times of dead letters and the totals that the dashboard's history shows. */
  history: 17,
  /** A shard counts each pushed message's unanswered requests, its *misses* (rule U8). */
  pushMisses: 17,
  /** A page of dead letters can end at a cursor. */
  deadLetterCursors: 17,
  /**
   * A health report lists the recent outages of the node's links (the *lapses* of rule R10), and the services that the
   * node cannot serve.
   */
  healthDetails: 17,
  /** Nodes report the entries that they have applied (rule M5). */
  progressReports: 17,
  /** Nodes compare their wall clocks. */
  clockProbes: 17,
} as const;

/** Whether a group, a cluster or a peer at `level` has the capability. */
export function supports(level: number, needed: (typeof capability)[keyof typeof capability]): boolean {
  return level >= needed;
}

/** The level of release 0.1.0, which every node supports. */
export const OLDEST_RELEASE_LEVEL = 5;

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
 * Payload of the one `time` entry that tells a new cluster's control group the wall time. Needs `capability.clockIds`.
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
