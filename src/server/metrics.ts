import { Counter, Gauge, type Metric, Registry } from "prom-client";
import type { CacheApi } from "./cache/cache-api.ts";
import { cacheFigures, cacheJson, cacheLatencies } from "./cache/cache-figures.ts";
import type { GroupStatus, Histogram } from "./control-group.ts";
import { ledgerFigures, suspicionsOf } from "./ledger/ledger-figures.ts";
import type { LedgerService } from "./ledger/ledger-service.ts";
import { type Figure, figures, type GroupFigure, groupFigures, type MetricsSources } from "./metric-figures.ts";
import { certificateFigures, registerPeerRefusals } from "./tls/tls-metrics.ts";

interface Series {
  readonly labels: Readonly<Record<string, string>>;
  readonly durationsMs: Histogram;
}

type Plain = readonly [name: Figure[0], type: Figure[1], help: Figure[2], ...unknown[]];

/** The node's metrics. All values are computed at scrape time. */
export class Metrics {
  private readonly registry = new Registry();

  constructor(private readonly sources: MetricsSources) {
    for (const figure of groupFigures) this.registerGroupFigure(figure);
    for (const figure of this.figures) this.registerFigure(figure, () => figure[3](sources));
    if (sources.cache !== undefined) this.registerCache(sources.cache);
    if (sources.ledger !== undefined) this.registerLedger(sources.ledger);
    if (sources.denials !== undefined) this.registerDenials(sources.denials);
    this.registerHistogram("mufakat_log_fsync_seconds", "Duration of fdatasync of the log in seconds.", () => [
      { labels: {}, durationsMs: sources.statistics().fsyncMs },
    ]);
    this.registerHistogram("mufakat_engine_turn_seconds", "Length of a turn of the consensus loop in seconds.", () => [
      { labels: {}, durationsMs: sources.statistics().turnMs },
    ]);
    this.registerHistogram(
      "mufakat_engine_turn_wait_seconds",
      "Delay between a turn becoming due and starting, in seconds. Mostly time spent serving HTTP.",
      () => [{ labels: {}, durationsMs: sources.statistics().turnWaitMs }],
    );
    const help = "Time from request to reply in seconds, including waits for locks.";
    this.registerHistogram("mufakat_http_request_seconds", help, () =>
      [...sources.http.routes]
        .map((route) => ({ labels: { method: route.method, route: route.pattern }, durationsMs: route.durationsMs() }))
        .filter(({ durationsMs }) => durationsMs.count > 0),
    );
    this.registerRequests();
    this.registerLongTurns();
    this.registerBuild();
    registerPeerRefusals(this.registry, sources);
  }

  private get figures(): readonly Figure[] {
    return [...figures, ...certificateFigures(this.sources), ...(this.sources.audit ?? [])];
  }

  get contentType(): string {
    return this.registry.contentType;
  }

  /** Renders the Prometheus text format. */
  text(): Promise<string> {
    return this.registry.metrics();
  }

  /**
   * The metrics as JSON, without histograms. Top-level group metrics describe the control group; `groups` has them all.
   */
  json(): Record<string, unknown> {
    const { nodeId, role, leader, version, groups } = this.sources.group.status();
    const { cache } = this.sources;
    const values = this.figures.map(([name, , , read]) => [jsonName(name), read(this.sources)]);
    const [control] = groups.map(jsonFigures);
    return {
      ...{ node_id: nodeId, role, leader: leader ?? null, version, ...control },
      ...Object.fromEntries(values),
      ...(cache !== undefined && cacheJson(cache)),
      ...(groups.length > 1 && { groups: groups.map((group) => ({ group: group.group, ...jsonFigures(group) })) }),
    };
  }

  private registerGroupFigure([name, type, help, read]: GroupFigure): void {
    const { group } = this.sources;
    const hasLabel = group.status().groups.length > 1;
    const options = { name, help, registers: [this.registry], labelNames: hasLabel ? ["group"] : [] };
    const collected = (): [labels: Record<string, number>, value: number][] =>
      group.status().groups.map((each) => [hasLabel ? { group: each.group } : {}, read(each)]);
    if (type === "gauge") {
      new Gauge({
        ...options,
        collect() {
          for (const [labels, value] of collected()) this.set(labels, value);
        },
      });
    } else {
      new Counter({
        ...options,
        collect() {
          this.reset();
          for (const [labels, value] of collected()) this.inc(labels, value);
        },
      });
    }
  }

  private registerFigure([name, type, help]: Plain, read: () => number): void {
    const registers = [this.registry];
    if (type === "gauge") {
      new Gauge({
        name,
        help,
        registers,
        collect() {
          this.set(read());
        },
      });
    } else {
      new Counter({
        name,
        help,
        registers,
        collect() {
          this.reset();
          this.inc(read());
        },
      });
    }
  }

  private registerCache(cache: CacheApi): void {
    for (const figure of cacheFigures) this.registerFigure(figure, () => figure[3](cache.backend.statistics()));
    new Gauge({
      name: "mufakat_cache_lines",
      help: "Cache lines by state: M modified, E exclusive, S shared, I being fetched.",
      labelNames: ["state"],
      registers: [this.registry],
      collect() {
        for (const [state, count] of Object.entries(cache.backend.statistics().states)) this.set({ state }, count);
      },
    });
    const help = "Latency of local cache hits and of cache requests to other nodes, in seconds.";
    this.registerHistogram("mufakat_cache_seconds", help, () =>
      cacheLatencies(cache).map(([step, durationsMs]) => ({ labels: { step }, durationsMs })),
    );
  }

  private registerLedger(service: LedgerService): void {
    for (const figure of ledgerFigures) this.registerFigure(figure, () => figure[3](service));
    new Counter({
      name: "mufakat_ledger_suspicions_total",
      help: "Suspicious but unprovable behaviour, by validator and reason.",
      labelNames: ["validator", "reason"],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [labels, times] of suspicionsOf(service)) this.inc(labels, times);
      },
    });
  }

  private registerDenials(denials: ReadonlyMap<string, number>): void {
    new Counter({
      name: "mufakat_access_denials_total",
      help: "Requests and connections refused because of their token, by reason.",
      labelNames: ["reason"],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [reason, count] of denials) this.inc({ reason }, count);
      },
    });
  }

  private registerRequests(): void {
    const { http } = this.sources;
    new Counter({
      name: "mufakat_http_requests_total",
      help: "HTTP requests answered, by route and status.",
      labelNames: ["method", "route", "status"],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const route of http.routes) {
          for (const [status, count] of route.statuses()) {
            this.inc({ method: route.method, route: route.pattern, status }, count);
          }
        }
      },
    });
  }

  private registerLongTurns(): void {
    const { statistics } = this.sources;
    new Counter({
      name: "mufakat_engine_long_turns_total",
      help: "Turns of the consensus loop over 20 ms, by the phase that took longest.",
      labelNames: ["phase"],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const [phase, count] of Object.entries(statistics().longTurns)) this.inc({ phase }, count);
      },
    });
  }

  private registerBuild(): void {
    const { group } = this.sources;
    new Gauge({
      name: "mufakat_build_info",
      help: "Always 1. The labels give the node id and version.",
      labelNames: ["node", "version"],
      registers: [this.registry],
      collect() {
        const { nodeId, version } = group.status();
        this.set({ node: nodeId, version }, 1);
      },
    });
  }

  /** prom-client's histogram cannot take existing counts, so this registers an object with only its read interface. */
  private registerHistogram(name: string, help: string, read: () => Series[]): void {
    const get = async () => ({
      name,
      help,
      type: "histogram",
      aggregator: "sum",
      values: read().flatMap((series) => samples(name, series)),
    });
    this.registry.registerMetric({ name, help, get, reset: () => undefined } as unknown as Metric<string>);
  }
}

function jsonName(name: string): string {
  return name.replace(/^mufakat_/, "");
}

function jsonFigures(group: GroupStatus): Record<string, number> {
  return Object.fromEntries(groupFigures.map(([name, , , read]) => [jsonName(name), read(group)]));
}

/** Converts a histogram in ms to Prometheus' cumulative buckets in seconds. */
function samples(name: string, { labels, durationsMs }: Series) {
  const { bounds, buckets, count, sum } = durationsMs;
  let below = 0;
  const cumulative = bounds.map((bound, i) => {
    below += buckets[i] ?? 0;
    return { metricName: `${name}_bucket`, labels: { ...labels, le: bound / 1000 }, value: below };
  });
  return [
    ...cumulative,
    { metricName: `${name}_bucket`, labels: { ...labels, le: "+Inf" }, value: count },
    { metricName: `${name}_sum`, labels, value: sum / 1000 },
    { metricName: `${name}_count`, labels, value: count },
  ];
}
