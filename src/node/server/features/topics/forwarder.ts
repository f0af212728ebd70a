import { isFifo } from "../../../../api/sqs/fields.ts";
import { capability, supports } from "../../../../core/kernel/feature-level.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import { contentsOf, countAdmitted } from "../../../../core/queue/bounds.ts";
import { advanceSubscriptions, deliverEvents, deliverKeyedEvents } from "../../../../core/topics/commands.ts";
import type { StoredEvent } from "../../../../core/topics/fields.ts";
import { closedInboxes } from "../../../../core/topics/inboxes.ts";
import {
  findSubscription,
  isFinished,
  nextDelivery,
  type Subscription,
  subscriptionsOf,
} from "../../../../core/topics/subscriptions.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { DeliveryTurns, MAX_PAUSE_MS, type NextStep, paused } from "../../plumbing/shards/delivery-turns.ts";
import { queryShard, submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import type { TopicShards } from "./topic-shards.ts";

/**
 * The subscriptions' cursors are advanced this long after a delivery, so that one log entry records many deliveries.
 */
const RECORD_MS = 50;
/** How many subscriptions of deleted queues a shard ends at once. */
const MAX_ENDINGS = 100;
const WARN_EVERY_MS = 60_000;

export interface ForwarderDependencies {
  readonly shards: TopicShards;
  readonly clock: NodeClock;
  readonly log: Logger;
  readonly termOf: (shard: HostedShard) => number;
  /** Whether the nodes have memory and disk space for further messages. */
  readonly hasRoom: () => boolean;
}

/**
 * The leader's progress with one subscription. It is not replicated, so a new leader continues from the subscription's
 * stored cursor.
 */
interface Feed {
  readonly topic: string;
  readonly queue: string;
  readonly inbox: number;
  /** The queue has received all the events that its subscription matches, up to this position in the topic. */
  sent: number;
  /** Whether a delivery step for this subscription is queued, running or backing off. */
  isBusy: boolean;
  /**
   * The queue has refused events, so query its free room before sending more. Even refused events take space in the log
   * of the queue's shard.
   */
  wasFull: boolean;
  pauseMs: number;
}

interface TopicFeeds {
  readonly byQueue: Map<string, Feed>;
  isRecording: boolean;
}

/** Whether the subscription's messages get their key as their group. An SQS FIFO queue needs a group for each. */
export function isGrouped({ queue, groupByKey }: Pick<Subscription, "queue" | "groupByKey">): boolean {
  return groupByKey || isFifo(queue);
}

/** Copies events into the subscribed queues, for the topics whose shards this node leads (rule E4). */
export class Forwarder {
  private readonly topics = new Map<string, TopicFeeds>();
  private readonly turns: DeliveryTurns<Feed>;
  private readonly woken = new Set<string>();
  /** The Raft term in which this node last scanned all subscriptions of each shard. */
  private readonly scannedTerms = new Map<HostedShard, number>();
  private readonly ending = new Set<HostedShard>();
  private warnedAtMs = -Infinity;
  private isClosed = false;

  constructor(private readonly deps: ForwarderDependencies) {
    this.turns = new DeliveryTurns(deps.clock, async (feed) => {
      const next = await this.step(feed).catch((error: unknown) => this.failed(feed, error));
      this.recordSoon(feed.topic);
      return next;
    });
  }

  /** Call this after a log entry has changed the topic. Forwarding starts after the current event loop turn. */
  wake(shard: HostedShard, topic: string): void {
    if (shard.machine.topics.tables.subscriptions.size === 0 || !shard.leads()) return;
    if (this.woken.size === 0) this.deps.clock.defer(this.startWoken);
    this.woken.add(topic);
  }

  /** Takes over the subscriptions of a shard that this node has begun to lead, and ends those of deleted queues. */
  tick(): void {
    for (const shard of this.deps.shards.all) {
      const { topics } = shard.machine;
      if (topics.store.lastSerial === 0 && topics.tables.inboxes.size === 0) continue;
      if (!shard.leads()) continue;
      void this.endClosed(shard);
      const term = this.deps.termOf(shard);
      if (this.scannedTerms.get(shard) === term) continue;
      this.scannedTerms.set(shard, term);
      const subscribed = topics.tables.topics.range({ scope: 0, list: "subscribed" }, { limit: Infinity });
      for (const { id } of subscribed) this.wake(shard, id);
    }
  }

  close(): void {
    this.isClosed = true;
  }

  private readonly startWoken = (): void => {
    const woken = [...this.woken];
    this.woken.clear();
    for (const topic of woken) {
      for (const subscription of this.subscriptionsToServe(topic)) this.start(topic, subscription);
    }
  };

  private subscriptionsToServe(topic: string): Subscription[] {
    const shard = this.deps.shards.of(topic);
    const head = this.isClosed || !shard.leads() ? undefined : shard.machine.topics.find(topic);
    if (head === undefined) return [];
    return subscriptionsOf(shard.machine.topics, head).filter((each) => each.cursor < head.last || isFinished(each));
  }

  private start(topic: string, { queue, inbox }: Subscription): void {
    const feeds = this.topics.get(topic) ?? { byQueue: new Map(), isRecording: false };
    this.topics.set(topic, feeds);
    let feed: Feed | undefined = feeds.byQueue.get(queue);
    if (feed?.inbox !== inbox) {
      feed = { topic, queue, inbox, sent: 0, isBusy: false, wasFull: false, pauseMs: 0 };
      feeds.byQueue.set(queue, feed);
    }
    if (feed.isBusy) return;
    feed.isBusy = true;
    this.turns.add(this.deps.shards.of(queue), feed);
  }

  /**
   * Takes the subscription's next step. It clears `isBusy` synchronously when it finds no work, so that no wake-up can
   * be lost in between.
   */
  private async step(feed: Feed): Promise<NextStep> {
    const { shards, clock } = this.deps;
    const shard = shards.of(feed.topic);
    const { topics } = shard.machine;
    const head = this.isClosed || !shard.leads() ? undefined : topics.find(feed.topic);
    const found = head && findSubscription(topics, head, feed.queue);
    const subscription = found?.inbox === feed.inbox ? found : undefined;
    if (subscription !== undefined && isFinished(subscription)) {
      await shards.removeFinished(feed, subscription.version);
      return "again";
    }
    const due = head && subscription && nextDelivery(topics, head, subscription, feed.sent);
    if (subscription === undefined || due === undefined) {
      feed.isBusy = false;
      return "rest";
    }
    if (due.events.length > 0) return this.deliver(feed, subscription, due.events, due.next);
    feed.sent = due.next;
    // A long run of events that the filter skips must not block the loop (rule D10).
    await new Promise<void>((resolve) => clock.defer(resolve));
    return "again";
  }

  /** @param through the last position that was examined for these events */
  private async deliver(
    feed: Feed,
    subscription: Subscription,
    due: readonly StoredEvent[],
    through: number,
  ): Promise<"again" | "pause"> {
    const { shards, clock, log } = this.deps;
    const { topic, queue } = feed;
    const events = feed.wasFull || !this.deps.hasRoom() ? due.slice(0, await this.roomFor(queue, due)) : due;
    if (events.length === 0) return paused(feed);
    const delivery = { topic, queue, inbox: feed.inbox, wallMs: clock.wallMs(), events };
    // All shards rise to a level at about the same time, so the local one stands for that of the queue.
    const { state, mark, version } = supports(shards.of(topic).machine.featureLevel, capability.eventIdentity)
      ? await submit(shards.of(queue), deliverKeyedEvents, { ...delivery, groupByKey: isGrouped(subscription) })
      : await submit(shards.of(queue), deliverEvents, delivery);
    if (state === "closed") await shards.removeClosed(feed, version);
    else if (state === "missing") {
      // Usually the subscription has just ended, and the local state is behind. Check with a linearizable read before
      // treating it as lost.
      const { subscriptions } = await queryShard(shards.of(topic), { type: "topic", topic }, "topic");
      if (!subscriptions.some((each) => each.queue === queue)) return "again";
      log.warn({ topic, queue }, "the queue's shard has lost a subscription, which continues with the kept events");
      await shards.subscribe(feed, undefined);
    } else {
      feed.wasFull = mark < (due.at(-1)?.position ?? 0);
      feed.sent = feed.wasFull ? Math.max(feed.sent, mark) : through;
      feed.pauseMs = 0;
    }
    return "again";
  }

  /**
   * How many of the events the queue can take now. When memory or disk is short, a queue gets more only once it has no
   * ready messages (rule D12).
   */
  private async roomFor(queue: string, events: readonly StoredEvent[]): Promise<number> {
    const [view] = (await queryShard(this.deps.shards.of(queue), { type: "queue", queue }, "queues")).queues;
    if (view === undefined || (view.ready > 0 && !this.deps.hasRoom())) return 0;
    return countAdmitted(view.bounds, contentsOf(view), events);
  }

  private failed(feed: Feed, error: unknown): "pause" {
    const { clock, log } = this.deps;
    // An election makes a step or two fail, so warn only once the backoff has reached its maximum.
    if (feed.pauseMs === MAX_PAUSE_MS && clock.monotonicMs() >= this.warnedAtMs + WARN_EVERY_MS) {
      this.warnedAtMs = clock.monotonicMs();
      const fields = { topic: feed.topic, queue: feed.queue, error: messageOf(error) };
      log.warn(fields, "events cannot be copied into a subscribed queue; the topic keeps them");
    }
    return paused(feed);
  }

  private recordSoon(topic: string): void {
    const feeds = this.topics.get(topic);
    if (feeds === undefined || feeds.isRecording || this.isClosed) return;
    feeds.isRecording = true;
    this.deps.clock.after(RECORD_MS, () => void this.record(topic, feeds));
  }

  /**
   * Advances the stored cursors of the topic's subscriptions past the delivered events, and forgets the feeds that have
   * nothing left to do.
   */
  private async record(topic: string, feeds: TopicFeeds): Promise<void> {
    const cursors = this.subscriptionsToServe(topic).flatMap(({ queue, inbox, cursor }) => {
      const feed = feeds.byQueue.get(queue);
      return feed?.inbox === inbox && feed.sent > cursor ? { queue, through: feed.sent } : [];
    });
    if (cursors.length > 0) {
      // A failure is ignored, because the next round submits the same cursors again.
      await submit(this.deps.shards.of(topic), advanceSubscriptions, { topic, cursors }).catch(() => {});
      feeds.isRecording = false;
      return this.recordSoon(topic);
    }
    feeds.isRecording = false;
    for (const [queue, { isBusy }] of feeds.byQueue) if (!isBusy) feeds.byQueue.delete(queue);
    if (feeds.byQueue.size === 0) this.topics.delete(topic);
  }

  /**
   * Ends the subscriptions of this shard's deleted queues. Otherwise a topic without new events would never learn of
   * the deletion.
   */
  private async endClosed(shard: HostedShard): Promise<void> {
    const closed = this.ending.has(shard) ? [] : closedInboxes(shard.machine.topics, MAX_ENDINGS);
    if (closed.length === 0) return;
    this.ending.add(shard);
    // A failure is ignored, because the next tick finds the same deleted queues again.
    await Promise.allSettled(closed.map((inbox) => this.deps.shards.removeClosed(inbox, inbox.version)));
    this.ending.delete(shard);
  }
}
