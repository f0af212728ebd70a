import { ApiError } from "../../../../api/errors.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";
import { capability } from "../../../../core/kernel/feature-level.ts";
import { CONTROL_GROUP, type GroupId } from "../../../../core/raft/types.ts";
import type { ShardCommand } from "../../../../core/shard/commands.ts";
import {
  decodeAnswer,
  encodeQuery,
  levelOfQuery,
  type ShardAnswer,
  type ShardQuery,
} from "../../../../core/shard/queries.ts";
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
  /** Whether this node is the shard's established leader. */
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
  const control = new GroupClient<never, unknown>(engine, CONTROL_GROUP, {
    optionsOf: unreachable,
    stoppedError: () => undefined,
  });
  const reader = new ShardReader(client, machine, control);
  const gates = new Map<number, LevelGate>();
  const addGate = (level: number): LevelGate => {
    const gate = new LevelGate({
      isKnown: () => reader.knownLevel >= level,
      confirm: () => reader.hasLevel(level),
      isBlocked: () => engine.features.hasNodeBelow(level),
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
      client.host.isRelayed ? undefined : machine.query(query, client.host.raft.leaseTime.nowMs),
    hasLevel: (level) => reader.hasLevel(level),
    awaitLevel: (level) => (gates.get(level) ?? addGate(level)).pass(),
    leads: () => engine.group(group)?.raft.established === true,
    isOutside: () => client.host.isOutside,
    isElsewhere: () => client.host.isRelayed,
    leaseTimeMs: () => Math.max(client.host.raft.leaseTime.nowMs, machine.leaseTimeMs),
  };
}

/** Reads a shard's state from the local replica if there is one, otherwise from the shard's leader. */
class ShardReader {
  private level = 0;

  /** @param control used only to read the control group's feature level, which every node is known to support */
  constructor(
    private readonly client: GroupClient<ShardCommand, ShardResult>,
    private readonly machine: ShardMachine,
    private readonly control: GroupClient<never, unknown>,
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
   * initial level, and drop the reason of a nack.
   */
  async hasLevel(level: number): Promise<boolean> {
    if (this.knownLevel >= level) return true;
    if (this.client.host.isOutside && !(await this.clusterHas(capability.queueCorrections))) return false;
    const answer = await this.read({ type: "level" });
    if (answer.type === "level") this.level = Math.max(this.level, answer.level);
    return this.level >= level;
  }

  /** Whether every node supports the feature level. */
  private async clusterHas(level: number): Promise<boolean> {
    const { control } = this;
    if (control.host.machine.featureLevel < level) await control.readBarrier();
    return control.host.machine.featureLevel >= level;
  }

  /** Sends the query to the shard's leader, which may run an older release. */
  private async query(query: ShardQuery): Promise<ShardAnswer> {
    const isKnown = await this.clusterHas(Math.max(capability.queueCorrections, levelOfQuery(query)));
    return decodeAnswer(await this.client.query(encodeQuery(isKnown ? query : downgradeQuery(query))));
  }
}

/** Rewrites the query in a form that every release can decode. @throws {ApiError} if it has no such form */
function downgradeQuery(query: ShardQuery): ShardQuery {
  if (query.type === "messages") return { ...query, withReasons: false };
  if (levelOfQuery(query) > 0) throw new ApiError("feature_level");
  return query;
}
