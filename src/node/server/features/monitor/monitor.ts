import type { cacheLine, nodeFigures, nodeObstacles } from "../../../../api/monitor.ts";
import type { Access, OperationOutput } from "../../../../api/operation.ts";
import { lineStates } from "../../../../core/cache/line-table.ts";
import { formatHostPort, type HostPort } from "../../../../api/text/addresses.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { Counters, RouteCounts } from "../../../../core/kernel/rates.ts";
import type { CachedValue } from "../../../engine/cache/cache-backend.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { residentBytes } from "../../../io/process-memory.ts";
import type { CacheSubsystem } from "../cache/open.ts";
import { isPlaceholder } from "../cache/placeholders.ts";
import type { NodeStatistics, NodeStatus } from "../../plumbing/groups/control-group.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import type { Histogram } from "../../plumbing/telemetry/exposition.ts";
import type { HttpStatistics, RequestDurations, RouteStatistics } from "../../plumbing/telemetry/http-statistics.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import { statusOf } from "../ledger/status.ts";
import { queueObstacles } from "./obstacles.ts";
import { Recorder } from "./recorder.ts";
import { Timeline } from "./timeline.ts";

type Figures = OperationOutput<typeof nodeFigures>;

export interface MonitorSources {
  readonly status: () => NodeStatus;
  readonly statistics: () => NodeStatistics;
  readonly http: HttpStatistics;
  readonly shards: readonly HostedShard[];
  readonly clock: NodeClock;
  readonly cache: CacheSubsystem;
  readonly ledger: LedgerService | undefined;
  readonly published: ReadonlyMap<string, HostPort> | undefined;
}

/**
 * How often the timeline samples the node. A fault that is shorter than this can be missed, unless it causes a change
 * of leader.
 */
const OBSERVE_MS = 1_000;
/**
 * The chart series for each access scope that an operation can declare. Health checks and administration are not
 * charted.
 */
const SUBSYSTEMS: Readonly<Record<Access["scope"], RouteCounts["subsystem"] | undefined>> = {
  locks: "locks",
  queues: "queues",
  jobs: "jobs",
  topics: "topics",
  stores: "stores",
  cache: "cache",
  "rate-limits": "rate-limits",
  ledger: "ledger",
  status: undefined,
  all: undefined,
};
/**
 * The read-only operations that the dashboard polls. They are left out of the charts, which would otherwise show the
 * dashboard's own traffic.
 */
const INSPECTION =
  /\.(overview|history|timeSeries|line|list|names|stats|settings|workers|browse|entries|evidence|failures|push|search|errors|schedulers|children|logs|message|bound)$/;
/** A client's near cache sends these operations by itself, so they are not part of an application's throughput. */
const UPKEEP: ReadonlySet<string> = new Set(["cache.poll", "cache.keep"]);

/**
 * Collects a running node's figures for the dashboard. While no dashboard is open, only `timeline` and `recorder` do
 * any work.
 */
export class Monitor {
  readonly timeline = new Timeline();
  readonly recorder: Recorder = new Recorder(() => this.counters());
  /** Called when the timeline has grown. */
  onEvent: (() => void) | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(private readonly sources: MonitorSources) {
    this.observeIn(0);
  }

  /**
   * Updates the timeline. The engine calls this in the middle of a turn, so reading the status is deferred until the
   * turn has ended.
   */
  leaderChanged(): void {
    if (this.timer !== undefined) this.observeIn(0);
  }

  stop(): void {
    this.recorder.stop();
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /** The current members' client addresses as a browser reaches them, by node id. */
  addresses(): Record<string, string> {
    return Object.fromEntries(
      this.sources.status().members.flatMap(({ nodeId, address: advertised }) => {
        const published = this.sources.published?.get(nodeId);
        const address = published === undefined ? advertised : formatHostPort(published);
        // A Content-Security-Policy cannot name an IPv6 address.
        return address === undefined ? [] : [[nodeId, address.replace("[::1]", "localhost")]];
      }),
    );
  }

  counters(): Counters {
    const { cache, ledger } = this.sources;
    return {
      ...this.processCounters(),
      cache: cache.api.statistics(),
      ledger: ledger ? statusOf(ledger) : null,
    };
  }

  figures(): Omit<Figures, "cluster" | "cache"> {
    const { http, cache, ledger } = this.sources;
    const { healthProblem } = this.sources.status();
    return {
      ...this.processCounters(),
      ...(healthProblem && { unfit_to_lead: healthProblem }),
      connections: http.connections,
      last_event: this.timeline.lastId,
      published: this.addresses(),
      cache_ring: { replicas: cache.host.ring.nodes, virtual_nodes: cache.host.ring.virtualNodes },
      ledger: ledger === undefined ? null : { ...statusOf(ledger), ...ledger.host.replica.progress },
    };
  }

  async obstacles(): Promise<OperationOutput<typeof nodeObstacles>> {
    const { http, shards, clock } = this.sources;
    return { refusals: http.refusals.recent(performance.now()), ...(await queueObstacles(shards, clock)) };
  }

  /**
   * Describes a cache line without unpacking its value or marking it as recently used, so that eviction is unaffected.
   */
  line(key: string, hasValue: boolean): OperationOutput<typeof cacheLine> {
    const cache = this.sources.cache.host;
    const { lines } = cache.node;
    const { state = "I", copy } = lines.byKey.findUnpacked(key) ?? lines.findPacked(key) ?? {};
    const leftMs = Math.ceil(cache.leftMs(copy?.expiresAtMs ?? 0));
    const meaning = lineStates[state];
    if (copy === undefined || leftMs === 0 || isPlaceholder(copy.value)) return { state, meaning, copy: null };
    return {
      state,
      meaning,
      copy: {
        version: copy.version,
        bytes: copy.value.body.length,
        expires_in_ms: leftMs === Infinity ? null : leftMs,
        ...(hasValue && { value: previewOf(copy.value) }),
      },
    };
  }

  private processCounters(): Pick<Figures, Exclude<keyof Counters, "cache" | "ledger">> {
    const { flushMs, turnMs } = this.sources.statistics();
    const { clients, copies, counts } = this.sources.cache.host.node.tracking;
    const { user, system } = process.cpuUsage();
    return {
      started_at_ms: Math.round(performance.timeOrigin),
      uptime_ms: Math.round(performance.now()),
      cpu_ms: (user + system) / 1000,
      resident_bytes: residentBytes(),
      requests: [...this.sources.http.routes].flatMap(requestFigures),
      fsync: durations(flushMs),
      turns: durations(turnMs),
      near_cache: {
        clients,
        copies,
        hits: counts.hits,
        invalidations: counts.recalls,
        slow_clients: counts.slowClients,
      },
    };
  }

  private observeIn(delayMs: number): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => {
      const { status, ledger } = this.sources;
      const { lastId } = this.timeline;
      this.timeline.observe({ ...status(), ledger: ledger && statusOf(ledger) }, Date.now());
      if (this.timeline.lastId !== lastId) this.onEvent?.();
      this.observeIn(OBSERVE_MS);
    }, delayMs);
  }
}

function requestFigures(route: RouteStatistics): Figures["requests"] {
  const { method, pattern } = route;
  if (route.count === 0 || INSPECTION.test(pattern) || UPKEEP.has(route.operation)) return [];
  const subsystem = route.scope && SUBSYSTEMS[route.scope];
  if (subsystem === undefined) return [];
  const name = method === "WS" ? pattern : `${method} ${pattern}`;
  const row = (label: string, requests: RequestDurations): Figures["requests"] =>
    requests.count === 0
      ? []
      : [{ route: label, subsystem, failed: requests.failed, ...durations(requests.histogramMs()) }];
  return [...row(name, route.prompt), ...row(`${name} (waiting)`, route.waiting)];
}

function durations({ bounds, buckets }: Histogram): Figures["fsync"] {
  return { bounds_ms: bounds, counts: [...buckets] };
}

function previewOf({ body, contentType }: CachedValue): { content_type: string; text?: string; truncated: boolean } {
  const truncated = body.length > limits.cachePreviewBytes;
  try {
    // With `stream`, a character that the limit cuts is left out instead of making the whole value invalid.
    const start = body.subarray(0, limits.cachePreviewBytes);
    const text = new TextDecoder("utf-8", { fatal: true }).decode(start, { stream: truncated });
    return { content_type: contentType, text, truncated };
  } catch {
    return { content_type: contentType, truncated };
  }
}
