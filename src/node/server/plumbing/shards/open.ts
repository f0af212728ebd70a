import type { Steps } from "../../../../core/kernel/steps.ts";
import type { Configuration, GroupId } from "../../../../core/raft/types.ts";
import { PageCache } from "../../../../core/rows/page-cache.ts";
import { ShardMachine } from "../../../../core/shard/shard-machine.ts";
import { queueProtocol } from "../../../engine/shards/queue-protocol.ts";
import { newShardMachine } from "../groups/group-kinds.ts";
import { shardDefinitions } from "../groups/hosted-groups.ts";
import { SearchPacer } from "../search/pacer.ts";
import type { NodeContext, Subsystem } from "../subsystem/subsystem.ts";
import { ClockSetter } from "./clock-setter.ts";
import { type HostedShard, hostShard } from "./hosted-shard.ts";

/** Keeps the log cache small because there are many shards. Older entries for a lagging follower are read from disk. */
const SHARD_BOUNDS = { maxLogCacheBytes: 4 * 1024 * 1024 };

export interface ShardSubsystem extends Subsystem {
  /** Empty if the queues are in Redis, or the cluster was created without shards. */
  readonly shards: readonly HostedShard[];
  /** Also if the queues are in Redis, because stores are always embedded. */
  readonly storeShards: readonly HostedShard[];
  /** The pages of stores that all shards keep in memory. The memory budget sets its size. */
  readonly pageCache: PageCache;
  /** Paces the searches of all tenants. */
  readonly pacer: SearchPacer;
}

/**
 * Loads each shard's newest state, one shard per step of the generator.
 *
 * @param isUsed false if the queues are in Redis. The node then still replicates its shards, for the stores
 * @throws {SnapshotFormatError} if this version cannot read a shard's snapshot
 */
export function* openShards(context: NodeContext, isUsed: boolean): Steps<ShardSubsystem> {
  const {
    clock,
    configuration: { nodeId },
    directory,
    engine,
    groups,
    identity,
    initialMembers,
  } = context;
  const machines = new Map<GroupId, ShardMachine>();
  const pageCache = new PageCache();
  const define = (group: GroupId, configuration: Configuration) => {
    const machine = directory === undefined ? new ShardMachine() : newShardMachine(directory, pageCache);
    machines.set(group, machine);
    return { group, machine, protocol: queueProtocol(nodeId), configuration, bounds: SHARD_BOUNDS };
  };
  const close = (): void => machines.forEach((machine) => machine.close());
  let isLoaded = false;
  try {
    for (const shard of shardDefinitions(identity.shards, initialMembers, define)) {
      yield;
      groups.add(shard);
    }
    isLoaded = true;
  } finally {
    if (!isLoaded) close();
  }
  const storeShards = [...machines].map(([group, machine]) => hostShard(engine, groups, group, machine));
  const shards = isUsed ? storeShards : [];
  const clockSetter = new ClockSetter(shards);
  return {
    shards,
    storeShards,
    pageCache,
    pacer: new SearchPacer(clock, () => engine.statistics.appliedEntries),
    tick: () => clockSetter.tick(clock.wallMs()),
    close,
  };
}
