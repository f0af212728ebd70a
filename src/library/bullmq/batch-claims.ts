import type { ClaimTerms, JobView } from "../../core/jobs/fields.ts";
import type { ResultOf } from "../../core/jobs/results.ts";
import { type NextJob, NO_JOB, toNextJob } from "./convert.ts";
import type { RemoteQueue } from "./remote-queue.ts";
import { after } from "./session.ts";
import type { LoopToken, Slots } from "./slots.ts";

/** The longest that a Worker holds off its next claim to leave jobs to other workers, which may be busy or dead. */
const MAX_YIELD_MS = 100;
/**
 * The longest that claimed jobs wait for the Worker to fetch them. A processor that blocks the event loop delays the
 * fetches. The jobs' locks are not renewed meanwhile, so after this time the jobs are returned to the queue.
 */
const MAX_HANDOVER_MS = 1_000;

/** The jobs of a batch claim, held for the Worker's next fetches, which follow within one turn of the event loop. */
interface Handover {
  readonly answers: { readonly token: string; readonly job: JobView | undefined }[];
  readonly limitedMs: number;
  readonly untilMs: number;
  readonly end: () => void;
}

/**
 * Fills a Worker's free slots with one commit (rule J7). A *slot* is one unit of the Worker's concurrency.
 *
 * BullMQ fetches one job at a time, each with a lock token that ends in a counter. A batch claim predicts the tokens of
 * the following fetches, and locks one job with each. Jobs that the Worker does not fetch at once are returned to the
 * queue.
 */
export class BatchClaims {
  /** Whether the Worker claims in batches, as it does once it has had several slots. */
  isInUse = false;
  /** How many jobs were waiting when the Worker was last woken, or 0 if it has claimed since. */
  seen = 0;
  /** Pending from the start of a claim until its jobs have been handed to the Worker or are being returned. */
  private current: Promise<void> | undefined;
  private handover: Handover | undefined;
  private mayYield = false;
  private yieldUntilMs = 0;
  private stopYielding = (): void => {};

  constructor(
    private readonly queue: RemoteQueue,
    private readonly slots: Slots,
  ) {}

  /** Whether a batch claim is in flight, or holds jobs that the Worker has not fetched yet. */
  get isUnderWay(): boolean {
    return this.current !== undefined;
  }

  /** Reads the backlog before the first batch claim, which needs it to take only its part of a burst. */
  async start(signal: AbortSignal): Promise<void> {
    if (this.isInUse) return;
    const { session, prefix, name: queue } = this.queue;
    try {
      this.seen = (await session.wait(prefix, { type: "backlog", queue, wallMs: session.wallMs() }, 0, signal)).jobs;
      this.isInUse = true;
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /**
   * Sends a command that claims jobs. It first waits for any batch claim in progress, which may still return jobs to
   * the queue. Those jobs are older, and would otherwise be overtaken.
   */
  async inOrder<Result>(send: () => Promise<Result>): Promise<Result> {
    while (this.current !== undefined) await this.current;
    // Each result must take the same number of microtasks from here on, or the jobs of one reply would change places.
    return await send();
  }

  /** Must be called through {@link inOrder}. @returns the answer to the fetch that has the token `first` */
  async claim(first: LoopToken, terms: ClaimTerms, isAbandoned: () => boolean): Promise<NextJob> {
    const { queue, seen } = this;
    const slots = this.slots.free;
    const end = this.begin();
    const sentMs = performance.now();
    let batch: ResultOf<"batch">;
    try {
      const wallMs = queue.session.wallMs();
      const command = { type: "claimBatch", queue: queue.name, wallMs, terms, slots, seen } as const;
      batch = await queue.run("batch", { ...command, ...first });
    } catch (error) {
      end();
      throw error;
    }
    const { jobs, limitedMs, hasMore, isDivided } = batch;
    // Wait one turn to keep jobs in order. The same reply may have carried older jobs for other slots, which take more
    // steps through BullMQ before they reach the processor.
    if (jobs.length > 0) await new Promise<void>((resolve) => queue.session.defer(resolve));
    const nowMs = performance.now();
    const isLast = jobs.length === 0 || !hasMore || limitedMs > 0;
    const nexts = isLast && jobs.length < slots ? [...jobs, undefined] : jobs;
    if (isDivided && !isLast) this.yieldUntilMs = nowMs + Math.min((jobs.length - 1) * (nowMs - sentMs), MAX_YIELD_MS);

    const answers = nexts.map((job, at) => ({ token: `${first.tokenStem}${first.firstToken + at}`, job }));
    // The locks have been running since the commit. If the reply was slow, they may have expired, and other workers may
    // have taken the jobs. So the Worker may fetch them only until a quarter of the lock duration has passed since the
    // claim was sent.
    const untilMs = Math.min(nowMs + MAX_HANDOVER_MS, sentMs + terms.lockMs / 4);
    const handover = { answers, limitedMs, untilMs, end };
    this.handover = handover;
    queue.session.defer(() => this.close(handover));
    return isAbandoned() ? NO_JOB : this.next(handover);
  }

  /**
   * Answers a fetch from the last batch claim. Returns undefined unless that claim is still valid and predicted this
   * token.
   */
  take(token: string): NextJob | undefined {
    const { handover } = this;
    if (handover?.answers[0]?.token !== token) return undefined;
    return performance.now() > handover.untilMs ? undefined : this.next(handover);
  }

  /**
   * When a burst of jobs is divided among workers, a Worker that has got its jobs delays its next claim for as long as
   * claiming those jobs one by one would have taken. Otherwise it would also take the jobs meant for a worker whose
   * claim is one commit behind.
   */
  async yieldToOthers(): Promise<void> {
    const restMs = this.yieldUntilMs - performance.now();
    this.yieldUntilMs = 0;
    if (restMs <= 0 || !this.mayYield) return;
    // Jobs are waiting, so an in-memory cluster is not idle.
    const end = this.queue.session.memory?.begin(this.queue.name);
    await new Promise<void>((resolve) => {
      const stopTimer = after(Math.min(restMs, MAX_YIELD_MS), resolve);
      this.stopYielding = () => {
        stopTimer();
        resolve();
      };
    });
    end?.();
  }

  /**
   * Ends the delay of {@link yieldToOthers}. Called when a job ends or the Worker stops, because during that delay the
   * Worker can neither start a slot's next job nor close.
   */
  hurry(): void {
    this.mayYield = false;
    this.stopYielding();
  }

  /**
   * Marks a claim as in progress. @returns a function that ends it, so other claims can go and the session can close
   */
  private begin(): () => void {
    let release = (): void => {};
    const current = new Promise<void>((resolve) => (release = resolve));
    // The extra `await` keeps the session open until the commands that wait in `inOrder` have been sent.
    this.queue.session.keepOpen(async () => await current).catch(() => {});
    this.current = current;
    this.seen = 0;
    this.mayYield = true;
    return () => {
      this.current = undefined;
      release();
    };
  }

  /** @throws {SyntaxError} if the job is unreadable, which fails only this fetch */
  private next(handover: Handover): NextJob {
    const answer = handover.answers.shift();
    if (handover.answers.length === 0) this.close(handover);
    return toNextJob(this.queue.prefix, answer?.job, handover.limitedMs);
  }

  private close(handover: Handover): void {
    if (this.handover !== handover) return;
    this.handover = undefined;
    const locks = handover.answers.flatMap(({ token, job }) => (job === undefined ? [] : [{ id: job.id, token }]));
    if (locks.length > 0) {
      this.slots.shrink();
      this.queue.unclaim(locks);
    }
    handover.end();
  }
}
