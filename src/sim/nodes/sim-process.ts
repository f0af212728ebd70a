import type { CacheHost } from "../../node/engine/cache/cache-host.ts";
import type { Engine } from "../../node/engine/engine.ts";
import type { GroupHost } from "../../node/engine/consensus/group-host.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import type { GroupId } from "../../core/raft/types.ts";
import type { AnyGroupChecks } from "../checks/group-checks.ts";

/** A group as a process hosts it. */
export interface SimGroup {
  // oxlint-disable-next-line typescript/no-explicit-any -- existential type: Command and Result differ by group
  readonly host: GroupHost<any, any>;
  readonly machine: ControlMachine | ShardMachine;
  readonly checks: AnyGroupChecks;
}

export interface SimShard {
  readonly host: GroupHost<ShardCommand, ShardResult>;
  readonly queues: ShardMachine;
}

/** Looks the host up on each access, since the engine replaces it when the node leaves the shard. */
export function shardOf(engine: Engine, group: GroupId, queues: ShardMachine): SimShard {
  return {
    get host() {
      // The cast is safe: the process always hosts this group.
      return engine.group(group) as SimShard["host"];
    },
    queues,
  };
}

export function withChecks(shard: SimShard, checks: AnyGroupChecks): SimGroup {
  return {
    get host() {
      return shard.host;
    },
    machine: shard.queues,
    checks,
  };
}

/** The volatile part of a node, which a crash destroys. */
export interface SimProcess {
  readonly engine: Engine;
  /** The control group's host. */
  readonly host: GroupHost<ControlCommand, ControlResult>;
  readonly locks: ControlMachine;
  /** Undefined in runs without queues. */
  readonly shard: SimShard | undefined;
  /** Undefined in runs without the cache. */
  readonly cache: CacheHost | undefined;
  /** All groups, starting with the control group. */
  readonly groups: readonly SimGroup[];
}
