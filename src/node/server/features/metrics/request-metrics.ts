import {
  type Exposition,
  type Histogram,
  type Labels,
  labels,
  type Series,
  seriesBy,
} from "../../plumbing/telemetry/exposition.ts";
import type { HttpStatistics, RouteStatistics } from "../../plumbing/telemetry/http-statistics.ts";

type Pairs = Readonly<Record<string, string>>;

/** Reports requests by operation for both transports, and by route for HTTP. Unused routes have no series. */
export function addRequests(page: Exposition, http: HttpStatistics): void {
  const used = [...http.routes].filter(({ count }) => count > 0);
  const duration = "Time from request to reply in seconds, including any wait that the request asked for.";
  const operations = summed(used, ({ operation, method }) => ({
    operation,
    transport: method === "WS" ? "connection" : "http",
  }));
  page.add("mufakat_requests_total", "counter", "Requests answered, by operation and status.", operations.counts);
  page.histogram("mufakat_request_duration_seconds", duration, operations.durations);
  const latency = "Time from request to reply in seconds, without long polls and requests that queued for a lock.";
  page.histogram("mufakat_request_latency_seconds", latency, latencies(used));
  const overHttp = used.filter(({ method }) => method !== "WS");
  const routes = summed(overHttp, ({ method, pattern }) => ({ method, route: pattern }));
  page.add(
    "mufakat_http_requests_total",
    "counter",
    "HTTP requests answered, by route and status. 499 means that the client left or the node was stopping.",
    routes.counts,
  );
  page.histogram("mufakat_http_request_seconds", duration, routes.durations);
  const hits = "Requests refused and connections closed at a limit, by its name.";
  page.add("mufakat_limit_hits_total", "counter", hits, seriesBy("limit", http.limitHits));
}

/** Reports the requests and connections that the node would refuse if it required tokens and TLS. */
export function addInsecure(page: Exposition, http: HttpStatistics, unlabelled: number): void {
  const { insecureRequests: requests, insecureConnections: connections } = http;
  page.add(
    "mufakat_insecure_requests_total",
    "counter",
    "Requests without a token, without TLS, or for a hold without the label of their token. Health checks and pages do not count.",
    seriesBy("missing", Object.entries({ token: requests.token, tls: requests.tls, label: unlabelled })),
  );
  page.add(
    "mufakat_insecure_connections",
    "gauge",
    "Open WebSocket connections without a token, or without TLS.",
    seriesBy("missing", Object.entries({ token: connections.token, tls: connections.tls })),
  );
}

/** Adds up the routes that get the same labels, since several routes may serve one operation. */
function summed(
  all: readonly RouteStatistics[],
  pairsOf: (route: RouteStatistics) => Pairs,
): { counts: Series<number>[]; durations: Series<Histogram>[] } {
  const counts = new Map<Labels, number>();
  const durations = new Map<Labels, Histogram>();
  for (const route of all) {
    const pairs = pairsOf(route);
    const key = labels(pairs);
    const own = merged(route.prompt.histogramMs(), route.waiting.histogramMs());
    durations.set(key, merged(own, durations.get(key)));
    for (const [status, count] of route.statuses()) {
      const withStatus = labels({ ...pairs, status });
      counts.set(withStatus, count + (counts.get(withStatus) ?? 0));
    }
  }
  return { counts: [...counts], durations: [...durations] };
}

function latencies(routes: readonly RouteStatistics[]): Series<Histogram>[] {
  const byOperation = new Map<string, Histogram>();
  for (const { operation, prompt } of routes) {
    if (prompt.count > 0) byOperation.set(operation, merged(prompt.histogramMs(), byOperation.get(operation)));
  }
  return seriesBy("operation", byOperation);
}

function merged(one: Histogram, other: Histogram | undefined): Histogram {
  if (other === undefined) return one;
  const buckets = one.buckets.map((count, at) => count + (other.buckets[at] ?? 0));
  return { bounds: one.bounds, buckets, count: one.count + other.count, sum: one.sum + other.sum };
}
