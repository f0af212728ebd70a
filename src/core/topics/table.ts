/*
 * A topic is a short log of events in one shard (rules E1–E4). Listeners read it, and the shard keeps no state for
 * them. Subscriptions copy it into queues.
 *
 * A *position* numbers an event. All topics of a shard share one counter, which follows the clock, so a topic's
 * positions rise but are not consecutive. A listener that has seen everything is given the shard's last position, not
 * its topic's. That position is recent even if the topic is quiet, so an unused topic can *vanish*: it is deleted
 * without a tombstone.
 *
 * A listener has missed nothing unless its position is below one of these:
 *
 * - the topic's `floor`: the position of the last event that it has dropped;
 * - `vanishedFloor`, for a topic that does not exist: the highest floor of all topics that have vanished. A new topic
 *   begins with this floor, because it may have existed before;
 * - `resumedAt`: the first position after an *interruption*, in which the shard may have lost confirmed events. A
 *   restore is one, and so is the recovery of a lost shard. A new shard begins with one too, because a listener may
 *   bring a position from an earlier cluster.
 */
import type { Row } from "../rows/rows.ts";
import { RowStore, type StoreDependencies } from "../rows/row-store.ts";
import { ChurnMap } from "../kernel/churn.ts";
import { capability } from "../kernel/feature-level.ts";
import type { limits } from "../kernel/limits.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { numberAt } from "../machine/clock-numbers.ts";
import { extended, flag, list, optional, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import type { QueueState } from "../queue/state.ts";
import type { Shard } from "../tenant/tenant.ts";
import { keyFilters, NEVER, topicSettings } from "./fields.ts";

export type TopicLimit =
  | "maxTopics"
  | "maxShardTopicBytes"
  | "maxTopicBatches"
  | "maxSubscriptionsPerTopic"
  | "maxSubscriptionsPerQueue"
  | "maxShardSubscriptions"
  | "maxFilterChanges"
  | "maxDedupeIds";

export interface TopicTableDependencies extends StoreDependencies {
  readonly limits: StoreDependencies["limits"] &
    Readonly<Record<TopicLimit | keyof Pick<typeof limits, "maxTopicStep">, number>>;
  /** The lease time of the entry that is being applied. */
  readonly nowMs: number;
}

export type TopicHost = Shard<{ readonly topics: TopicTable; readonly queues: QueueState }>;

/** Totals since the topic was created. */
const totals = struct({ events: varint, bytes: varint });

const topicHead = struct({
  /** The topic's unique number, under which its batches and subscriptions are stored. */
  serial: varint,
  floor: varint,
  /** The position of the topic's newest event, or `floor` if it has had none. */
  last: varint,
  /** The lease time before which the topic must not be deleted as unused. */
  keepUntilMs: varint,
  published: totals,
  dropped: totals,
  settings: optional(topicSettings),
});
export type TopicHead = ValueOf<typeof topicHead>;

export function keptBytes({ published, dropped }: TopicHead): number {
  return published.bytes - dropped.bytes;
}

/**
 * The events of one publish, whose positions are consecutive. `before` is the topic's `published` totals before this
 * batch.
 */
const batchHead = struct({ size: totals, before: totals, leaseTimeMs: varint, wallMs: varint });
export type Batch = Row<ValueOf<typeof batchHead>>;

/**
 * A key filter, and the range of positions that were published while it was in force. For the current filter, `through`
 * is `NEVER`.
 */
const period = struct({ after: varint, through: varint, keys: keyFilters });
export type Period = ValueOf<typeof period>;
const subscriptionHead = extended(
  struct({ inbox: varint, version: varint, periods: list(period) }),
  "groupByKey",
  flag,
  false,
);
export type SubscriptionHead = ValueOf<typeof subscriptionHead>;

const inboxHead = struct({ queue: string, topic: string, id: varint, version: varint, mark: varint });
export type InboxHead = ValueOf<typeof inboxHead>;

const counters = struct({
  lastPosition: varint,
  vanishedFloor: varint,
  resumedAt: varint,
  isInterrupted: flag,
  generation: varint,
});

/** Due times are rounded up to this, so that the events and dedupe ids of one second expire in one log entry. */
const DUE_STEP_MS = 1_000;

export function sweepTimeMs(dueMs: number): number {
  return Math.min(NEVER, Math.ceil(dueMs / DUE_STEP_MS) * DUE_STEP_MS);
}

/** The order of these tables is part of the snapshot's format. */
function declareTables(store: RowStore) {
  return {
    /**
     * The topics, keyed by name. The score is the lease time at which the topic next drops a batch, or is deleted as
     * unused.
     */
    topics: store.table(topicHead, ["plain", "subscribed"]),
    /**
     * Each topic's batches of events. The score is the position of the batch's last event, and the body holds the
     * events.
     */
    batches: store.table(batchHead, ["all"]),
    /**
     * Each topic's subscriptions, keyed by queue. The score is the *cursor*: the queue needs no event up to this
     * position.
     */
    subscriptions: store.table(subscriptionHead, ["all"]),
    /**
     * The queues' side of subscriptions (`inboxes.ts`). These rows belong to this shard's queues, whose topics may be
     * in other shards.
     */
    inboxes: store.table(inboxHead, ["open", "closed"]),
    /**
     * The dedupe ids of all topics, with the position of their events. The score is the end of the id's window. An id
     * can outlast its event and its topic.
     */
    ids: store.table(varint, ["all"], capability.eventIdentity),
  };
}

/** The topics of one shard. The store pages their rows, hashes their changes and writes their snapshot. */
export class TopicTable {
  readonly store: RowStore;
  readonly tables: ReturnType<typeof declareTables>;
  lastPosition = 0;
  vanishedFloor = 0;
  resumedAt = 0;
  /**
   * True for a new, restored or recovered shard, until a command brings the wall time, from which `resume` computes
   * `resumedAt`.
   */
  isInterrupted = true;
  /** Rises when a lost shard is recovered. */
  private generation = 0;
  /**
   * The topics with new events or changed subscriptions. Not replicated. The table's owner reads and clears the set.
   */
  readonly touched = new Set<string>();
  /**
   * The bytes that each topic keeps, so that a listing need not load all rows from their pages. It is not replicated
   * state. After a restore it is undefined until the first listing.
   */
  sizes: ChurnMap<string, number> | undefined = new ChurnMap();

  constructor(readonly deps: TopicTableDependencies) {
    this.store = new RowStore(deps);
    this.tables = declareTables(this.store);
  }

  find(topic: string): TopicHead | undefined {
    return this.tables.topics.get(0, topic)?.head;
  }

  /** The lease time at which `expireTopics` has work. */
  get nextDueMs(): number | undefined {
    const { topics, ids } = this.tables;
    if (topics.size === 0 && ids.size === 0) return undefined;
    const plainMs = topics.firstScore({ scope: 0, list: "plain" }) ?? NEVER;
    const idsMs = ids.size === 0 ? NEVER : sweepTimeMs(ids.firstScore({ scope: 0 }) ?? NEVER);
    const dueMs = Math.min(plainMs, idsMs, topics.firstScore({ scope: 0, list: "subscribed" }) ?? NEVER);
    return dueMs === NEVER ? undefined : dueMs;
  }

  /** Takes `count` consecutive positions. @returns the last of them */
  takePositions(count: number, wallMs: number): number {
    this.resume(wallMs);
    return (this.lastPosition = Math.max(this.lastPosition, numberAt(wallMs)) + count);
  }

  followGeneration(generation: number): void {
    if (generation === this.generation) return;
    this.generation = generation;
    this.isInterrupted = true;
  }

  /**
   * Resumes numbering events in a new, restored or recovered shard. Positions follow the clock, so the position for
   * `wallMs` is above every one that was lost.
   */
  resume(wallMs: number): void {
    if (this.isInterrupted) this.skipPositionsTo(numberAt(wallMs));
  }

  /**
   * Makes event positions continue above `position`. Listeners that read across that point are told of a gap. No event
   * is dropped.
   */
  skipPositionsTo(position: number): void {
    this.resumedAt = this.lastPosition = Math.max(this.lastPosition + 1, position);
    this.isInterrupted = false;
    this.deps.note(this.generation, 0, this.resumedAt);
  }

  /** Captures the state for a snapshot. The caller must keep its pages until the result has been written. */
  freeze(): Frozen<SnapshotPiece> {
    const { lastPosition, vanishedFloor, resumedAt, isInterrupted, generation } = this;
    const writeStore = this.store.freeze();
    return function* (out) {
      counters.write(out.bytes, { lastPosition, vanishedFloor, resumedAt, isInterrupted, generation });
      yield* writeStore(out);
    };
  }

  *read(input: BlockReader): Steps {
    if (input.isEmpty) yield;
    Object.assign(this, counters.read(input.bytes));
    yield* this.store.read(input);
    if (this.tables.topics.size > 0) this.sizes = undefined;
  }
}
