import type { CacheBounds } from "../cache/lines.ts";
import type { Prng } from "../kernel/prng.ts";
import type { ControlMachine } from "../control/control-machine.ts";
import type { ControlResult } from "../control/types.ts";
import type { QueueResult } from "../queue/results.ts";
import type { QueueMachine } from "../queue/queue-machine.ts";
import type { GroupId } from "../raft/types.ts";
import type { ClientChecks } from "./checks/client-checks.ts";
import type { AnyGroupChecks, GroupChecks } from "./checks/group-checks.ts";
import type { SimHooks } from "./faults/hooks.ts";
import type { ShardSizes } from "./checks/shard-sizes.ts";
import type { SimNetwork } from "./fakes/network.ts";
import type { Profile } from "./profile.ts";
import type { Scheduler } from "./scheduler.ts";
import type { Trace } from "./report/trace.ts";

/** The checks on the control group and its clients. */
export interface Checks extends GroupChecks<ControlResult, ControlMachine> {
  readonly clients: ClientChecks;
}

export type ShardChecks = GroupChecks<QueueResult, QueueMachine>;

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
  /** The feature level that the initial program version supports. */
  readonly firstLevel: number;
  /** Nodes that start from now on run a newer program version. */
  readonly upgraded: boolean;
  readonly trace: Trace;
  /** Returns a small, unused identity. */
  identity(): number;
}
