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
  "Stop all nodes and start them all on 0.8.0 or later, or first roll to 0.7.0 and release the hold, or restore a backup";

/**
 * The feature level from which each capability exists. Level 1 has locks, semaphores, sessions and fences. Other code
 * names the capability that it needs, and never a number or a release. All capabilities of a new release share one
 * level.
 */
export const capability = {
  // Release 0.1.0
  /** A Raft group's configuration can change, and it records facts about the group's nodes. */
  membership: 2,
  /**
   * Shards move to the nodes that the hash ring assigns them. A shard's Raft configuration records in `asOf` which
   * version of the cluster's membership it is based on.
   */
  shardPlacement: 3,
  /** The log may contain `roster` entries, which list the cache's members. */
  cacheRoster: 4,
  /** The node understands ledger messages. Nothing changes in a Raft group. */
  ledger: 5,

  // Release 0.2.0
  /**
   * A retried lock request gets an up-to-date result, and a lock can be released by its token or its session's name.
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
  /** Shards report which of their replicas are in sync, and an operator can declare a replica permanently lost. */
  shardRecovery: 6,
  /** Nodes pass on the addresses of their peers. */
  addressGossip: 6,
  /** The cache can store an origin server's "not found" replies, and can keep stale values. */
  originReplies: 6,
  /** A shard raises its feature level only after the control group has. */
  orderedRaises: 7,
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
   * Message numbers, and a new cluster's other counters such as fencing tokens, start from the wall clock, and the
   * control group records a restore.
   */
  clockIds: 8,
  /** Ledger validators log their newest certificate, and announce whether they sign. */
  signingReports: 8,
  /** Shards know their workers by name, and session ids and fill tokens can carry a name. */
  namedWorkers: 9,
  /**
   * A delivery carries its message's count of failures and whether it is the last attempt, and a worker can dead-letter
   * a message at once.
   */
  failureControl: 9,
  /** A schedule can have an interval, and can skip a firing while its previous message is unfinished. */
  intervalSchedules: 9,
  /** The ledger's validators can change. */
  validatorChanges: 10,
  /** A closed ledger can continue under a new genesis file that names it as the predecessor. */
  ledgerSuccession: 10,
  /**
   * Backups include the ledger and the audit logs. They have an access role of their own, and the cluster records when
   * the last backup was taken.
   */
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
   * Nodes may give clients copies of cached values for their near caches, and track those copies. That is safe because
   * every leader makes a restarted node wait until its previous process has been excluded from the cache (rule C8).
   */
  nearCache: 13,

  // Release 0.4.0
  /**
   * A backup is a consistent snapshot of all groups (rule M3), and peers report which data they could contribute to a
   * backup.
   */
  consistentBackups: 14,
  /** The control group records which data directory first used each ledger validator's key. */
  keyClaims: 14,
  /** Ledger messages between nodes name the genesis that they belong to. */
  genesisTags: 14,
  /** Validators can establish that no node has an earlier ledger. */
  lostLedgers: 14,
  /** Shards move messages between queues exactly once, and keep move tasks. */
  messageMoves: 14,
  /**
   * Message bodies above 1 MiB, SQS sends that keep a group's order, SQS policies, and the second stored format of SQS
   * messages.
   */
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
  /** The cache's member nodes keep the counters of rate limits. */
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
  /** Queues can have limits on their messages and bytes (rule U9). */
  queueBounds: 15,
  /** A webhook can be in the state `failing`, and a queue's statistics show the webhook's state. */
  pushHealth: 15,
  /**
   * Shards tell SQS receivers from others. A message whose SQS delivery fails goes behind the waiting messages (rule
   * U10).
   */
  sqsReleaseOrder: 15,
  /** A node reserves disk space, so that consumers can still drain queues when the disk is nearly full (rule D12). */
  diskReserve: 15,
  /** Job commands from code 64 on, such as claims of a batch, and fair turns between groups of jobs. */
  fairClaims: 15,

  // Release 0.6.0
  /** Writes are not paused just because one replica's snapshots lag (rule D11). */
  laggingSnapshots: 16,
  /** A long list of messages keeps only its two ends in memory. */
  tailPaging: 16,
  /** Job queues can have a size limit, and shards report their largest queues. */
  jobBounds: 16,
  /** The control group records how many replicas each shard has. */
  replicaCount: 16,
  /** Nodes report whether they are healthy enough to lead (rule R10). */
  healthReports: 16,
  /**
   * Nodes report when their disk reserve is used up. Until a node reports that, a quota of new locks is allowed while
   * disk space is short (rule D12).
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
  /** A page of a dead-letter listing can end with a cursor, from which the next page resumes. */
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

  // Release 0.8.0
  /** What an idempotency key or a request id remembers of a result is short, and the keys' total has a limit. */
  shortKeptReplies: 18,
  /** Job commands from code 112 on: changes that check a job's version, and removals that spare a flow's children. */
  guardedJobChanges: 18,
  /** A message can be dropped on the condition that it is in a given state. */
  guardedDrops: 18,
  /** A redrive restarts a message's retention period. */
  retentionRestarts: 18,
  /** Purging, redriving or resuming a queue that does not exist creates no queue. */
  noIdleCreation: 18,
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
