import { REFUSAL_REASONS } from "../../io/peer/options.ts";
import { addAccess } from "../access/token-metrics.ts";
import type { CacheApi } from "../cache/cache-api.ts";
import { cacheFigures, cacheJson, cacheLatencies } from "../cache/cache-figures.ts";
import type { GroupStatus, NodeStatistics, NodeStatus } from "../cluster/control-group.ts";
import { ledgerFigures, suspicionsOf } from "../ledger/ledger-figures.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import { type Figure, figures, groupFigures, type MetricsSources } from "./metric-figures.ts";
import { Exposition, labels, NO_LABELS, seriesBy, type TextFormat } from "./exposition.ts";
import { addQueues } from "../queues/metrics/queue-metrics.ts";
import { addInsecure, addRequests } from "./request-metrics.ts";
import { certificateFigures } from "../tls/tls-metrics.ts";

/** The node's metrics. The subsystems count in plain fields, which only a scrape reads. */
export class Metrics {
  constructor(private readonly sources: MetricsSources) {}

  /** @param mayShow whether the scraper may see a queue's name */
  async text(format: TextFormat = "prometheus", mayShow: (queue: string) => boolean = () => true): Promise<string> {
    const { cache, ledger, access, spans, queueSurvey } = this.sources;
    const report = await queueSurvey?.report();
    const sources = this.snapshot();
    const page = new Exposition(format);
    addStatus(page, sources.group.status());
    for (const [name, type, help, read] of plainFigures(sources)) page.add(name, type, help, read(sources));
    addEngine(page, sources.statistics());
    addRequests(page, sources.http);
    addInsecure(page, sources.http, access?.unlabelledRequests ?? 0);
    if (queueSurvey !== undefined) addQueues(page, report, mayShow);
    if (cache !== undefined) addCache(page, cache);
    if (ledger !== undefined) addLedger(page, ledger);
    if (access !== undefined) addAccess(page, access);
    if (spans !== undefined) {
      page.add("mufakat_trace_spans_total", "counter", "Sampled spans that have ended.", spans.ended);
      page.add("mufakat_trace_spans_exported_total", "counter", "Spans that the collector accepted.", spans.exported);
    }
    return page.finish();
  }

  /**
   * The metrics as JSON, without histograms. Top-level group metrics describe the control group; `groups` has them all.
   *
   * @param mayShow whether the scraper may see a cache key
   */
  json(mayShow: (key: string) => boolean = () => true): Record<string, unknown> {
    const sources = this.snapshot();
    const { nodeId, role, leader, version, groups } = sources.group.status();
    const { cache } = sources;
    const values = plainFigures(sources).map(([name, , , read]) => [jsonName(name), read(sources)]);
    const [control] = groups.map(jsonFigures);
    return {
      node_id: nodeId,
      role,
      leader: leader ?? null,
      version,
      ...control,
      ...Object.fromEntries(values),
      ...(cache !== undefined && cacheJson(cache, mayShow)),
      ...(groups.length > 1 && { groups: groups.map((group) => ({ group: group.group, ...jsonFigures(group) })) }),
    };
  }

  /** Builds the status and the statistics once, instead of once per metric. */
  private snapshot(): MetricsSources {
    const { group } = this.sources;
    const status = group.status();
    const statistics = this.sources.statistics();
    return { ...this.sources, group: { state: group.state, status: () => status }, statistics: () => statistics };
  }
}

function plainFigures(sources: MetricsSources): readonly Figure[] {
  return [...figures, ...certificateFigures(sources), ...(sources.audit ?? [])];
}

function addStatus(page: Exposition, { nodeId, version, groups }: NodeStatus): void {
  const series = groups.map((each) => [groups.length > 1 ? labels({ group: each.group }) : NO_LABELS, each] as const);
  for (const [name, type, help, read] of groupFigures) {
    page.add(
      name,
      type,
      help,
      series.map(([pairs, group]) => [pairs, read(group)]),
    );
  }
  const build = labels({ node: nodeId, version });
  page.add("mufakat_build_info", "gauge", "Always 1. The labels give the node id and version.", [[build, 1]]);
}

function addEngine(page: Exposition, statistics: NodeStatistics): void {
  const { fsyncMs, replicationMs, turnMs, turnWaitMs, longTurns, peerRefusals } = statistics;
  page.histogram("mufakat_log_fsync_seconds", "Duration of fdatasync of the log in seconds.", fsyncMs);
  page.histogram(
    "mufakat_replication_duration_seconds",
    "Time from submitting a command on this node until it is committed and applied, in seconds.",
    replicationMs,
  );
  page.histogram("mufakat_engine_turn_seconds", "Length of a turn of the consensus loop in seconds.", turnMs);
  page.histogram(
    "mufakat_engine_turn_wait_seconds",
    "Delay between a turn becoming due and starting, in seconds. Mostly time spent serving HTTP.",
    turnWaitMs,
  );
  page.add(
    "mufakat_engine_long_turns_total",
    "counter",
    "Turns of the consensus loop over 20 ms, by the phase that took longest.",
    seriesBy("phase", Object.entries(longTurns)),
  );
  page.add(
    "mufakat_peer_refusals_total",
    "counter",
    "Peer connections that this node refused, dialed or accepted.",
    REFUSAL_REASONS.map((reason) => [labels({ reason }), peerRefusals?.[reason] ?? 0]),
  );
}

function addCache(page: Exposition, cache: CacheApi): void {
  const statistics = cache.backend.statistics();
  for (const [name, type, help, read] of cacheFigures) page.add(name, type, help, read(statistics));
  page.add(
    "mufakat_cache_lines",
    "gauge",
    "Cache lines by state: M modified, E exclusive, S shared, I being fetched.",
    seriesBy("state", Object.entries(statistics.states)),
  );
  page.histogram(
    "mufakat_cache_seconds",
    "Latency of local cache hits and of cache requests to other nodes, in seconds.",
    seriesBy("step", cacheLatencies(cache)),
  );
}

function addLedger(page: Exposition, service: LedgerService): void {
  for (const [name, type, help, read] of ledgerFigures) page.add(name, type, help, read(service));
  page.add(
    "mufakat_ledger_suspicions_total",
    "counter",
    "Suspicious but unprovable behaviour, by validator and reason.",
    Array.from(suspicionsOf(service), ([pairs, times]) => [labels(pairs), times]),
  );
}

function jsonName(name: string): string {
  return name.replace(/^mufakat_/, "");
}

function jsonFigures(group: GroupStatus): Record<string, number> {
  return Object.fromEntries(groupFigures.map(([name, , , read]) => [jsonName(name), read(group)]));
}
