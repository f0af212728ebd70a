import type { ApiError } from "../../../../api/errors.ts";
import type { Access, Operation } from "../../../../api/operation.ts";
import type { limits } from "../../../../core/kernel/limits.ts";
import type { nodeLimits } from "../../../limits.ts";
import type { Histogram } from "./exposition.ts";
import { Refusals } from "./refusals.ts";

/** The limits of docs/reference/limits.md that `mufakat_limit_hits_total` counts. */
export const CLIENT_LIMITS = [
  "helloTimeoutMs",
  "maxHelloBytes",
  "maxRequestFrameBytes",
  "maxConnectionRequests",
  "maxStallMs",
  "maxHeldBackBytes",
  "connectionIdleMs",
  "maxBodyBytes",
  "maxAddressLookups",
  "maxAddressPageRequests",
  "maxAddressSockets",
  "maxGreetingConnections",
  "maxTokenRequests",
  "maxTokenConnections",
  "maxTokenHeldBackBytes",
  "maxUnverifiedBytes",
  "maxConnections",
  "maxPendingRequests",
  "maxOutstandingOperations",
  "maxOperationWindow",
  "maxProposalBytes",
  "maxUncommittedBytes",
  "spareDescriptors",
  "maxObservers",
] as const satisfies readonly (keyof typeof limits | keyof typeof nodeLimits)[];
export type ClientLimit = (typeof CLIENT_LIMITS)[number];

/** Bucket bounds in ms, ranging from a local read to the longest wait. */
const BOUNDS_MS = [0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000] as const;

export class RequestDurations {
  private readonly buckets = new Float64Array(BOUNDS_MS.length + 1);
  private sumMs = 0;
  count = 0;
  /** The replies with status 429 or 5xx. */
  failed = 0;

  observe(status: number, durationMs: number): void {
    let bucket = 0;
    while (bucket < BOUNDS_MS.length && durationMs > (BOUNDS_MS[bucket] ?? 0)) bucket++;
    this.buckets[bucket] = (this.buckets[bucket] ?? 0) + 1;
    this.sumMs += durationMs;
    this.count++;
    if (status >= 500 || status === 429) this.failed++;
  }

  histogramMs(): Histogram {
    return { bounds: BOUNDS_MS, buckets: [...this.buckets], count: this.count, sum: this.sumMs };
  }
}

/** Request counters of one route. They are plain numbers, which get their labels only in a scrape. */
export class RouteStatistics {
  private readonly byStatus = new Float64Array(600);
  /** The requests that did not wait on purpose, so that their duration measures latency. */
  readonly prompt: RequestDurations = new RequestDurations();
  /** The requests that queued for a lock or permits, or asked to wait for a message or a change. */
  readonly waiting: RequestDurations = new RequestDurations();
  count = 0;

  constructor(
    readonly method: string,
    /** The route pattern without `/v1`. For the method `WS`, the operation's name. */
    readonly pattern: string,
    readonly operation: string,
    /** Undefined for requests that match no operation. */
    readonly scope: Access["scope"] | undefined,
  ) {}

  observe(status: number, durationMs: number, isWaiting: boolean = false): void {
    this.byStatus[status] = (this.byStatus[status] ?? 0) + 1;
    (isWaiting ? this.waiting : this.prompt).observe(status, durationMs);
    this.count++;
  }

  /** A [status, count] pair for each status that has occurred. */
  statuses(): [number, number][] {
    const found: [number, number][] = [];
    // Use an indexed loop: an iterator here doubles the time of a scrape.
    for (let status = 0; status < this.byStatus.length; status++) {
      const count = this.byStatus[status] ?? 0;
      if (count > 0) found.push([status, count]);
    }
    return found;
  }
}

/** How many requests or connections have no token, and how many have no TLS. */
class InsecureCounts {
  token = 0;
  tls = 0;

  add(hasToken: boolean, hasTls: boolean, count: number = 1): void {
    if (!hasToken) this.token += count;
    if (!hasTls) this.tls += count;
  }
}

/** Request counters of all routes. The routes update them, and the metrics read them. */
export class HttpStatistics {
  private readonly byRoute = new Map<string, RouteStatistics>();
  /** Includes the requests of WebSocket connections. */
  inFlight = 0;
  connections = 0;
  /** Connections that the node closed because the client broke a rule or a limit. */
  rejectedConnections = 0;
  readonly insecureRequests: InsecureCounts = new InsecureCounts();
  readonly insecureConnections: InsecureCounts = new InsecureCounts();
  readonly refusals: Refusals = new Refusals();
  readonly limitHits: Map<ClientLimit, number> = new Map(CLIENT_LIMITS.map((limit) => [limit, 0]));

  countHit(limit: ClientLimit): void {
    this.limitHits.set(limit, (this.limitHits.get(limit) ?? 0) + 1);
  }

  /** Counts the error if one of `CLIENT_LIMITS` caused it. */
  countRefusal({ code, details }: ApiError): void {
    const limit = (code === "too_large" ? "maxBodyBytes" : details?.["limit"]) as ClientLimit;
    if (this.limitHits.has(limit)) this.countHit(limit);
  }

  /** Returns a route's counters, creating them on first use. */
  route(method: string, pattern: string, operation?: Operation): RouteStatistics {
    const key = `${method} ${pattern}`;
    const found = this.byRoute.get(key);
    if (found !== undefined) return found;
    const made = new RouteStatistics(method, pattern, operation?.name ?? "(none)", operation?.access.scope);
    this.byRoute.set(key, made);
    return made;
  }

  get routes(): Iterable<RouteStatistics> {
    return this.byRoute.values();
  }
}
