import { ApiError } from "../../../../api/errors.ts";
import { BASE_LEVEL, isServed } from "../../../../core/kernel/feature-level.ts";
import type { GroupId } from "../../../../core/raft/types.ts";
import type { ShardCommand } from "../../../../core/shard/commands.ts";
import { decodeAnswer, encodeQuery, type ShardAnswer, type ShardQuery } from "../../../../core/shard/queries.ts";
import type { ShardResult } from "../../../../core/shard/results.ts";
import type { ShardMachine } from "../../../../core/shard/shard-machine.ts";
import type { Engine } from "../../../engine/engine.ts";
import { queueOperationOptions } from "../../../engine/shards/queue-protocol.ts";
import { GroupClient } from "../groups/group-client.ts";
import type { HostedGroups } from "../groups/hosted-groups.ts";
import { LevelGate } from "../groups/level-gate.ts";
import { stoppedError } from "../groups/stopped-group.ts";
import type { QueueShard } from "./shard-client.ts";

/** A shard with this node's state machine for it, which may be empty or stale if the node is not a replica. */
export interface HostedShard extends QueueShard {
  readonly machine: ShardMachine;
  /** Whether this node is the shard's established leader, and the shard has reached the base level. */
  leads(): boolean;
  /** True if this node has no replica. */
  isOutside(): boolean;
  /** True if this node has no replica, or a suspended one. The local machine is stale then. */
  isElsewhere(): boolean;
  /** The current lease time (the clock that the leader stamps on log entries), for reads of the local machine. */
  leaseTimeMs(): number;
}

export function hostShard(engine: Engine, groups: HostedGroups, group: GroupId, machine: ShardMachine): HostedShard {
  const client = new GroupClient<ShardCommand, ShardResult>(engine, group, {
    optionsOf: queueOperationOptions,
    stoppedError: () => {
      const stopped = groups.stopOf(group);
      return stopped === undefined ? undefined : stoppedError(stopped);
    },
  });
  const reader = new ShardReader(client, machine);
  const gates = new Map<number, LevelGate>();
  const addGate = (level: number): LevelGate => {
    const gate = new LevelGate({
      isKnown: () => reader.knownLevel >= level,
      confirm: () => reader.hasLevel(level),
      isBlocked: () => engine.features.hasNodeBelow(level),
      overdueError: () => (level === BASE_LEVEL ? notServing(group) : notReported()),
    });
    gates.set(level, gate);
    return gate;
  };
  return {
    group,
    client,
    machine,
    read: (query) => reader.read(query),
    readLocally: (query) =>
      client.host.isRelayed || !isServed(machine.featureLevel)
        ? undefined
        : machine.query(query, client.host.raft.leaseTime.nowMs),
    hasLevel: (level) => reader.hasLevel(level),
    awaitLevel: (level) => (gates.get(level) ?? addGate(level)).pass(),
    leads: () => engine.group(group)?.raft.established === true && isServed(machine.featureLevel),
    isOutside: () => client.host.isOutside,
    isElsewhere: () => client.host.isRelayed,
    leaseTimeMs: () => Math.max(client.host.raft.leaseTime.nowMs, machine.leaseTimeMs),
  };
}

function notServing(shard: GroupId): ApiError {
  const message = `Queue shard ${shard} does not serve yet. The request had no effect: retry, and start any missing nodes.`;
  return new ApiError("no_leader", { message, details: { shard } });
}

function notReported(): ApiError {
  const message =
    "This feature needs every node to report its version once: start or remove the missing nodes, and remove any --hold-level.";
  return new ApiError("feature_level", { message });
}

/** Reads a shard's state from the local replica if there is one, otherwise from the shard's leader. */
class ShardReader {
  private level = 0;

  constructor(
    private readonly client: GroupClient<ShardCommand, ShardResult>,
    private readonly machine: ShardMachine,
  ) {}

  async read(query: ShardQuery): Promise<ShardAnswer> {
    const { client, machine } = this;
    if (client.host.isRelayed) return this.query(query);
    try {
      await client.readBarrier();
      return machine.query(query, client.host.raft.leaseTime.nowMs);
    } catch (error) {
      // Read remotely if this node left the shard, or was suspended, during the read barrier.
      if (!client.host.isRelayed) throw error;
      return this.query(query);
    }
  }

  /** A lower bound of the shard's feature level. */
  get knownLevel(): number {
    const { featureLevel } = this.machine;
    if (featureLevel > this.level && !this.client.host.isOutside) this.level = featureLevel;
    return this.level;
  }

  /**
   * Feature levels only rise, so a local level that is high enough settles the question. A lower one must be confirmed
   * by a linearizable read (rule R7). Otherwise a restarted node that has not replayed its log yet would see the
   * initial level.
   */
  async hasLevel(level: number): Promise<boolean> {
    if (this.knownLevel >= level) return true;
    const answer = await this.read({ type: "level" });
    if (answer.type === "level") this.level = Math.max(this.level, answer.level);
    return this.level >= level;
  }

  /** Sends the query to the shard's leader. */
  private async query(query: ShardQuery): Promise<ShardAnswer> {
    return decodeAnswer(await this.client.query(encodeQuery(query)));
  }
}
