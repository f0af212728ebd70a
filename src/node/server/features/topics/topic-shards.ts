import { ApiError } from "../../../../api/errors.ts";
import {
  forgetSubscription,
  openInbox,
  removeInbox,
  subscribeQueue,
  subscribeQueueByKey,
} from "../../../../core/topics/commands.ts";
import { shardOf } from "../../../../core/ring/shard-of.ts";
import type { TopicView } from "../../../../core/topics/fields.ts";
import type { Inbox } from "../../../../core/topics/inboxes.ts";
import type { SubscriptionKey } from "../../../../core/topics/subscriptions.ts";
import { firstListed, type TopicListing } from "../../../../core/topics/views.ts";
import type { ChangeOptions } from "../queues/backend.ts";
import { queryShard, submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";

/** The topic operations that span several shards. `src/core/topics/subscriptions.ts` explains the protocol. */
export class TopicShards {
  constructor(
    readonly all: readonly HostedShard[],
    private readonly wallMs: () => number,
  ) {}

  /** The shard of a topic or of a queue. */
  of(name: string): HostedShard {
    const shard = this.all[shardOf(name, this.all.length)];
    if (shard !== undefined) return shard;
    throw new ApiError("store_unavailable", { message: "This cluster has no shards: create a new one to use topics." });
  }

  async list(listing: TopicListing): Promise<TopicView[]> {
    const query = { type: "topics", ...listing } as const;
    const answers = this.all.map(async (shard) => (await queryShard(shard, query, "topics")).topics);
    return firstListed((await Promise.all(answers)).flat(), listing);
  }

  /**
   * @param terms if undefined, an existing subscription keeps its terms and gets a new inbox (its record in the queue's
   * shard)
   */
  async subscribe(
    key: SubscriptionKey,
    terms: { readonly keys: readonly string[]; readonly groupByKey: boolean } | undefined,
    options: ChangeOptions = {},
  ): Promise<void> {
    const { topic, queue } = key;
    const { requestId, ...submitOptions } = options;
    const { id, version } = await this.openInbox(key);
    const request = { topic, queue, inbox: id, version, keys: terms?.keys };
    try {
      if (terms?.groupByKey === true)
        await submit(this.of(topic), subscribeQueueByKey, request, submitOptions, requestId);
      else await submit(this.of(topic), subscribeQueue, request, submitOptions, requestId);
    } catch (error) {
      const isUnused = error instanceof ApiError && /^(limit|feature_level)$/.test(error.code) && id === version;
      // If this cleanup fails, it only leaves an inbox (the subscription's record in the queue's shard) that the next
      // subscribe reuses, or that the queue's deletion removes.
      if (isUnused) await submit(this.of(queue), removeInbox, { topic, queue, version }).catch(() => {});
      throw error;
    }
  }

  /**
   * Removes both halves of a subscription that needs no further events: the queue's inbox and the topic's entry. The
   * half that triggered the removal goes last, so that an interrupted removal is retried.
   */
  async removeFinished({ topic, queue }: SubscriptionKey, version: number): Promise<void> {
    await submit(this.of(queue), removeInbox, { topic, queue, version });
    await submit(this.of(topic), forgetSubscription, { topic, queue, version, isQueueDeleted: false });
  }

  /** Like {@link removeFinished}, for a subscription whose queue was deleted. */
  async removeClosed({ topic, queue }: SubscriptionKey, version: number): Promise<void> {
    await submit(this.of(topic), forgetSubscription, { topic, queue, version, isQueueDeleted: true });
    await submit(this.of(queue), removeInbox, { topic, queue, version });
  }

  /**
   * Opens the queue's *inbox* for the topic: the subscription's record in the queue's shard. If the queue was deleted
   * and recreated, the old subscription is ended first, or the new queue would get its backlog.
   */
  private async openInbox({ topic, queue }: SubscriptionKey): Promise<Inbox> {
    for (;;) {
      const inbox = await submit(this.of(queue), openInbox, { topic, queue, wallMs: this.wallMs() });
      if (inbox.state === "open") return inbox;
      await this.removeClosed({ topic, queue }, inbox.version);
    }
  }
}
