// Gathers a Worker's concurrent calls of its processor into batches. BullMQ sees ordinary active jobs, each with a
// pending promise, so it renews their locks and applies their retries, results and events one by one.
import type { Job } from "bullmq";
import type { Clock } from "../client/clock.ts";
import { libraryLimits } from "../limits.ts";
import { Member, returnUnstarted, settleBatch, toBatchJob, toError } from "./batch-members.ts";
import type { BatchProcessor } from "./batch-types.ts";
import { after } from "./session.ts";

export interface BatchRules {
  readonly size: number;
  readonly minSize: number;
  readonly timeoutMs: number | undefined;
}

/** The parts of the Worker that the batching uses. */
export interface BatchSource {
  readonly concurrency: number;
  /** Times the wait for `minSize`. It follows an application's fake timers, so that they can end the wait. */
  readonly clock: Clock;
  /** The Worker is closing or paused, so it fetches no further jobs. */
  readonly isStopping: boolean;
  /** Calls `run` at the end of this turn of the event loop. */
  defer(run: () => void): void;
  /** Resolves when the commands in flight have been answered, and the jobs they claimed have reached the processor. */
  whenFetched(): Promise<void>;
  /** Called when the processor starts. @returns a function to call when it has ended */
  begin(): (() => void) | undefined;
}

interface Batch {
  readonly members: readonly Member[];
  /** As in BullMQ, only a processor with three parameters gets a signal. */
  readonly controller: AbortController | undefined;
}

export class Batches {
  private gathered: Member[] = [];
  private readonly running = new Set<Batch>();
  /** Counts the jobs that have arrived. */
  private arrivals = 0;
  /** Cancels the wait for `minSize`, or for the fetches that are under way. */
  private stopWaiting: (() => void) | undefined;
  private phase: "gathering" | "timing" | "timedOut" | "refilling" | "due" = "gathering";
  private isDeferred = false;
  private isAbandoned = false;

  constructor(
    private readonly processor: BatchProcessor,
    private readonly rules: BatchRules,
    private readonly source: BatchSource,
  ) {}

  /** The function that the Worker calls for each job. Its promise settles when the job's batch has ended. */
  add(job: Job): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const arrivedMs = this.rules.timeoutMs === undefined ? 0 : this.source.clock.monotonicMs();
      this.gathered.push(new Member(job, arrivedMs, resolve, reject));
      this.arrivals++;
      if (this.isAbandoned) this.abandon();
      else this.advance();
    });
  }

  /** Starts the batches that are ready, and sets up the wait for the next one. */
  advance(isTurnEnd = false): void {
    const { rules, source } = this;
    while (this.gathered[0] !== undefined && this.running.size < source.concurrency) {
      const { length } = this.gathered;
      if (length < rules.size && this.phase !== "due" && !source.isStopping) {
        if (this.phase === "refilling") return;
        if (!isTurnEnd) this.awaitTurnEnd();
        else if (length >= rules.minSize || this.phase === "timedOut") void this.refill();
        else if (this.phase === "gathering") this.startTimeout(this.gathered[0]);
        return;
      }
      this.enter("gathering");
      void this.run(this.gathered.splice(0, rules.size));
    }
  }

  /**
   * Fails the matching jobs that have not started, and aborts the signals of those that have.
   *
   * @returns whether any job matched
   */
  cancel(matches: (job: Job) => boolean, reason: string | undefined): boolean {
    const unstarted = this.gathered.filter(({ job }) => matches(job));
    let hasMatched = unstarted.length > 0;
    if (hasMatched) {
      this.gathered = this.gathered.filter(({ job }) => !matches(job));
      for (const member of unstarted) member.settle(new Error(reason ?? "The job was cancelled."));
      this.enter("gathering");
    }
    for (const { members, controller } of this.running) {
      const started = members.filter(({ job }) => matches(job));
      for (const member of started) member.cancel(reason);
      if (members.every(({ cancellation }) => cancellation !== undefined)) controller?.abort(reason);
      hasMatched ||= started.length > 0;
    }
    this.advance();
    return hasMatched;
  }

  /** Returns the unstarted jobs to the queue. After a forced close, the Worker would discard their results. */
  abandon(): void {
    this.isAbandoned = true;
    this.enter("gathering");
    returnUnstarted(this.gathered.splice(0));
  }

  private enter(phase: Batches["phase"], stopWaiting?: () => void): void {
    this.stopWaiting?.();
    this.stopWaiting = stopWaiting;
    this.phase = phase;
  }

  private startTimeout(oldest: Member): void {
    const { timeoutMs } = this.rules;
    if (timeoutMs === undefined) return;
    const { clock } = this.source;
    const stopTimer = clock.after(Math.ceil(oldest.arrivedMs + timeoutMs - clock.monotonicMs()), () => {
      this.enter("timedOut");
      this.advance();
    });
    this.enter("timing", stopTimer);
  }

  /**
   * Delays the decision about a partial batch to the end of this turn of the event loop. The jobs of one reply arrive
   * one by one within a turn, so with a backlog the batch fills up before any timer is needed.
   */
  private awaitTurnEnd(): void {
    if (this.isDeferred) return;
    this.isDeferred = true;
    this.source.defer(() => {
      this.isDeferred = false;
      this.advance(true);
    });
  }

  /**
   * Delays a partial batch for as long as the Worker's fetches bring more jobs. Otherwise, once a retry has split a
   * batch, its parts would finish and refetch at different times, and batches would stay small for the whole backlog.
   */
  private async refill(): Promise<void> {
    const end = (): void => {
      this.enter("due");
      this.advance();
    };
    const stopTimer = after(libraryLimits.maxBatchRefillMs, end);
    this.enter("refilling", stopTimer);
    for (let seen = -1; seen !== this.arrivals;) {
      seen = this.arrivals;
      await this.source.whenFetched();
      if (this.stopWaiting !== stopTimer) return;
    }
    end();
  }

  private async run(members: readonly Member[]): Promise<void> {
    const batch = { members, controller: this.processor.length >= 3 ? new AbortController() : undefined };
    const job = toBatchJob(members);
    let result: unknown;
    let failure: Error | undefined;
    this.running.add(batch);
    const end = this.source.begin();
    try {
      result = await this.processor(job, job.token, batch.controller?.signal);
    } catch (error) {
      failure = toError(error);
    }
    end?.();
    this.running.delete(batch);
    void settleBatch(members, failure, result);
    this.advance();
  }
}
