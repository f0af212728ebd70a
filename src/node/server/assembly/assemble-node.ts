import type { EngineEvents, EngineDependencies } from "../../engine/engine-host.ts";
import { Engine } from "../../engine/engine.ts";
import { systemRandom } from "../../io/crypto/random.ts";
import { SHARD_REPLICAS } from "../../io/disk/directory-identity.ts";
import type { Steps } from "../../../core/kernel/steps.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { EngineControlGroup } from "../plumbing/groups/engine-control-group.ts";
import { controlDefinition, HostedGroups, type HostingDependencies } from "../plumbing/groups/hosted-groups.ts";
import { MajorityClock } from "../plumbing/groups/majority-clock.ts";
import { nodeStatus, type ReportSources } from "../plumbing/groups/node-report.ts";
import type { OnClose } from "../plumbing/subsystem/subsystem.ts";
import { type AssemblyContext, type OpenSubsystems, Subsystems } from "./subsystems.ts";
import type { NodeConfiguration } from "./configuration.ts";

/** The part of a node that exists before its subsystems. */
export type NodeCore = Pick<AssemblyContext, "engine" | "groups" | "group" | "majorityClock">;

type Basics = Pick<AssemblyContext, "identity" | "initialMembers" | "clock" | "log">;

/** What the subsystems get in addition to the core. */
export type NodeServiceDependencies = Omit<AssemblyContext, keyof NodeCore | keyof Basics | "configuration">;

/** The part of a node's status that its engine does not know. */
export type NodeReport = Omit<ReportSources, "identity" | "members" | "groups" | "disk" | "shards" | "isConnected">;

/** Startup runs as a generator. `Pause` is the type of what the generator yields: a promise to wait for, or nothing. */
export interface AssemblyDependencies<Pause> extends Basics {
  readonly configuration: AssemblyContext["configuration"] &
    Pick<NodeConfiguration, "heartbeatIntervalMs" | "electionTimeoutMs">;
  readonly self: ReplicaId;
  readonly engine: Omit<EngineDependencies, "clock" | "heartbeatIntervalMs" | "shards">;
  readonly events: EngineEvents;
  readonly onClose: OnClose;
  /** Called before the engine has a group. */
  hosting(engine: Engine): Steps<Omit<HostingDependencies, keyof Timing | "engine" | "random">, Pause>;
  /** Called when the engine has only the control group. */
  services(core: NodeCore): Steps<NodeServiceDependencies, Pause>;
  report(core: NodeCore): NodeReport;
}

type Timing = Pick<HostingDependencies, "heartbeatIntervalMs" | "electionTimeoutMs">;

export interface AssembledNode {
  readonly context: AssemblyContext;
  readonly subsystems: Subsystems;
  readonly opened: OpenSubsystems;
}

/**
 * Builds a node's engine, groups and subsystems on the given I/O interfaces. The real node, the simulated one and the
 * one of `memoryCluster` all come from here. The caller then runs the engine's turns.
 *
 * @throws {SnapshotFormatError} or a system error, if the stored data cannot be loaded
 */
export function* assembleNode<Pause>(deps: AssemblyDependencies<Pause>): Steps<AssembledNode, Pause | undefined> {
  const { configuration, identity, initialMembers, clock, log, onClose } = deps;
  const { nodeId, heartbeatIntervalMs, electionTimeoutMs } = configuration;
  const shards = { replicas: identity.shardReplicas ?? SHARD_REPLICAS };
  const engine = new Engine(deps.self, { ...deps.engine, clock, heartbeatIntervalMs, shards }, deps.events);
  onClose(() => engine.stop());

  const hosting = { engine, random: systemRandom, heartbeatIntervalMs, electionTimeoutMs };
  const control = controlDefinition(nodeId, initialMembers);
  const groups = new HostedGroups(control, { ...hosting, ...(yield* deps.hosting(engine)) });
  const status: EngineControlGroup["status"] = () =>
    nodeStatus({
      ...deps.report(core),
      identity,
      members: groups.members(),
      groups: groups.sources(),
      disk: engine.disk,
      shards: engine.shards,
      isConnected: (replica) => deps.engine.network.isConnected(replica),
    });
  const group = new EngineControlGroup(nodeId, engine, groups.control, control.machine, status, clock);
  const core: NodeCore = { engine, groups, group, majorityClock: new MajorityClock(engine, clock) };

  const context = { ...(yield* deps.services(core)), ...core, configuration, identity, initialMembers, clock, log };
  const subsystems = new Subsystems();
  try {
    return { context, subsystems, opened: yield* subsystems.open(context) };
  } finally {
    // Cleanups run in reverse order, so registering this cleanup last closes the subsystems before the stores that they
    // use. The order must also hold after a failed start.
    onClose(() => subsystems.close());
  }
}
