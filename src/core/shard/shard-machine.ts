/*
 * The state machine of a shard: message queues, plus the shard's job table (`../jobs`) and topics (`../topics`). Rules
 * U1–U10 in docs/internals/rules.md state the invariants, and docs/internals/shards.md explains sharding.
 *
 * `ShardMachine` applies each committed log entry to a `QueueState` (`state.ts`), which holds a `Queue` (`queue.ts`)
 * for each name. `commands.ts` lists the commands, and each is declared beside its logic. A message's usual path is
 * `publish.ts`, then `receive.ts` or `subscribe.ts`, then `settle.ts`. They change its state through `messages.ts`, and
 * add its queue to `state.touched`. At the end of the entry, `after-entry.ts` serves each touched queue's waiting
 * receivers, pages out messages and sets the queue's timer. `expiry.ts` handles due deadlines, `queries.ts` serves
 * reads, and `snapshot/` saves and restores the state. Calls of `transitions.note` feed the state hash, by which
 * replicas detect divergence.
 *
 * Terms:
 * - A message's *number* is its id within the shard. Numbers rise in publish order.
 * - A *delivery* is one attempt to process a message, identified by a *receipt*. To *settle* it is to ack, nack or
 *   extend it. To *redrive* a dead letter is to make it ready again.
 * - A *receiver* is a receive request that waits for messages. A *subscription* tracks one worker's deliveries. The
 *   worker *resumes* it under a higher *epoch* if it may have missed a reply (rule U4).
 * - A *lane* holds the ready messages of one priority (`ready.ts`). Its *fresh* or *new* messages are a FIFO list in
 *   publish order. Its *returned* messages became ready out of order, such as after a nack or a delay.
 * - A *group* is the messages with one group key, delivered in order. Only its *head* is deliverable. A *run* is
 *   several messages of a group that one SQS receive takes together (`runs.ts`).
 * - A *page* is a block of messages or bodies that was moved out of memory (`paged-list.ts`, `bodies.ts`). Data that is
 *   still in memory is *hot*.
 * - A queue's *bounds* are its limits on messages and bytes (`bounds.ts`).
 * - A queue's *record* is what the SQS protocol stores about it, such as its retention and dead-letter queue.
 * - A *move* transfers messages to another queue, exactly once (`moves.ts`).
 * - A *push* delivers a queue's messages to a webhook (`push.ts`). The *pusher* is the code on the shard's leader that
 *   sends the requests, and a *miss* is a request that got no answer.
 * - A *suspect* is a message that may have crashed its worker, and so is delivered alone (`suspects.ts`).
 * - The *ingress* is the node that received a request. *Lease time* (`nowMs`) is the replicated clock, which drives all
 *   deadlines. *Wall time* (`wallMs`) is a time of day that a command carries.
 */

import { answer as answerJobs } from "../jobs/answer.ts";
import { runMaintenance } from "../jobs/maintenance.ts";
import type { AnswerOf, JobQuery } from "../jobs/queries.ts";
import type { BlockRestoration } from "../kernel/block-restoration.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { type FrozenState, type KeptPages, type PageFile, snapshotBytes } from "../kernel/snapshot-pages.ts";
import { type MachineRules, ReplicatedMachine } from "../machine/replicated-machine.ts";
import { snapshotParts } from "../machine/snapshot.ts";
import type { Emit } from "../machine/state.ts";
import type { MachineEntry } from "../machine/types.ts";
import { generationOf } from "../raft/group-generation.ts";
import { expireTopics } from "../topics/retention.ts";
import type { TopicTable } from "../topics/table.ts";
import { afterEntry } from "../queue/after-entry.ts";
import { encodeAnswer, type FoundPush } from "../queue/answers.ts";
import type { QueueBounds } from "../queue/bounds.ts";
import { cancelWait, retire, revokeGrant } from "../queue/cancel.ts";
import { shardCommands, usesReserve } from "./commands.ts";
import { expire } from "../queue/expiry.ts";
import { rebuild } from "../jobs/kept-replies.ts";
import type { MoveTask, OpenMove } from "../queue/move-fields.ts";
import { MemoryPages, PagesOverSnapshot, type PageStore } from "../queue/pages.ts";
import type { PushHealth } from "../queue/push-fields.ts";
import { hasUntried, type PushView, pushViewOf } from "../queue/push.ts";
import { answerTo, decodeQuery } from "./queries.ts";
import type { SearchRequest } from "../queue/search/fields.ts";
import { type SearchStep, searchStep } from "../queue/search/step.ts";
import { NumberWindows } from "../queue/search/windows.ts";
import type { QueueSettings } from "../queue/queue-settings.ts";
import type { Queue } from "../queue/queue.ts";
import { adoptRateLog } from "../queue/rate-limit.ts";
import { DEFAULT_SETTINGS } from "../queue/settings.ts";
import { findMessage } from "../queue/single.ts";
import { shardSnapshot } from "./snapshot.ts";
import { largestQueues, type SpaceHolder } from "./space.ts";
import { type QueueLimits, QueueState, type ShardTypes } from "../queue/state.ts";
import { changes, SHARD_FORMULA } from "../tenant/transitions.ts";
import type { MessageState, StoredRecord, WorkerView } from "../queue/types.ts";
import {
  loadOf,
  type QueueLoad,
  type QueueView,
  schedulesOf,
  type ScheduleState,
  type StoredMessageView,
  viewFound,
  viewMessages,
  viewOf,
  workersOf,
} from "../queue/views.ts";
import { wallTimeAt } from "../queue/wall-clock.ts";

/**
 * This many rows of jobs or topics count as one record in estimates of a snapshot's cost. Their data is in pages, so a
 * snapshot writes only a few numbers for each.
 */
const ROWS_PER_RECORD = 8;

/**
 * A queue whose messages the leader must move. It comes with its unfinished move, the target for its dead letters, or
 * its running move task.
 */
export type DueMove = { readonly queue: string } & (
  | { readonly move: OpenMove }
  | { readonly target: string }
  | { readonly task: MoveTask }
);

/** The events of one job queue. The difference of two events' numbers is the bytes between them. */
export interface EventRing {
  /** `PREFIX:QUEUE`. */
  readonly queue: string;
  readonly last: number;
  countAfter(number: number): number;
}

function earlierOf(oneMs: number | undefined, otherMs: number | undefined): number | undefined {
  return oneMs === undefined || otherMs === undefined ? (oneMs ?? otherMs) : Math.min(oneMs, otherMs);
}

const rules: MachineRules<ShardTypes, QueueState> = {
  hashFormula: SHARD_FORMULA,
  changes,
  snapshot: shardSnapshot,
  ...shardCommands,
  isRenewal: (_state, command) => usesReserve(command),
  claimKey: (_state, key, fingerprint, command) => ({ key, fingerprint, command }),
  retry: (state, operation, key, command) => state.finish(operation, rebuild(state, command, key.result)),
  cancelWait,
  revokeGrant,
  retire,
  expire,
  afterExpiry(state) {
    runMaintenance(state.jobs);
    expireTopics(state.topics);
  },
  afterUpgrade(state, previousLevel) {
    if (supports(previousLevel, capability.queueCorrections) || !state.usesRateLog) return;
    for (const queue of state.queues.ordered()) adoptRateLog(queue, state.nowMs);
  },
  afterEntry,
};

/**
 * The state machine of one shard of queues (rules U1–U10). {@link ReplicatedMachine} deduplicates each request, and
 * `commands.ts` lists what it can be.
 *
 * A published message is *delayed* or *ready*, and a receive puts it *in flight*. An ack removes it. A nack or a
 * visibility timeout requeues it, until it has failed too often or expired and is *dead*. Deliveries are replicated
 * state, so a new leader knows which messages are in flight and until when.
 *
 * @example
 * const machine = new ShardMachine();
 * machine.apply(entry, ({ ingress, sequence, result }) => { … });
 */
export class ShardMachine extends ReplicatedMachine<ShardTypes, QueueState> {
  /** Called after a log entry, with the `PREFIX:QUEUE` of each job queue that the entry may have changed. */
  onJobQueueChanged: ((queue: string) => void) | undefined;
  /** Called after a log entry, with each changed queue that has a webhook and a ready message. */
  onPushReady: ((queue: string) => void) | undefined;
  /** Called after a log entry, with each topic that has new events or changed subscriptions. */
  onTopicChanged: ((topic: string) => void) | undefined;
  /** The state being restored. Its pages must be released if the restore is abandoned. */
  private restoring: QueueState | undefined;
  readonly searchWindows = new NumberWindows();

  /** @param newPages creates the store for long backlogs; each state has its own */
  constructor(
    private readonly bounds: QueueLimits = limits,
    private readonly newPages: () => PageStore = () => new MemoryPages(),
  ) {
    super(rules, new QueueState(bounds, newPages()));
  }

  override apply(entry: MachineEntry, emit: Emit<ShardTypes>): void {
    const { readyPushes, jobs, topics, keepsTopics } = this.state;
    if (keepsTopics && entry.term !== undefined) topics.followGeneration(generationOf(entry.term));
    super.apply(entry, emit);
    if (topics.touched.size > 0) {
      for (const topic of topics.touched) this.onTopicChanged?.(topic);
      topics.touched.clear();
    }
    for (let queue = readyPushes.pop(); queue !== undefined; queue = readyPushes.pop()) this.onPushReady?.(queue);
    const { touched } = jobs;
    if (touched.size === 0) return;
    for (const queue of touched) this.onJobQueueChanged?.(queue);
    touched.clear();
  }

  override nextDeadlineMs(): number | undefined {
    const { jobs, topics } = this.state;
    return earlierOf(earlierOf(super.nextDeadlineMs(), jobs.nextTaskMs), topics.nextDueMs);
  }

  /** Callers must only read the table, and must not keep it, because a restore replaces it. */
  get topics(): TopicTable {
    return this.state.topics;
  }

  /** See `StateMachine.records`. A page counts as one record, and a queue with its many lists as four. */
  get records(): number {
    const { state } = this;
    const remembered = state.ingresses.results + state.keys.size + state.dedupeIds + state.requestResults;
    const consumers = state.clients.size + state.subscriptions + state.receivers;
    return 4 * state.queues.size + state.hotMessages + this.pageRecords + remembered + consumers + this.frozenRecords;
  }

  /** See `StateMachine.pageRecords`. */
  get pageRecords(): number {
    return Math.ceil((this.state.messages - this.state.hotMessages) / this.bounds.pageMessages);
  }

  /**
   * See `StateMachine.backlog`. Jobs do not count, because their snapshot can be captured from the live state at any
   * size.
   */
  get backlog(): Pick<QueueState, "messages" | "bytes"> {
    return this.state;
  }

  /** See `StateMachine.frozenRecords`. */
  get frozenRecords(): number {
    const { jobs, topics } = this.state;
    const rows = jobs.store.rows + topics.store.rows;
    return jobs.store.pageCount + topics.store.pageCount + Math.ceil(rows / ROWS_PER_RECORD);
  }

  /** Captures the state for a snapshot (see `StateMachine.freeze`). Jobs and topics are captured copy-on-write. */
  freeze(): FrozenState {
    const { state } = this;
    const { pages } = state;
    const parts = snapshotParts(shardSnapshot, state);
    return { ...parts, placeOf: (page) => pages.placeOf(page), release: pages.pin(state.pageCounter) };
  }

  /**
   * See `StateMachine.countsTime`. Rate limits, and the ages, locks and deduplication ids of jobs, depend on the
   * passing of lease time but schedule no deadline.
   */
  get countsTime(): boolean {
    const { queues, jobs } = this.state;
    return supports(this.featureLevel, capability.messageMoves) && (queues.size > 0 || jobs.tables.queues.size > 0);
  }

  /** See `StateMachine.pageFile`. */
  get pageFile(): PageFile {
    return this.state.pages;
  }

  /** See `StateMachine.bodyBytes`. */
  get bodyBytes(): number {
    return this.state.hotBytes;
  }

  /** Checksums the snapshot, which holds exactly what later entries can depend on. */
  digest(): string {
    let crc = 0;
    let bytes = 0;
    for (const piece of snapshotBytes(this.snapshot())) {
      crc = crc32c(piece, 0, piece.length, crc);
      bytes += piece.length;
    }
    return `${bytes.toString(16)}-${(crc >>> 0).toString(16).padStart(8, "0")}`;
  }

  /**
   * Starts to read a snapshot. The current state stays in effect until the snapshot is complete.
   *
   * @param kept supplies the pages that the snapshot passes by reference. It is closed together with the state
   */
  restore(kept?: KeptPages): BlockRestoration {
    this.restoring?.pages.close();
    const pages = this.newPages();
    this.restoring = new QueueState(this.bounds, kept === undefined ? pages : new PagesOverSnapshot(kept, pages));
    return this.restoreInto(this.restoring, (previous) => {
      previous.pages.close();
      this.restoring = undefined;
    });
  }

  /** Every later message or event has a larger number. */
  get lastNumber(): number {
    return Math.max(this.state.messageCounter, this.state.topics.lastPosition);
  }

  /**
   * The next lease time at which a message can change state, ignoring the deadlines of waiting receives. It scans all
   * deadlines, which is acceptable because only the in-memory test cluster calls it.
   */
  nextMessageDeadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const { kind, deadlineMs } of this.state.deadlines.all()) {
      if (kind === "message" || kind === "queue") earliestMs = Math.min(earliestMs, deadlineMs);
    }
    return earliestMs;
  }

  /**
   * Makes message numbers, job ids and event positions continue above `number`, when a new cluster takes over this
   * state. The change is not logged, so every replica must start from the next snapshot.
   */
  skipNumbersTo(number: number): void {
    this.state.messageCounter = Math.max(this.state.messageCounter, number);
    if (this.state.keepsJobs) this.state.jobs.skipNumbersTo(number);
    if (this.state.keepsTopics) this.state.topics.skipPositionsTo(number);
  }

  /**
   * Records the id of the cluster whose state this cluster takes over. The change is not logged, so every replica must
   * start from the next snapshot.
   */
  inheritFrom(clusterId: string): void {
    if (this.state.keepsMoves) this.state.firstClusterId ??= clusterId;
  }

  /**
   * Pauses the queues that push to a webhook. The change is not logged, so every replica must start from the next
   * snapshot.
   *
   * @returns those that were running
   */
  pausePushes(): string[] {
    const running = [...this.state.pushing].filter(({ paused }) => !paused);
    for (const queue of running) queue.paused = true;
    return running.map(({ key }) => key);
  }

  get defaultBounds(): QueueBounds {
    return this.state.defaultBounds;
  }

  get jobBoundBytes(): number {
    return this.state.jobBoundBytes;
  }

  /**
   * The shard's estimate of the wall time, or 0 if it has none. Undefined while the shard has no messages, or does not
   * track wall time.
   */
  wallTimeAt(leaseTimeMs: number): number | undefined {
    const { state } = this;
    return state.keepsWallTime && state.messages > 0 ? wallTimeAt(state, leaseTimeMs) : undefined;
  }

  largest(): SpaceHolder[] {
    return largestQueues(this.state);
  }

  /** The job queues whose events take more than `bytes`. */
  eventRings(bytes: number): EventRing[] {
    const { queues, events } = this.state.jobs.tables;
    if (events.bytes <= bytes) return [];
    return queues
      .range({ scope: 0 }, { limit: Infinity })
      .filter(({ head }) => events.bytesOf(head.serial) > bytes)
      .map(({ id, head: { serial } }) => ({
        queue: id,
        last: events.last(serial),
        countAfter: (number) => events.countAfter(serial, number),
      }));
  }

  /** An unknown queue appears empty. */
  view(name: string): QueueView {
    return viewOf(this.state, name, this.state.queues.find(name));
  }

  /** Up to `limit` queues whose names start with `prefix` and sort after `after`, in code-unit order. */
  page(options: { prefix: string; after: string; limit: number }): QueueView[] {
    return this.state.queues
      .page(options, (queue) => !queue.isDeleted)
      .map((queue) => viewOf(this.state, queue.key, queue));
  }

  describe(name: string): { record: StoredRecord | undefined; isUsed: boolean; firstClusterId: string | undefined } {
    const queue = this.state.queues.find(name);
    return { record: queue?.record, isUsed: queue?.isUsed === true, firstClusterId: this.state.firstClusterId };
  }

  /**
   * Like {@link page}, but lists only queues with an SQS record. If `target` is given, it must be their dead-letter
   * queue.
   */
  recorded(options: { prefix: string; after: string; limit: number }, target: string | undefined): string[] {
    const accepts = ({ record }: Queue): boolean =>
      record !== undefined && (target === undefined || record.deadLetterQueue === target);
    return this.state.queues.page(options, accepts).map(({ key }) => key);
  }

  /** Newest first. */
  moveTasks(name: string): readonly MoveTask[] {
    return this.state.queues.find(name)?.tasks ?? [];
  }

  /** The queues that have messages for the leader to move. */
  *dueMoves(): Generator<DueMove> {
    for (const { key: queue, move, dead, record, runningTask: task } of this.state.moves.queues) {
      if (move !== undefined) yield { queue, move };
      else if (dead.size > 0 && record?.deadLetterQueue !== undefined) yield { queue, target: record.deadLetterQueue };
      else if (task !== undefined) yield { queue, task };
    }
  }

  describePush(name: string): FoundPush | undefined {
    const queue = this.state.queues.find(name);
    if (queue?.push === undefined) return undefined;
    const { url, concurrency, timeoutMs } = queue.push.target;
    const { health, freeMisses } = queue.push;
    return { url, concurrency, timeoutMs, health, inFlight: queue.pushed?.size ?? 0, freeMisses };
  }

  pushView(name: string): PushView | undefined {
    const queue = this.state.queues.find(name);
    return queue && pushViewOf(this.state, queue);
  }

  settingsOf(name: string): QueueSettings {
    return this.state.queues.find(name)?.settings ?? DEFAULT_SETTINGS;
  }

  /** How many webhook requests for this in-flight message got no answer. Always 0 without `capability.pushMisses`. */
  missesOf(message: number): number {
    return this.state.inFlight.get(message)?.misses ?? 0;
  }

  hasUntried(name: string, tried: readonly number[]): boolean {
    const queue = this.state.queues.find(name);
    return queue !== undefined && hasUntried(queue, tried);
  }

  /** The queues that have a webhook and a ready message. */
  *readyPushes(): Generator<string> {
    for (const queue of this.state.pushing) if (queue.ready.size > 0) yield queue.key;
  }

  /** All queues that have a webhook. `hasMessages` ignores dead letters and a paused queue's messages. */
  pushes(): { readonly queue: string; readonly health: PushHealth; readonly hasMessages: boolean }[] {
    return [...this.state.pushing].flatMap(({ key, push, paused, readyCount, inFlight }) =>
      push === undefined ? [] : { queue: key, health: push.health, hasMessages: !paused && readyCount + inFlight > 0 },
    );
  }

  /** Yields the metrics of all queues, `pageSize` queues at a time. Log entries may be applied between the batches. */
  *loads(pageSize: number, wallMs: number): Generator<QueueLoad[]> {
    const queues = [...this.state.queues.values()].filter((queue) => !queue.isDeleted);
    for (let start = 0; start < queues.length; start += pageSize) {
      yield queues.slice(start, start + pageSize).map((queue) => loadOf(queue, this.state.defaultBounds, wallMs));
    }
  }

  /**
   * Up to `limit` messages in one state that follow message `after`. Dead letters are in arrival order, and all others
   * in order of number.
   */
  messages(name: string, where: MessageState, after: number, limit: number): StoredMessageView[] {
    const queue = this.state.queues.find(name);
    return queue === undefined ? [] : viewMessages(this.state, queue, where, after, limit);
  }

  /** One message by number, in any state. */
  message(name: string, number: number): StoredMessageView | undefined {
    const queue = this.state.queues.find(name);
    const found = queue === undefined ? undefined : findMessage(this.state, queue, number);
    return found === undefined ? undefined : viewFound(found);
  }

  search(request: SearchRequest): SearchStep {
    return searchStep(this.state, this.searchWindows, request);
  }

  /** @param nowMs lease time */
  workers(name: string, nowMs: number): WorkerView[] {
    return workersOf(this.state.queues.find(name), nowMs);
  }

  schedules(name: string): ScheduleState[] {
    return schedulesOf(this.state.queues.find(name));
  }

  /** The schedules of all queues, for the leader to fire. */
  *allSchedules(): Generator<{ readonly queue: string; readonly schedules: readonly ScheduleState[] }> {
    for (const queue of this.state.scheduled) yield { queue: queue.key, schedules: schedulesOf(queue) };
  }

  /** @param nowMs lease time. A node must pass the current time, because the last log entry's time may be old. */
  queryJobs<Query extends JobQuery>(
    prefix: string,
    query: Query,
    nowMs: number = this.leaseTimeMs,
  ): AnswerOf<Query["type"]> {
    return answerJobs(this.state.jobs, prefix, query, nowMs) as AnswerOf<Query["type"]>;
  }

  /** The highest used fraction among the limits on jobs. */
  get jobsFill(): number {
    return this.state.jobs.fill;
  }

  /**
   * Answers an encoded `ShardQuery`.
   *
   * @param nowMs lease time
   * @throws {DecodeError}
   */
  answer(query: Uint8Array, nowMs: number): Uint8Array {
    return encodeAnswer(answerTo(this, decodeQuery(query), nowMs));
  }

  get counts(): { queues: number; messages: number; bytes: number; inFlight: number; receivers: number } {
    const { queues, messages, bytes, inFlight, receivers } = this.state;
    return { queues: queues.size, messages, bytes, inFlight: inFlight.size, receivers };
  }

  /** Includes the finished jobs that are kept. */
  get jobCount(): number {
    return this.state.jobs.tables.jobs.size;
  }

  /** Returns to the initial, empty state. */
  reset(): void {
    this.close();
    this.restoring = undefined;
    this.state = new QueueState(this.bounds, this.newPages());
  }

  /** Releases the page stores. */
  close(): void {
    this.restoring?.pages.close();
    this.state.pages.close();
  }
}
