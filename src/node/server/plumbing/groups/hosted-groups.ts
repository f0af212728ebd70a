import type { ApplyJournal } from "../../../engine/consensus/apply-journal.ts";
import { createGroup, type GroupBounds, type GroupOptions } from "../../../engine/consensus/create-group.ts";
import type { GroupHost } from "../../../engine/consensus/group-host.ts";
import type { GroupStop } from "../../../engine/consensus/group-stop.ts";
import type { OperationProtocol } from "../../../engine/consensus/ingress.ts";
import type { StateMachine } from "../../../engine/consensus/state-machine.ts";
import type { TransferResult } from "../../../engine/consensus/transfers.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { Random } from "../../../engine/ports.ts";
import { firstShardConfiguration } from "../../../engine/shards/desired-placement.ts";
import type { ControlCommand, ControlResult } from "../../../../core/control/types.ts";
import { roleIn } from "../../../../core/raft/configuration.ts";
import { CONTROL_GROUP, type Configuration, type GroupId, type ReplicaId } from "../../../../core/raft/types.ts";
import { sleep } from "../base/promises.ts";
import { type ControlGroup, GroupError } from "./control-group.ts";
import { lostShard } from "./group-client.ts";
import { groupsOf, kindOf } from "./group-kinds.ts";
import type { GroupSources } from "./node-report.ts";
import { type StoppedGroup, stoppedGroup } from "./stopped-group.ts";
import { ControlMachine } from "../../../../core/control/control-machine.ts";
import { controlProtocol } from "../../../engine/consensus/control-protocol.ts";
import { type Member, membersOf } from "./membership.ts";

/** The parts that a node needs to host a group. */
export interface GroupDefinition<Command, Result> {
  readonly group: GroupId;
  /** An empty state machine. */
  readonly machine: StateMachine<Result>;
  readonly protocol: OperationProtocol<Command, Result>;
  /** The initial configuration. If it omits this node, the group stays idle here until its log adds the node. */
  readonly configuration: Configuration;
  /** Defaults to `limits`. */
  readonly bounds?: Partial<GroupBounds>;
}

// oxlint-disable-next-line typescript/no-explicit-any -- existential type: Command and Result differ by group
type AnyDefinition = GroupDefinition<any, any>;
// oxlint-disable-next-line typescript/no-explicit-any -- the same
type AnyHost = GroupHost<any, any>;

/** @param initialMembers the members that the cluster was created with */
export function controlDefinition(
  nodeId: string,
  initialMembers: Configuration,
): GroupDefinition<ControlCommand, ControlResult> & { readonly machine: ControlMachine } {
  return {
    group: CONTROL_GROUP,
    machine: new ControlMachine(),
    protocol: controlProtocol(nodeId),
    configuration: initialMembers,
  };
}

export type DefineShard = (group: GroupId, first: Configuration) => AnyDefinition;

/** Defines the shards of a cluster with the given initial members. */
export function shardDefinitions(shards: number, members: Configuration, define: DefineShard): AnyDefinition[] {
  const first = firstShardConfiguration(members);
  return groupsOf(shards).flatMap((group) => (kindOf(group) === "control" ? [] : [define(group, first)]));
}

export interface HostingDependencies {
  readonly engine: Engine;
  readonly random: Random;
  readonly journal: ApplyJournal;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly maxLeaseStepMs?: number;
  readonly snapshotLimits?: NonNullable<GroupOptions<unknown, unknown>["snapshotLimits"]>;
  /**
   * The file that counts the crashes caused by a log entry. An operator deletes it to let the same version try that
   * entry again.
   */
  readonly suspectsFile: string;
}

/** How long a shutdown waits for the cancels of lock waiters to be sent. */
const CANCEL_MS = 500;
const CANCEL_POLL_MS = 5;

/** All Raft groups of a node, starting with the control group. Each group fails and stops independently. */
export class HostedGroups {
  readonly control: GroupHost<ControlCommand, ControlResult>;
  private readonly groups: GroupId[] = [];
  /** Keyed by `GroupHost` and not by group, so that a new host of the same group does not count as stopped. */
  private readonly stops = new Map<AnyHost | undefined, StoppedGroup>();

  /** Loads the control group's newest state. @throws {SnapshotFormatError} if this version cannot read it */
  constructor(
    control: GroupDefinition<ControlCommand, ControlResult>,
    private readonly deps: HostingDependencies,
  ) {
    this.control = this.add(control);
  }

  /** Loads a group's newest state. @throws {SnapshotFormatError} if this version cannot read it */
  add<Command, Result>(definition: GroupDefinition<Command, Result>): GroupHost<Command, Result> {
    const { engine, random, suspectsFile: _, ...shared } = this.deps;
    const host = createGroup({ ...definition, ...shared }, engine, engine.log, random);
    engine.addGroup(host);
    this.groups.push(host.group);
    return host;
  }

  members(): Member[] {
    return membersOf(this.control.followMembers());
  }

  /** This node's current `GroupHost` for each group. A host is replaced when this node leaves its group. */
  get all(): readonly AnyHost[] {
    const { engine } = this.deps;
    return this.groups.flatMap((group) => engine.group(group) ?? []);
  }

  /** Records that a group has stopped. @returns the report for the operator */
  stopped(group: GroupId, stop: GroupStop): StoppedGroup {
    const stopped = stoppedGroup(group, stop, this.deps.suspectsFile);
    this.stops.set(this.deps.engine.group(group), stopped);
    return stopped;
  }

  /** Why the group has stopped, or undefined if it is running. */
  stopOf(group: GroupId): StoppedGroup | undefined {
    return this.stops.get(this.deps.engine.group(group));
  }

  /** The inputs of each group's status report. */
  sources(): GroupSources[] {
    const { store } = this.deps.engine.snapshots;
    return this.all.map((host) => ({
      host,
      damagedSnapshots: store.damaged(host.group).length,
      stopped: this.stops.get(host),
    }));
  }

  /** @param control provides the control group's read barrier, with more precise errors */
  backupSources(control: Pick<ControlGroup, "readBarrier">): BackupSource[] {
    const { self } = this.deps.engine;
    return this.groups.map((group) => {
      // The cast is safe: every listed group has a host.
      const host = (): AnyHost => this.deps.engine.group(group) as AnyHost;
      const isControl = group === this.control.group;
      return {
        group,
        isHere: () => isControl || (!host().isRelayed && roleIn(host().raft.configuration, self) !== "none"),
        leader: () => this.reachableLeader(host()),
        readBarrier: () => (isControl ? control.readBarrier() : this.readBarrier(host())),
      };
    });
  }

  private reachableLeader(host: AnyHost): ReplicaId {
    const { engine } = this.deps;
    const leader = engine.shards.leaderOutside(host)?.leader ?? host.raft.leader;
    return leader === engine.self || engine.isConnected(leader) ? leader : 0;
  }

  /** The number of requests submitted here that have no outcome yet. */
  get outstandingCount(): number {
    return this.all.reduce((count, { ingress }) => count + ingress.outstandingCount, 0);
  }

  /** Transfers the leadership of all groups in parallel. */
  async handOver(isConnected: (replica: ReplicaId) => boolean): Promise<void> {
    await Promise.all(this.all.map((host) => handOver(host, this.deps.engine, isConnected)));
  }

  /** Waits briefly for the cancels of disconnected waiters to reach the log (rule L7). */
  async cancelsSent(): Promise<void> {
    const { engine } = this.deps;
    const deadlineMs = engine.nowMs() + CANCEL_MS;
    while (this.outstandingCount > 0 && engine.nowMs() < deadlineMs) await sleep(CANCEL_POLL_MS);
  }

  private readBarrier(host: AnyHost): Promise<number> {
    const { engine } = this.deps;
    if (engine.shards.remnantsOf(host.group) !== undefined) return Promise.reject(lostShard(host.group));
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    host.readBarrier(engine.nowMs(), (index) =>
      index === undefined ? reject(new GroupError("no_leader")) : resolve(index),
    );
    engine.wake();
    return promise;
  }
}

/** The longest that a shutdown waits for a leadership transfer. A healthy cluster needs a few ms. */
const HAND_OVER_MS = 1_000;
/**
 * The pause between attempts to transfer leadership. It is long enough to notice that the last target has disconnected.
 */
const RETRY_MS = 20;

/**
 * Transfers leadership before a shutdown, so that clients do not wait for an election timeout. Does nothing unless this
 * node leads and another voter is connected.
 */
export async function handOver<Command, Result>(
  host: Pick<GroupHost<Command, Result>, "raft" | "transferLeadership">,
  engine: Pick<Engine, "nowMs" | "wake">,
  isConnected: (replica: ReplicaId) => boolean,
): Promise<void> {
  const { raft } = host;
  const deadlineMs = engine.nowMs() + HAND_OVER_MS;
  const hasPeer = (): boolean => raft.configuration.voters.some((voter) => voter !== raft.self && isConnected(voter));
  while (raft.role === "leader" && engine.nowMs() < deadlineMs && hasPeer()) {
    const { promise, resolve } = Promise.withResolvers<TransferResult | "deadline">();
    const timer = setTimeout(() => resolve("deadline"), deadlineMs - engine.nowMs());
    host.transferLeadership(0, engine.nowMs(), resolve);
    engine.wake();
    const result = await promise;
    clearTimeout(timer);
    if (result !== "transferred") await sleep(RETRY_MS);
  }
}

/** One group's contribution to a backup. */
export interface BackupSource {
  readonly group: GroupId;
  /** Whether this node is a current replica of the group. */
  isHere(): boolean;
  /** The group's leader if it is this node or a connected one, and otherwise 0. */
  leader(): ReplicaId;
  /** Resolves when the local state covers all earlier acknowledged changes (rule R4). @throws {GroupError} */
  readBarrier(): Promise<unknown>;
}
