import { ApiError } from "../../../../../api/errors.ts";
import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { Engine } from "../../../../engine/engine.ts";
import { queueOperationOptions, queueProtocol } from "../../../../engine/shards/queue-protocol.ts";
import { unreachable } from "../../../../../core/kernel/assert.ts";
import { capability } from "../../../../../core/kernel/feature-level.ts";
import type { ShardCommand } from "../../../../../core/shard/commands.ts";
import type { ShardResult } from "../../../../../core/shard/results.ts";
import { decodeAnswer, type ShardAnswer, encodeQuery, levelOfQuery, type ShardQuery } from "../../../../../core/shard/queries.ts";
import { ShardMachine } from "../../../../../core/shard/shard-machine.ts";
import { CONTROL_GROUP, type Configuration, type GroupId } from "../../../../../core/raft/types.ts";
import { shardOf } from "../../../../../core/ring/shard-of.ts";
import { DeadLetterMover } from "./dead-letter-mover.ts";
import { EmbeddedQueues } from "./embedded-queues.ts";
import type { MoveDependencies } from "./move-steps.ts";
import { GroupClient } from "../../../plumbing/groups/group-client.ts";
import { newShardMachine } from "../../../plumbing/groups/group-kinds.ts";
import type { HostedGroups } from "../../../plumbing/groups/hosted-groups.ts";
import { LevelGate } from "../../../plumbing/groups/level-gate.ts";
import type { QueueCounts } from "../metrics/queue-metrics.ts";
import { embeddedSource, type ReportedShard } from "../metrics/queue-sources.ts";
import type { QueueSource } from "../metrics/queue-survey.ts";
import type { QueueShard } from "./shard-client.ts";
import { randomNonce } from "../../../plumbing/base/random-id.ts";
import { ScheduleFirer } from "./schedule-firer.ts";
import { stoppedError } from "../../../plumbing/groups/stopped-group.ts";

/** Keeps the log cache small because there are many shards. Older entries for a lagging follower are read from disk. */
const SHARD_BOUNDS = { maxLogCacheBytes: 4 * 1024 * 1024 };

/** A shard with this node's state machine for it, which may be empty or stale if the node is not a replica. */
export interface HostedShard extends QueueShard {
  readonly machine: ShardMachine;
  /** True if this node has no replica. */
  isOutside(): boolean;
  /** True if this node has no replica, or a suspended one. The local machine is stale then. */
  isElsewhere(): boolean;
  /** The current lease time (the clock that the leader stamps on log entries), for reads of the local machine. */
  leaseTimeMs(): number;
}

/** Owns a node's shard state machines and builds the queue backend on them. */
export class QueueShards {
  private readonly machines = new Map<GroupId, ShardMachine>();
  private shards: readonly HostedShard[] = [];

  /** @param directory where long backlogs are paged to disk; undefined keeps them in memory */
  constructor(
    private readonly nodeId: string,
    private readonly directory: string | undefined,
  ) {}

  readonly define = (group: GroupId, configuration: Configuration) => {
    const machine = this.directory === undefined ? new ShardMachine() : newShardMachine(this.directory);
    this.machines.set(group, machine);
    return { group, machine, protocol: queueProtocol(this.nodeId), configuration, bounds: SHARD_BOUNDS };
  };

  /** @returns undefined if the cluster was created without shards */
  queues(engine: Engine, groups: HostedGroups, wallMs: () => number, admit: () => void): EmbeddedQueues | undefined {
    const shards = [...this.machines].map(([group, machine]) => shardFrom(engine, groups, group, machine));
    if (shards.length === 0) return undefined;
    this.shards = shards;
    return new EmbeddedQueues({
      shards,
      shardOf: (queue) => shardOf(queue, shards.length),
      nonce: randomNonce,
      wallMs,
      admit,
    });
  }

  /** Creates the component that fires the due schedules of the shards that this node leads. */
  firer(engine: Engine, log: Logger): ScheduleFirer {
    return new ScheduleFirer(this.withLeadership(engine), log);
  }

  /** Creates the component that moves dead letters between queues, for the shards that this node leads. */
  mover(engine: Engine, deps: MoveDependencies, log: Logger): DeadLetterMover {
    return new DeadLetterMover(this.withLeadership(engine), deps, log);
  }

  metricsSource(engine: Engine, wallMs: () => number): QueueSource {
    return embeddedSource(this.withLeadership(engine), wallMs);
  }

  close(): void {
    for (const machine of this.machines.values()) machine.close();
  }

  withLeadership(engine: Engine): (HostedShard & ReportedShard)[] {
    return this.shards.map((shard) => ({
      ...shard,
      leads: () => engine.group(shard.group)?.raft.established === true,
    }));
  }

  /**
   * Sums the counts of the shards that this node replicates. A suspended replica is included, although it may be stale.
   */
  count(): QueueCounts {
    const sum = { queues: 0, messages: 0, bytes: 0, inFlight: 0, receivers: 0 };
    for (const shard of this.shards) {
      if (shard.isOutside()) continue;
      const { counts } = shard.machine.queues;
      sum.queues += counts.queues;
      sum.messages += counts.messages;
      sum.bytes += counts.bytes;
      sum.inFlight += counts.inFlight;
      sum.receivers += counts.receivers;
    }
    return sum;
  }
}

function shardFrom(engine: Engine, groups: HostedGroups, group: GroupId, machine: ShardMachine): HostedShard {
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
