import * as bullmq from "bullmq";
import { backendAccessOf, deferFor, type MemoryAccess } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { deferCallback } from "../client/context.ts";
import type { MufakatError } from "../client/errors.ts";
import type { JobCommand } from "../../core/jobs/commands.ts";
import type { AnswerOf, JobQuery } from "../../core/jobs/queries.ts";
import type { JobResult } from "../../core/jobs/results.ts";
import { closed, forBullmq } from "./errors.ts";
import { JobLink } from "./link.ts";
import { OutageReports } from "./outage-reports.ts";
import { TurnWatch } from "./turn-watch.ts";

/** The module keeps the real timers, because the application's tests may replace the global ones with fakes. */
const { setTimeout, clearTimeout } = globalThis;

/** How long a closing backend waits for the results of its last commands. */
const CLOSE_MS = 5_000;
/**
 * A claimed job reaches its processor within this many turns of the event loop, because `JobLink` and `BatchClaims`
 * each defer it.
 */
const HANDOVER_TURNS = 3;
/**
 * The pause after a failed call. BullMQ retries such a call at once, and would otherwise flood the node and the log.
 */
export const RETRY_MS = 1_000;

/** @returns a function that cancels the timer */
export function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}

/** Resolves after the delay, or as soon as the signal has aborted. */
export function pause(delayMs: number, signal: AbortSignal, setTimer: typeof after = after): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = (): void => {
      cancel();
      signal.removeEventListener("abort", end);
      resolve();
    };
    const cancel = setTimer(delayMs, end);
    signal.addEventListener("abort", end);
  });
}

/** Replaces the Redis connection of a Queue, Worker or other BullMQ object. It has a `JobLink` per key prefix. */
export class Session {
  readonly turns: TurnWatch = new TurnWatch((run) => this.defer(run));
  /** Set if the cluster is in memory. */
  readonly memory: MemoryAccess | undefined;
  private readonly links = new Map<string, JobLink>();
  private readonly prefixes = new Set<string>();
  private readonly closer = new AbortController();
  /** Aborts when the session has finished closing, and so ends the calls that are still retrying. */
  private readonly ender = new AbortController();
  private readonly outageReports: OutageReports;
  private pending = 0;
  private releaseClient: (() => void) | undefined;

  /**
   * @param outlastsOutages keeps retrying calls during an outage, as a Worker needs. Otherwise, as for a producer, they
   * fail after the client's timeout.
   * @param onOutage gets the failed attempts that should be reported to the application, although retries continue
   */
  constructor(
    private readonly cluster: Cluster,
    private readonly outlastsOutages: boolean,
    private readonly onOutage: (error: Error) => void = () => {},
  ) {
    this.outageReports = new OutageReports(cluster);
    this.memory = backendAccessOf(cluster)?.memory;
  }

  /** Aborts when the session begins to close. */
  get signal(): AbortSignal {
    return this.closer.signal;
  }

  /** The time of day that commands carry. It decides which jobs are due. */
  wallMs(): number {
    return Date.now() + (this.memory?.skippedMs ?? 0);
  }

  /** Waits between two rounds of periodic work, or until the session closes. It follows an in-memory cluster's clock. */
  pauseRoutine(delayMs: number): Promise<void> {
    const clock = this.memory?.clock;
    return pause(delayMs, this.signal, clock && ((ms, run) => clock.after(ms, run, true)));
  }

  defer(run: () => void): void {
    deferFor(this.cluster, run);
  }

  execute(prefix: string, command: JobCommand): Promise<JobResult> {
    return this.run(prefix, () => this.linkTo(prefix).execute(command));
  }

  /**
   * Resolves when the commands that are under way or imminent have been answered, and their jobs have reached the
   * processor.
   */
  async whenAnswered(prefix: string): Promise<void> {
    await this.passTurns();
    await this.links.get(prefix)?.whenAnswered();
    await this.passTurns();
  }

  sendNow(prefix: string): void {
    this.links.get(prefix)?.sendNow();
  }

  query<Query extends JobQuery>(prefix: string, query: Query): Promise<AnswerOf<Query["type"]>> {
    return this.run(prefix, () => this.linkTo(prefix).query(query));
  }

  /** @param signal must abort when the session closes */
  wait<Query extends JobQuery>(
    prefix: string,
    query: Query,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<AnswerOf<Query["type"]>> {
    return this.run(prefix, () => this.linkTo(prefix).wait(query, timeoutMs, signal));
  }

  /**
   * Sends a backend's first query, on a separate link with the normal timeout. The session's own link may retry through
   * outages. It would then also keep retrying after an error that only an operator can cure, and the application would
   * never learn why nothing happens.
   */
  async greet<Query extends JobQuery>(prefix: string, query: Query): Promise<AnswerOf<Query["type"]>> {
    for (const { signal } = this; ; await pause(RETRY_MS, signal)) {
      try {
        return await this.run(prefix, () => new JobLink(this.cluster, prefix).wait(query, 0, signal));
      } catch (error) {
        if (!this.outlastsOutages || signal.aborted || !(error instanceof bullmq.ConnectionClosedError)) throw error;
      }
    }
  }

  /** Gives the pending calls some time to end, and refuses all later ones. */
  async close(): Promise<void> {
    this.closer.abort();
    if (this.pending > 0) await pause(CLOSE_MS, this.ender.signal);
    this.end();
  }

  /** Makes `close` wait for the task, which may make several calls. */
  keepOpen<Reply>(task: () => Promise<Reply>): Promise<Reply> {
    return this.run(undefined, task);
  }

  /** @param prefix is given if the task is one call, whose success shows that the cluster answers */
  private async run<Reply>(prefix: string | undefined, task: () => Promise<Reply>): Promise<Reply> {
    if (this.ender.signal.aborted) throw closed();
    this.pending++;
    this.releaseClient ??= backendAccessOf(this.cluster)?.retain(this.onAttemptFailed);
    if (prefix !== undefined) this.prefixes.add(prefix);
    try {
      const reply = await task();
      if (prefix !== undefined) this.outageReports.answered();
      return reply;
    } catch (error) {
      throw forBullmq(error, this.outlastsOutages);
    } finally {
      if (--this.pending === 0 && this.signal.aborted) this.end();
    }
  }

  private async passTurns(): Promise<void> {
    for (let turn = 0; turn < HANDOVER_TURNS; turn++) await new Promise<void>((resolve) => this.defer(resolve));
  }

  private end(): void {
    this.ender.abort();
    // Release the client only after the last call has ended, because a retry would reconnect it.
    if (this.pending > 0) return;
    this.releaseClient?.();
    this.releaseClient = undefined;
  }

  private readonly onAttemptFailed = (cause: MufakatError, prefix: string): void => {
    if (this.signal.aborted || this.pending === 0 || !this.prefixes.has(prefix)) return;
    const error = this.outageReports.failed(cause, performance.now());
    if (error !== undefined) deferCallback(this.onOutage)(error);
  };

  private linkTo(prefix: string): JobLink {
    const { links, cluster, outlastsOutages, ender } = this;
    const link = links.get(prefix) ?? new JobLink(cluster, prefix, outlastsOutages ? ender.signal : undefined);
    links.set(prefix, link);
    return link;
  }
}
