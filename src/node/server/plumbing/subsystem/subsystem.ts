import type { Logger } from "../../../../core/kernel/logger.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import type { DirectoryIdentity } from "../../../io/disk/directory-identity.ts";
import type { RedisHealth } from "../../../io/redis/health.ts";
import type { Configuration } from "../../../../core/raft/types.ts";
import type { AccessGate } from "../access/gate.ts";
import type { EngineControlGroup } from "../groups/engine-control-group.ts";
import type { HostedGroups } from "../groups/hosted-groups.ts";
import type { MajorityClock } from "../groups/majority-clock.ts";
import type { BaseConfiguration } from "../base/configuration.ts";
import type { Handlers } from "../handlers/handler.ts";
import type { DialMember } from "../outgoing/http-request.ts";
import type { SubsystemMetrics } from "../telemetry/exposition.ts";

/**
 * What a subsystem's `open(context)` returns. A stopping node calls `finish`, `refuse`, `leave` and `close`, in this
 * order.
 */
export interface Subsystem extends Partial<Handlers> {
  readonly metrics?: SubsystemMetrics | undefined;
  /** Does periodic work outside the engine's loop, four times a second unless `tickMs` gives the interval. */
  readonly tick?: (() => void) | undefined;
  readonly tickMs?: number;
  /** The wall time at which {@link tick} will next have work, as computed by the last tick. */
  dueAtMs?(): number;
  /** Finishes the subsystem's background work, while the other subsystems are still available to it. */
  finish?(): Promise<void>;
  /** Ends the requests that wait, so that the connections can close. */
  refuse?(): void | Promise<void>;
  /**
   * Hands the subsystem's duties over to the other nodes. The engine still runs, but all requests have ended. A node
   * skips this after a fatal error.
   */
  leave?(): Promise<void>;
  /** Waits until the cluster can do without a member that is about to be removed. @throws {ApiError} */
  beforeRemoval?(nodeId: string): Promise<void>;
  close?(): void;
}

/**
 * What a node gives to every subsystem. A feature that needs more extends this in its `open.ts`. The in-memory node
 * omits every part that needs a file or a socket.
 */
export interface NodeContext {
  readonly configuration: Pick<
    BaseConfiguration,
    | "nodeId"
    | "cache"
    | "insecure"
    | "security"
    | "metricsQueues"
    | "published"
    | "queueReplicas"
    | "allowsAnonymousRelease"
  >;
  readonly identity: DirectoryIdentity;
  /** The members that the cluster was created with. */
  readonly initialMembers: Configuration;
  readonly clock: NodeClock;
  readonly majorityClock: MajorityClock;
  readonly engine: Engine;
  readonly groups: HostedGroups;
  readonly group: EngineControlGroup;
  readonly log: Logger;
  /** The data directory. */
  readonly directory?: string;
  /** The health of each store that is kept in Redis. */
  readonly redisHealth?: readonly RedisHealth[];
  /** Absent if the node does not check tokens. */
  readonly gate?: AccessGate | undefined;
  readonly dial?: DialMember;
}

/** Registers a cleanup function. A stopping node calls them in reverse order. */
export type OnClose = (close: () => void | Promise<void>) => void;
