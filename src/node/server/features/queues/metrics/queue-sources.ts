import type { QueueBackend } from "../backend.ts";
import type { HostedShard } from "../../../plumbing/shards/hosted-shard.ts";
import type { QueueCounts } from "./queue-metrics.ts";
import type { QueueStatistics } from "../../../../../core/queue/types.ts";
import { ageMs } from "../../../../../core/queue/views.ts";
import { shardOf } from "../../../../../core/ring/shard-of.ts";
import type { QueueSource } from "./queue-survey.ts";

const EMBEDDED_PAGE = 250;
const REDIS_PAGE = 100;

/** Only a shard's leader reports its queues. A follower that is cut off would show a backlog that is long gone. */
export function embeddedSource(
  shards: readonly Pick<HostedShard, "machine" | "leads">[],
  wallMs: () => number,
): QueueSource {
  return {
    *pages() {
      const startMs = wallMs();
      for (const shard of shards) if (shard.leads()) yield* shard.machine.queues.loads(EMBEDDED_PAGE, startMs);
    },
    statistics({ queue }) {
      const shard = shards[shardOf(queue, shards.length)];
      if (shard?.leads() !== true) return undefined;
      const view = shard.machine.queues.view(queue);
      return Object.assign(view, { oldestReadyMs: ageMs(view.oldestReadyAtMs, wallMs()) });
    },
  };
}

/** Every node reports the queues in Redis, because they work without a leader. */
export function redisSource(store: Pick<QueueBackend, "list">): QueueSource<QueueStatistics> {
  return {
    async *pages() {
      for (let after: string | undefined = ""; after !== undefined;) {
        const page: readonly QueueStatistics[] = await store.list({ prefix: "", after, limit: REDIS_PAGE });
        yield page;
        after = page[REDIS_PAGE - 1]?.queue;
      }
    },
    statistics: (surveyed) => surveyed,
  };
}

/** Sums the counts of the shards that this node replicates. A suspended replica is included, although it may be stale. */
export function countQueues(shards: readonly HostedShard[]): QueueCounts {
  const sum = { queues: 0, messages: 0, bytes: 0, inFlight: 0, receivers: 0 };
  for (const shard of shards) {
    if (shard.isOutside()) continue;
    const { counts } = shard.machine.queues;
    sum.queues += counts.queues;
    sum.messages += counts.messages;
    sum.bytes += counts.bytes;
    sum.inFlight += counts.inFlight;
    sum.receivers += counts.receivers;
  }
  return sum;
}
