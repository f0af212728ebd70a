import type { CacheBounds } from "../core/cache/lines.ts";
import type { Prng } from "../core/kernel/prng.ts";
import type { ControlMachine } from "../core/control/control-machine.ts";
import type { ControlResult } from "../core/control/types.ts";
import type { ShardResult } from "../core/shard/results.ts";
import type { ShardMachine } from "../core/shard/shard-machine.ts";
import type { GroupId, ReplicaId } from "../core/raft/types.ts";
import type { ClientChecks } from "./checks/client-checks.ts";
import type { AnyGroupChecks, GroupChecks } from "./checks/group-checks.ts";
import type { SimHooks } from "./faults/hooks.ts";
import type { ShardSizes } from "./checks/shard-sizes.ts";
import type { SimNetwork } from "./fakes/network.ts";
import type { Profile } from "./profile.ts";
import type { Scheduler } from "./scheduler.ts";
import type { LogPosition } from "../node/engine/applied-positions.ts";
import type { Trace } from "./report/trace.ts";

/** The checks on the control group and its clients. */
export interface Checks extends GroupChecks<ControlResult, ControlMachine> {
  readonly clients: ClientChecks;
}

export type ShardChecks = GroupChecks<ShardResult, ShardMachine>;

/** The progress of an upgrade from the last release. */
export interface Upgrade {
  /** While the upgrade is rolling, every restart upgrades its node, but a node may still join with the old release. */
  readonly stage: "planned" | "rolling" | "finished";
}

/** The state shared by all parts of a run. */
export interface World {
  readonly profile: Profile;
  readonly scheduler: Scheduler;
  /** The random stream for events inside nodes. */
  readonly random: Prng;
  readonly network: SimNetwork;
  readonly checks: Checks;
  /** Undefined in runs without queues. */
  readonly shardChecks: ShardChecks | undefined;
  readonly shardSizes: ShardSizes;
  /** All groups, starting with the control group. */
  readonly groupChecks: ReadonlyMap<GroupId, AnyGroupChecks>;
  /** Undefined in runs without the cache. */
  readonly cacheBounds: CacheBounds | undefined;
  readonly hooks: SimHooks;
  /** Undefined if all nodes run this version from the start. */
  readonly rollingUpgrade: Upgrade | undefined;
  /** Nodes that start from now on run a program in which the poison entry is fixed. */
  readonly upgraded: boolean;
  readonly trace: Trace;
  /** The positions that the running node `at` remembers for the logs of its peer `of`. */
  progressRecord(at: ReplicaId, of: ReplicaId): readonly LogPosition[];
  /** Returns a small, unused identity. */
  identity(): number;
}
