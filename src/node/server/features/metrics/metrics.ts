import { REFUSAL_REASONS } from "../../../io/peer/options.ts";
import type { GroupStatus, NodeStatistics, NodeStatus } from "../../plumbing/groups/control-group.ts";
import { certificateFigures } from "./tls-metrics.ts";
import {
  Exposition,
  type Figure,
  labels,
  type MayShow,
  NO_LABELS,
  seriesBy,
  type SubsystemMetrics,
  type TextFormat,
} from "../../plumbing/telemetry/exposition.ts";
import type { HttpStatistics } from "../../plumbing/telemetry/http-statistics.ts";
import { groupFigures, nodeFigures } from "./metric-figures.ts";
import { addInsecure, addRequests } from "./request-metrics.ts";
import type { SpanCounts } from "../../plumbing/telemetry/tracing/otlp-tracer.ts";

/** The objects that the node's own metrics are read from. */
export interface MetricsSources {
  readonly status: () => NodeStatus;
  readonly statistics: () => NodeStatistics;
  readonly http: HttpStatistics;
  /** Absent if tracing is off. */
  readonly spans?: SpanCounts | undefined;
  /** Counts the requests with a token that continue a hold, a wait or a retry which began without a token. */
  readonly unlabelledRequests?: () => number;
}

/** The node's metrics. The subsystems count in plain fields, which only a scrape reads. */
export class Metrics {
  constructor(
    private readonly sources: MetricsSources,
    private readonly subsystems: readonly SubsystemMetrics[],
  ) {}

  async text(format: TextFormat = "prometheus", mayShow: MayShow = () => true): Promise<string> {
    const { http, spans, unlabelledRequests } = this.sources;
    const status = this.sources.status();
    const statistics = this.sources.statistics();
    const page = new Exposition(format);
    addStatus(page, status);
    page.addAll(this.figures(status, statistics));
    addEngine(page, statistics);
    addRequests(page, http);
    addInsecure(page, http, unlabelledRequests?.() ?? 0);
    for (const subsystem of this.subsystems) await subsystem.text?.(page, mayShow);
    if (spans !== undefined) {
      page.add("mufakat_trace_spans_total", "counter", "Sampled spans that have ended.", spans.ended);
      page.add("mufakat_trace_spans_exported_total", "counter", "Spans that the collector accepted.", spans.exported);
    }
    return page.finish();
  }

  /**
   * The metrics as JSON, without histograms. Top-level group metrics describe the control group; `groups` has them all.
   */
  json(mayShow: MayShow = () => true): Record<string, unknown> {
    const status = this.sources.status();
    const { nodeId, role, leader, version, groups } = status;
    const values = this.figures(status, this.sources.statistics()).map(([name, , , value]) => [jsonName(name), value]);
    const own = this.subsystems.flatMap((subsystem) => Object.entries(subsystem.json?.(mayShow) ?? {}));
    const [control] = groups.map(jsonFigures);
    return {
      node_id: nodeId,
      role,
      leader: leader ?? null,
      version,
      ...control,
      ...Object.fromEntries([...values, ...own]),
      ...(groups.length > 1 && { groups: groups.map((group) => ({ group: group.group, ...jsonFigures(group) })) }),
    };
  }

  private figures(status: NodeStatus, statistics: NodeStatistics): Figure[] {
    return [
      ...nodeFigures(status, statistics, this.sources.http),
      ...certificateFigures(status),
      ...this.subsystems.flatMap((subsystem) => subsystem.figures?.() ?? []),
    ];
  }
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
  const { flushMs, replicationMs, turnMs, turnWaitMs, longTurns, peerRefusals } = statistics;
  page.histogram("mufakat_log_fsync_seconds", "Duration of fdatasync of the log in seconds.", flushMs);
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

function jsonName(name: string): string {
  return name.replace(/^mufakat_/, "");
}

function jsonFigures(group: GroupStatus): Record<string, number> {
  return Object.fromEntries(groupFigures.map(([name, , , read]) => [jsonName(name), read(group)]));
}
