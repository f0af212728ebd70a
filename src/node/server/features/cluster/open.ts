import { isProtected } from "../../plumbing/base/configuration.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { apiErrorOf } from "../../plumbing/groups/control-group.ts";
import { type BeforeRemoval, memberOperations } from "./member-operations.ts";
import { clusterOperations } from "./operations.ts";

/** Opens the handlers for status, leadership and membership, which all use the control group. */
export function openCluster(
  { configuration, engine, group, redisHealth }: NodeContext,
  beforeRemoval: BeforeRemoval,
): Subsystem {
  const loopbackOnly = !configuration.insecure && !isProtected(configuration.security);
  const space = () => ({
    ...(engine.disk.spareBytes !== undefined && { spare_bytes: engine.disk.spareBytes }),
    shard_bytes: engine
      .allGroups()
      .slice(1)
      .map(({ snapshots, machine }) => snapshots.checkpointSize.stateBytes + (machine.pageFile?.usedBytes ?? 0)),
  });
  return {
    handlers(register) {
      clusterOperations(register, group, redisHealth, space);
      memberOperations(register, group, loopbackOnly, beforeRemoval);
    },
    apiError: (error) => apiErrorOf(error, group),
    tick: () => group.followShortage(),
    refuse: () => group.close(),
  };
}
