import { MufakatError } from "../client/errors.ts";
import { forBullmq, isOutage } from "./errors.ts";

/** An outage shorter than this is not reported, because it may be only an election or a restart. */
const PASSING_MS = 30_000;
const REPORT_EVERY_MS = 10_000;
/** The longest gap between two failures of one outage. A longer gap means that the cluster worked meanwhile. */
const MAX_GAP_MS = 15_000;

/** The clients that have reached the cluster at least once, so their address is known to be right. */
const answeredClients = new WeakSet<object>();

/**
 * Decides which failed attempts become `error` events. BullMQ repeats its calls silently after a connection error, so
 * a worker with a wrong address would otherwise look idle.
 */
export class OutageReports {
  private firstFailureMs = 0;
  private lastFailureMs = Number.NEGATIVE_INFINITY;
  private nextReportMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly client: object) {}

  answered(): void {
    answeredClients.add(this.client);
    this.lastFailureMs = Number.NEGATIVE_INFINITY;
  }

  /** @returns the error to report, if one is due */
  failed(cause: MufakatError, nowMs: number): MufakatError | undefined {
    // These codes mean that a server outside this cluster has answered, such as a proxy that has no working node behind
    // it.
    const isForeign = cause.retryable && (cause.code === "bad_reply" || cause.code === "wrong_cluster");
    if (!isForeign && !isOutage(forBullmq(cause, false))) return undefined;
    if (nowMs - this.lastFailureMs > MAX_GAP_MS) this.firstFailureMs = nowMs;
    this.lastFailureMs = nowMs;
    const lastedMs = nowMs - this.firstFailureMs;
    const reachesNoNode = isForeign || (cause.code === "no_connection" && cause.outcome === "definite");
    const mayBeMisconfigured = reachesNoNode && (!cause.retryable || !answeredClients.has(this.client));
    if (nowMs < this.nextReportMs || (!mayBeMisconfigured && lastedMs < PASSING_MS)) return undefined;
    this.nextReportMs = nowMs + REPORT_EVERY_MS;
    const summary = mayBeMisconfigured
      ? "BullMQ cannot reach mufakat"
      : `mufakat has been unavailable for ${Math.round(lastedMs / 1000)} s`;
    return new MufakatError(cause.code, `${summary}: ${cause.message}`, {
      cause,
      url: cause.url,
      retryable: cause.retryable,
    });
  }
}
