import { capability } from "../../../../../core/kernel/feature-level.ts";
import { changeFound, changeFoundOnce } from "../../../../../core/queue/search/change-found.ts";
import type { FoundMessages, QueueSearch } from "../backend.ts";
import { numberOf, viewOf } from "./shard-messages.ts";
import { hasLevel, queryShard, type QueueShard, submit } from "../../../plumbing/shards/shard-client.ts";

interface Dependencies {
  readonly nonce: () => number;
  readonly admit?: () => void;
}

/** Opens a search of a queue in a shard. Implements `QueueCapabilities.search`. */
export async function searchShard(
  shard: QueueShard,
  queue: string,
  { nonce, admit }: Dependencies,
): Promise<QueueSearch> {
  const isRemote = shard.readLocally?.({ type: "level" }) === undefined;
  // One read barrier serves all steps, so that no step holds up other searches while it waits for the leader.
  if (!isRemote) await queryShard(shard, { type: "level" }, "level");
  const step: QueueSearch["step"] = async (request) => {
    const namedNumber = numberOf(shard, request.filter.anywhere ?? "") ?? 0;
    const query = { type: "search", queue, searchId: nonce(), namedNumber, ...request } as const;
    const local = isRemote ? undefined : shard.readLocally?.(query);
    const { messages, nowMs, scanned, start, next, dead } =
      local?.type === "found" ? local : await queryShard(shard, query, "found");
    const change: FoundMessages["change"] = async (action, options) => {
      // A redrive needs memory: dead letters are stored only on disk, but a redriven message has a record in memory.
      if (action === "redrive") admit?.();
      return (await submit(shard, changeFound, { queue, action, messages, dead }, options)).count;
    };
    const changeOnce: FoundMessages["changeOnce"] = async (action, identity, options) => {
      if (!(await hasLevel(shard, capability.keyedMatchChanges))) return undefined;
      if (action === "redrive" && messages.length > 0) admit?.();
      return submit(shard, changeFoundOnce, { queue, action, messages, dead, ...identity }, options);
    };
    const views = messages.map((stored) => viewOf(shard, stored, nowMs));
    return { messages: views, scanned, start, next, change, changeOnce };
  };
  return { isRemote, step };
}
