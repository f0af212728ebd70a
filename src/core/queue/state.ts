import { type JobTableDependencies, JobTable } from "../jobs/table.ts";
import { ChurnMap } from "../kernel/churn.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { HashTable } from "../kernel/hash-table.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import type { SnapshotPage } from "../kernel/snapshot-pages.ts";
import { Deadlines } from "../machine/deadlines.ts";
import { KeyTable } from "../machine/deduplication.ts";
import { type MachineLimits, MachineState, type MachineTypes } from "../machine/state.ts";
import { type TopicTableDependencies, TopicTable } from "../topics/table.ts";
import { NO_BOUNDS, type QueueBounds } from "./bounds.ts";
import type { OwnShardCommand } from "../shard/commands.ts";
import { shorten } from "../jobs/kept-replies.ts";
import { MoveTable } from "./move-table.ts";
import { isKept, keptBytes, noteResult, type ShardResult } from "./results.ts";
import type { PageDependencies } from "./paged-list.ts";
import type { PageStore } from "./pages.ts";
import { PinnedPages } from "../shard/pinned-pages.ts";
import { Queue } from "./queue.ts";
import {
  type DedupeRecord,
  type DeliveryBatch,
  type KeyClaim,
  type Message,
  ShardKey,
  type Receiver,
  type RequestClient,
  type Subscription,
} from "./records.ts";
import { type Change, changes, type Transitions } from "../tenant/transitions.ts";

export type QueueLimits = JobTableDependencies["limits"] &
  TopicTableDependencies["limits"] &
  MachineLimits<
    | "maxQueues"
    | "maxMessages"
    | "maxQueuedBytes"
    | "maxReceivers"
    | "maxReceiveBytes"
    | "maxDedupeIds"
    | "maxInFlight"
    | "maxRequestClients"
    | "maxRequestResults"
    | "requestClientKeepMs"
    | "maxSchedulesPerQueue"
    | "maxPushes"
    | "maxHotMessages"
    | "maxHotBytes"
    | "headMessages"
    | "pageMessages"
    | "pageBytes"
    | "minPagedBodyBytes"
  >;

/** The size of the cache of recently read pages, as a multiple of `pageBytes`. It always has room for two pages. */
const RECENT_PAGES = 16;

export interface ShardTypes extends MachineTypes {
  command: OwnShardCommand;
  result: ShardResult;
  wait: Receiver;
  grant: DeliveryBatch;
  timed: Due;
  key: ShardKey;
  claim: KeyClaim;
  change: Change;
  page: SnapshotPage;
}

/** The whole state of one shard. The other files in this folder are mostly functions over it. */
export class QueueState
  extends MachineState<ShardTypes>
  implements PageDependencies, JobTableDependencies, TopicTableDependencies
{
  /**
   * Shards start at this level, which every release that has shards supports (rule R7). If a shard started at level 1
   * and lost a replica that had not yet reported its level, the shard's level could never rise, and so it could never
   * remove that replica.
   */
  featureLevel = capability.membership;
  messageCounter = 0;
  pageCounter = 0;
  /** The number and body bytes of all messages in the shard. */
  messages = 0;
  bytes = 0;
  /** The number of messages in memory, and the bytes of the bodies in memory. A body can be paged out by itself. */
  hotMessages = 0;
  hotBytes = 0;
  receivers = 0;
  dedupeIds = 0;
  subscriptions = 0;
  /** The number of results stored for request ids. A long result counts as several. */
  requestResults = 0;
  /** The size limits of queues that set none of their own. Every shard has a copy. */
  defaultBounds: QueueBounds = NO_BOUNDS;
  /** The size at which a job queue refuses new jobs, or 0 for no limit. Every shard has a copy. */
  jobBoundBytes = 0;
  /** Wall time minus lease time, or 0 if it is unknown: see `wall-clock.ts`. */
  clockOffsetMs = 0;
  /**
   * The original cluster's id, set by the first restore or recovery. The ids of SQS messages derive from it, so they
   * stay the same in the new cluster.
   */
  firstClusterId: string | undefined = undefined;

  readonly deadlines = new QueueDeadlines(this.transitions);
  readonly queues = new Queues(this);
  readonly keys = new KeyTable<ShardKey>(this.transitions, changes);
  readonly clients = new HashTable<RequestClient, number>();
  /** Dedupe ids whose messages a purge can drop, by message number. */
  readonly purgeable = new HashTable<DedupeRecord, number>();
  /** The queues that have schedules. */
  readonly scheduled = new Set<Queue>();
  /** The queues that have a webhook. */
  readonly pushing = new Set<Queue>();
  /**
   * The queues that the last log entry changed, and that have a webhook and a ready message. Not part of the replicated
   * state.
   */
  readonly readyPushes: string[] = [];
  readonly moves = new MoveTable();
  /** The messages in flight, by number. */
  readonly inFlight = new ChurnMap<number, Message>();

  readonly pages: PinnedPages;
  readonly jobs: JobTable;
  readonly topics: TopicTable;

  /** The queues that the current entry has changed, for `afterEntry`. Empty between entries. */
  readonly touched = new Set<Queue>();

  /** The cache of recently read pages, oldest first. Not part of the replicated state. */
  private recentPages = new Map<number, Uint8Array>();
  private recentBytes = 0;
  /** The size of all pages that were read into `recentPages`. */
  private loadedBytes = 0;

  constructor(
    readonly limits: QueueLimits,
    pages: PageStore,
  ) {
    super();
    this.pages = new PinnedPages(pages);
    this.jobs = new JobTable(this);
    this.topics = new TopicTable(this);
  }

  /** Whether the dedupe id of a purged or dropped message can be used again. */
  get purgeForgetsDedupeIds(): boolean {
    return supports(this.featureLevel, capability.queueCorrections);
  }

  /** Whether a queue's default expiry counts from the end of a message's delay, and not from its publish. */
  get expiryStartsWhenDue(): boolean {
    return supports(this.featureLevel, capability.queueCorrections);
  }

  /** Whether setting an unchanged schedule again keeps its start time. */
  get scheduleKeepsStart(): boolean {
    return supports(this.featureLevel, capability.queueCorrections);
  }

  /** Whether `RateLog` has replaced the legacy rate limiter. */
  get usesRateLog(): boolean {
    return supports(this.featureLevel, capability.queueCorrections);
  }

  /** Whether the shard tracks request ids and subscriptions. */
  get tracksClients(): boolean {
    return supports(this.featureLevel, capability.requestIds);
  }

  /** Whether the shard knows its workers by name, and keeps each message's history of failures. */
  get knowsWorkers(): boolean {
    return supports(this.featureLevel, capability.namedWorkers);
  }

  /** Whether the body of any message can be paged out. Paging then stays out of the state hash. */
  get pagesBodies(): boolean {
    return supports(this.featureLevel, capability.pagedBodies);
  }

  /** Whether the shard can have job queues. */
  get keepsJobs(): boolean {
    return supports(this.featureLevel, capability.jobs);
  }

  /** Whether the shard keeps the records of SQS queues. */
  get keepsRecords(): boolean {
    return supports(this.featureLevel, capability.sqs);
  }

  /** Whether a timeout on the last attempt makes a dead letter even if the worker held other messages (rule U5). */
  get countsEveryTimeout(): boolean {
    return supports(this.featureLevel, capability.countedTimeouts);
  }

  /**
   * After a restore, new job queues number their jobs from the message counter, which follows the clock. A queue that
   * was created after the backup may be created again, and must not reuse the job ids that it had issued.
   */
  get jobIdFloor(): number {
    return this.firstClusterId === undefined ? 0 : this.messageCounter;
  }

  /** Whether the shard keeps track of moves between queues. */
  get keepsMoves(): boolean {
    return supports(this.featureLevel, capability.messageMoves);
  }

  /** Whether the shard's queues can push to webhooks. */
  get keepsPushes(): boolean {
    return supports(this.featureLevel, capability.push);
  }

  /**
   * Whether the oldest message of those that one SQS receive took from a group can be delivered again while later ones
   * are in flight.
   */
  get redeliversWithinRuns(): boolean {
    return supports(this.featureLevel, capability.countedTimeouts);
  }

  /** Whether the shard's queues can have size limits. */
  get keepsBounds(): boolean {
    return supports(this.featureLevel, capability.queueBounds);
  }

  /** Whether a queue's view has the health of its webhook. */
  get showsPushes(): boolean {
    return supports(this.featureLevel, capability.pushHealth);
  }

  /** Whether the shard tells SQS receivers from native ones. */
  get knowsSqsReceivers(): boolean {
    return supports(this.featureLevel, capability.sqsReleaseOrder);
  }

  /** Whether the shard's job queues can have a size limit. */
  get keepsJobBound(): boolean {
    return supports(this.featureLevel, capability.jobBounds);
  }

  /** Whether the shard records when a message becomes a dead letter. */
  get keepsWallTime(): boolean {
    return supports(this.featureLevel, capability.history);
  }

  /** Whether the shard counts each message's unanswered webhook requests. */
  get countsMisses(): boolean {
    return supports(this.featureLevel, capability.pushMisses);
  }

  /** Whether the shard can have topics. */
  get keepsTopics(): boolean {
    return supports(this.featureLevel, capability.topics);
  }

  /** Whether keys and request ids remember the short form of a result. */
  get shortensReplies(): boolean {
    return supports(this.featureLevel, capability.shortKeptReplies);
  }

  get minPagedBodyBytes(): number {
    return this.limits.minPagedBodyBytes;
  }

  get headMessages(): number {
    return this.limits.headMessages;
  }

  store(content: Uint8Array): number {
    this.pageCounter += 1;
    if (!this.pagesBodies) this.transitions.note(changes.paged, this.pageCounter, content.length);
    this.pages.put(this.pageCounter, content);
    return this.pageCounter;
  }

  load(id: number): Uint8Array {
    return this.pages.get(id);
  }

  loadBodies(id: number): Uint8Array {
    const { recentPages } = this;
    let content = recentPages.get(id);
    if (content !== undefined) return content;
    for (const oldest of recentPages.keys()) {
      if (this.recentBytes < RECENT_PAGES * this.limits.pageBytes || recentPages.size < 2) break;
      this.forgetRecent(oldest);
    }
    content = this.pages.get(id);
    recentPages.set(id, content);
    this.recentBytes += content.length;
    this.loadedBytes += content.length;
    return content;
  }

  /** Runs `read` with a separate, empty page cache. `read` must not change the state. */
  withOwnPageCache<Result>(read: (loadedBytes: () => number) => Result): Result {
    const { recentPages, recentBytes, loadedBytes } = this;
    this.recentPages = new Map();
    this.recentBytes = 0;
    try {
      return read(() => this.loadedBytes - loadedBytes);
    } finally {
      this.recentPages = recentPages;
      this.recentBytes = recentBytes;
    }
  }

  drop(id: number): void {
    if (!this.pagesBodies) this.transitions.note(changes.unpaged, id);
    this.forgetRecent(id);
    this.pages.delete(id);
  }

  note(a: number, b: number, c: number): void {
    this.transitions.note(changes.jobs, a, b, c);
  }

  private forgetRecent(id: number): void {
    this.recentBytes -= this.recentPages.get(id)?.length ?? 0;
    this.recentPages.delete(id);
  }

  countHot(messages: number, bytes: number): void {
    this.hotMessages += messages;
    this.hotBytes += bytes;
  }

  protected noteOutcome(ingress: number, sequence: number, result: ShardResult | undefined): void {
    noteResult(this.transitions, ingress, sequence, result);
  }

  protected finishKey(claim: KeyClaim, result: ShardResult): void {
    // A refused command had no effect, so a retry executes it again.
    if (!isKept(result)) return;
    const record = new ShardKey(claim, this.nextSerial(), shorten(this, claim.command, result));
    this.keys.add(record);
    // The long results of a lower level do not count, or they would leave no room for new keys just after an upgrade.
    if (this.shortensReplies) this.keys.weigh(record, keptBytes(record.result));
    this.retainKey(record);
  }
}

/** A message has its own deadline only while it is in flight. Otherwise its queue's deadline covers it. */
export type Due = Message | Receiver | Queue | DedupeRecord | ShardKey | RequestClient | Subscription;

/**
 * Orders equal deadlines of different kinds, because serials are unique only within a kind. These values enter the
 * state hash.
 */
const RANKS: Readonly<Record<Due["kind"], number>> = {
  message: 0,
  queue: 1,
  receiver: 2,
  dedupe: 3,
  key: 4,
  client: 5,
  subscription: 6,
};

/** Notes new, moved and expired deadlines in the state hash. */
export class QueueDeadlines extends Deadlines<Due> {
  constructor(private readonly transitions: Transitions) {
    super(isEarlier);
  }

  override schedule(item: Due, deadlineMs: number): boolean {
    const isChanged = super.schedule(item, deadlineMs);
    if (isChanged) this.transitions.note(changes.timer, RANKS[item.kind], item.serial, deadlineMs);
    return isChanged;
  }

  override popDue(nowMs: number): Due | undefined {
    const item = super.popDue(nowMs);
    if (item !== undefined) this.transitions.note(changes.due, RANKS[item.kind], item.serial);
    return item;
  }
}

function isEarlier(a: Due, b: Due): boolean {
  if (a.deadlineMs !== b.deadlineMs) return a.deadlineMs < b.deadlineMs;
  return a.kind === b.kind ? a.serial < b.serial : RANKS[a.kind] < RANKS[b.kind];
}

/** The queues of a shard, by name. A queue is created on first use. At `maxQueues`, an idle one is evicted. */
class Queues {
  private readonly byName = new HashTable<Queue>();
  /** Idle queues, longest idle first. */
  private readonly evictable = new LinkedList<Queue>();

  constructor(private readonly state: QueueState) {}

  get size(): number {
    return this.byName.size;
  }

  find(name: string): Queue | undefined {
    return this.byName.get(name);
  }

  /** @returns undefined if there are `maxQueues` queues and none is idle */
  findOrAdd(name: string): Queue | undefined {
    const known = this.byName.get(name);
    if (known !== undefined) return known;
    const { state } = this;
    if (this.byName.size >= state.limits.maxQueues) {
      const { first } = this.evictable;
      if (first === undefined) return undefined;
      this.evict(first);
    }
    const queue = new Queue(name, state.nextSerial(), state);
    state.transitions.note(changes.queueAdded, queue.hash, queue.serial);
    this.byName.add(queue);
    this.updateIdle(queue);
    return queue;
  }

  /** Adds a queue from a snapshot. Call {@link updateIdle} once the queue is fully restored. */
  restore(queue: Queue): void {
    this.byName.add(queue);
  }

  /** Call after changing a queue, to keep the idle list current. */
  updateIdle(queue: Queue): void {
    if (queue.isIdle !== queue.isEvictable) {
      queue.isEvictable = !queue.isEvictable;
      if (queue.isEvictable) this.evictable.push(queue);
      else this.evictable.remove(queue);
    }
    if (queue.isEvictable && queue.isDeleted) this.evict(queue);
  }

  /** Longest idle first. */
  *idle(): Generator<Queue> {
    for (let queue = this.evictable.first; queue !== undefined; queue = queue.next) yield queue;
  }

  /** In unspecified order. */
  values(): Iterable<Queue> {
    return this.byName.values();
  }

  /** In an arbitrary order that is the same on every replica. */
  ordered(): Iterable<Queue> {
    return this.byName.ordered();
  }

  /** Up to `limit` accepted queues whose names start with `prefix` and sort after `after`, in code-unit order. */
  page(
    { prefix, after, limit }: { prefix: string; after: string; limit: number },
    accepts: (queue: Queue) => boolean,
  ): Queue[] {
    let found: Queue[] = [];
    const first = (): Queue[] => found.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit);
    // Sorting all queues would stall the loop, so trim the candidates to `limit` whenever there are twice as many.
    let last: string | undefined;
    for (const queue of this.byName.values()) {
      const { key } = queue;
      if ((last !== undefined && key > last) || key <= after || !key.startsWith(prefix) || !accepts(queue)) continue;
      if (found.push(queue) < 2 * limit) continue;
      found = first();
      last = found.at(-1)?.key;
    }
    return first();
  }

  private evict(queue: Queue): void {
    this.state.transitions.note(changes.queueForgotten, queue.hash, queue.serial);
    this.evictable.remove(queue);
    this.state.deadlines.cancel(queue);
    this.byName.remove(queue);
  }
}
