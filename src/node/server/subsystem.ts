import type { Logger } from "../../core/kernel/logger.ts";
import type { Clock } from "../../library/client/clock.ts";
import type { TrackingMark } from "../engine/cache/cache-host.ts";
import type { Engine } from "../engine/engine.ts";
import type { AnnouncedValidators } from "../engine/ledger/announced-validators.ts";
import type { NodeClock } from "../io/clocks.ts";
import type { DirectoryIdentity } from "../io/disk/directory-identity.ts";
import type { RedisHealth } from "../io/redis/health.ts";
import type { Configuration } from "../../core/raft/types.ts";
import type { AccessGate } from "./access/gate.ts";
import type { OpenStore } from "./cache/open-store.ts";
import type { NodeStatistics } from "./cluster/control-group.ts";
import type { EngineControlGroup } from "./cluster/engine-control-group.ts";
import type { HostedGroups } from "./cluster/hosted-groups.ts";
import type { NodeConfiguration } from "./configuration.ts";
import type { Handlers } from "./dispatch/handler.ts";
import type { LedgerService } from "./ledger/ledger-service.ts";
import type { PastLedgers } from "./ledger/past-ledgers.ts";
import type { DialMember } from "./outgoing/http-request.ts";
import type { Endpoints } from "./push/endpoints.ts";
import type { QueueBackend } from "./queues/backend.ts";
import type { HttpStatistics } from "./telemetry/http-statistics.ts";
import type { SubsystemMetrics } from "./telemetry/metrics.ts";
import type { SeriesFiles } from "./telemetry/time-series/series-files.ts";
import type { Tracer } from "./telemetry/tracing/trace.ts";

/** What a subsystem's `open(context)` returns. A stopping node calls `finish`, `refuse`, `leave` and `close` in this order. */
export interface Subsystem extends Partial<Handlers> {
  readonly metrics?: SubsystemMetrics | undefined;
  /** Does periodic work outside the engine's loop, four times a second unless `tickMs` gives the interval. */
  readonly tick?: (() => void) | undefined;
  readonly tickMs?: number;
  /** The wall time at which the next {@link tick} has work, as the last one found. */
  dueAtMs?(): number;
  /** Finishes the work that the subsystem does by itself, while the others still serve it. */
  finish?(): Promise<void>;
  /** Ends the requests that wait, so that the connections can close. */
  refuse?(): void | Promise<void>;
  /** Hands over to the other nodes. The engine still runs, and no request does. A broken node skips this. */
  leave?(): Promise<void>;
  /** Waits until the cluster can do without a member that is about to be removed. @throws {ApiError} */
  beforeRemoval?(nodeId: string): Promise<void>;
  close?(): void;
}

/** What a node gives to its subsystems. The in-memory node omits every part that needs a file or a socket. */
export interface NodeContext {
  readonly configuration: Pick<
    NodeConfiguration,
    "nodeId" | "ledger" | "cache" | "insecure" | "security" | "metricsQueues" | "published" | "queueReplicas"
  >;
  readonly identity: DirectoryIdentity;
  /** The members that the cluster was created with. */
  readonly initialMembers: Configuration;
  readonly clock: NodeClock;
  readonly engine: Engine;
  readonly validators: AnnouncedValidators;
  readonly groups: HostedGroups;
  readonly group: EngineControlGroup;
  readonly log: Logger;
  /** Attaches this node's validator to the engine. Absent if the node has no ledger keys. */
  readonly openValidator?: (() => LedgerService) | undefined;
  /** The node passes this in, because the in-memory node's bundle must not import SQLite. */
  readonly openPastLedgers?: (context: NodeContext, ledger: LedgerService) => PastLedgers | undefined;
  /** Opens the files that keep the history of one kind of queue. */
  readonly openSeriesFiles?: (kind: string) => SeriesFiles;
  /** The data directory. */
  readonly directory?: string;
  /** Remembers across restarts that a near cache has used this node. */
  readonly trackingMark?: TrackingMark;
  /** Replaces the shards as the store of the queues. */
  readonly queueStore?: QueueBackend | undefined;
  /** Returns the reason if the nodes disagree about their queue store. */
  readonly queueConflict?: () => string | undefined;
  readonly cacheStore?: OpenStore | undefined;
  /** The health of each store that is kept in Redis. */
  readonly redisHealth?: readonly RedisHealth[];
  /** Replaces the duration of the cache's lease. */
  readonly cacheLeaseMs?: number;
  /** Absent if the node does not check tokens. */
  readonly gate?: AccessGate | undefined;
  /** What the pushers use. Their clock has timers. */
  readonly push: { readonly endpoints: Endpoints; readonly clock: Clock; readonly tracer?: Tracer | undefined };
  readonly dial?: DialMember;
  /** The counters that the dashboard shows. */
  readonly counters?: { readonly http: HttpStatistics; readonly statistics: () => NodeStatistics };
}
