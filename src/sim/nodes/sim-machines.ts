import { limits } from "../../core/kernel/limits.ts";
import type { StateMachine } from "../../node/engine/consensus/state-machine.ts";
import { ControlMachine } from "../../core/control/control-machine.ts";
import type { ControlResult } from "../../core/control/types.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import { ShardMachine } from "../../core/shard/shard-machine.ts";
import type { ShardLimits } from "../../core/shard/state.ts";
import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import type { SnapshotMachine } from "../fakes/sim-snapshots.ts";
import type { World } from "../world.ts";

/** Tiny limits, so that short runs exercise paging, and the steps and refusals of stores. */
const SMALL_QUEUES: ShardLimits = {
  ...limits,
  maxHotMessages: 3,
  headMessages: 1,
  pageMessages: 2,
  pageBytes: 64,
  maxHotBytes: 4,
  minPagedBodyBytes: 2,
  keyBlockBytes: 8,
  maxStoreStep: 2,
  maxStoreFeedBytes: 4_096,
  maxLanes: 6,
  maxLaneBytes: 1_000,
};

/** Creates a node's empty state machines and applies the hooks to them. */
export class SimMachines {
  constructor(
    private readonly world: World,
    private readonly node: ReplicaId,
    private readonly localMs: () => number,
  ) {}

  locks(): { readonly machine: StateMachine<ControlResult>; readonly locks: ControlMachine } {
    const { hooks, upgraded } = this.world;
    const locks = new ControlMachine();
    const place = { node: this.node, localMs: this.localMs, upgraded };
    return { machine: hooks.machine?.(locks, place) ?? locks, locks };
  }

  queues(): { readonly machine: StateMachine<ShardResult>; readonly queues: ShardMachine } {
    const queues = new ShardMachine(SMALL_QUEUES);
    return { machine: this.world.hooks.queueMachine?.(queues) ?? queues, queues };
  }

  /** A machine for building a snapshot. Its final state is compared with the replicas' state at that index. */
  ofSnapshot(group: GroupId): SnapshotMachine {
    const { checks, shardChecks } = this.world;
    if (group === 0 || shardChecks === undefined) {
      const { machine, locks } = this.locks();
      return { machine, made: () => checks.applied.restored(this.node, locks) };
    }
    const { machine, queues } = this.queues();
    return { machine, made: () => shardChecks.applied.restored(this.node, queues) };
  }
}
