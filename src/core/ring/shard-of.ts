import { TextHash } from "../kernel/hash.ts";

const hash = new TextHash();

/**
 * The shard that stores a queue. Stored messages depend on this mapping, so it must never change, not even to `hash64`.
 *
 * A plain remainder suffices, because the number of shards is fixed at cluster creation. When nodes join or leave,
 * shard replicas move (`placement.ts`) but queues keep their shard.
 *
 * @param shards the number of shards, at least 1
 * @returns 0…shards−1
 */
export function shardOf(queue: string, shards: number): number {
  return hash.reset().text(queue).finish() % shards;
}
