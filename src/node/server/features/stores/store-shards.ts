import { ApiError } from "../../../../api/errors.ts";
import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import { shardOf } from "../../../../core/ring/shard-of.ts";
import type { LaneKey } from "../../../../core/stores/outbox.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";

/** Finds the shards of stores, and of the targets of their effects. */
export class StoreShards {
  constructor(readonly all: readonly HostedShard[]) {}

  /** A store, a queue and a topic of one name are in the same shard. */
  of(name: string): HostedShard {
    const shard = this.all[shardOf(name, this.all.length)];
    if (shard !== undefined) return shard;
    throw new ApiError("store_unavailable", { message: "This cluster has no shards: create a new one to use stores." });
  }

  ofTarget({ kind, target }: Pick<LaneKey, "kind" | "target">): HostedShard {
    return this.of(kind === "jobs" ? splitQueueKey(target).prefix : target);
  }
}
