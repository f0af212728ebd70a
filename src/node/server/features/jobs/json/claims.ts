/**
 * Claims jobs for workers that use the JSON API. The node does the housekeeping that a BullMQ Worker would do itself
 * (rule J13): it lists the worker, recovers stalled jobs, advances schedulers, and fails the jobs that must not run.
 */
import { ApiError } from "../../../../../api/errors.ts";
import { toGroupLimits, toRateLimit } from "../../../../../api/job-options/stored.ts";
import { claimJobs } from "../../../../../api/job-queue/work.ts";
import { shownName } from "../../../../../api/names.ts";
import type { OperationInput } from "../../../../../api/operation.ts";
import type { JobView } from "../../../../../core/jobs/fields.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { randomId } from "../../../plumbing/base/random-id.ts";
import { isKeyed, type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { pause } from "./pause.ts";
import { advanceScheduler, dueTimeOf } from "./schedulers.ts";
import { finalFailure } from "./settlements.ts";
import { showJob } from "./views.ts";
import { recoverStalled, stayListed } from "./upkeep.ts";

/**
 * A waiting claim checks for stalled jobs and renews its worker's listing at least this often, because another worker
 * may claim a job and stall during the wait.
 */
const UPKEEP_MS = 5_000;
const MIN_UPKEEP_MS = 50;
/** How long a job that needs a BullMQ Worker is delayed: a tenth of the time that it is overdue, within this range. */
const LEFT_MS = { min: 250, max: 30_000 } as const;
/** How many warnings a node remembers, so that it logs each only once. */
const MAX_LOGGED_WARNINGS = 1_000;

type ClaimInput = OperationInput<typeof claimJobs>;

interface Held {
  readonly view: JobView;
  readonly token: string;
}

export function claimOperation(register: Register, open: OpenJobQueue, log: Logger): void {
  const logged = new Set<string>();
  register(claimJobs, async (input, context) => {
    const request = requestOf(claimJobs, input, context);
    const queue = open(input.queue);
    const poll = new Poll(queue, input, input.wait > 0 ? context.signal : undefined);
    const held = await poll.run(request);
    for (const warning of poll.warnings.difference(logged)) {
      if (logged.size >= MAX_LOGGED_WARNINGS) logged.clear();
      logged.add(warning);
      log.warn({ queue: queue.key }, warning);
    }
    return {
      queue: queue.key,
      jobs: held.map(({ view, token }) => ({ ...showJob(queue.prefix, view), token })),
      visibility_ms: input.visibility,
      warnings: poll.warnings.size === 0 ? undefined : [...poll.warnings],
    };
  });
}

/** One claim request of a worker, which may wait for jobs. */
class Poll {
  readonly warnings = new Set<string>();
  private readonly untilMs: number;

  constructor(
    private readonly queue: JobQueue,
    private readonly input: ClaimInput,
    private readonly signal: CancelSignal | undefined,
  ) {
    this.untilMs = queue.clock.monotonicMs() + input.wait;
  }

  async run(request: JobRequest): Promise<Held[]> {
    await this.lookAfterQueue();
    for (;;) {
      const { held, limitedMs, isRepeat } = await this.claim(request);
      const runnable = held.length === 0 ? [] : await this.prepare(held, request);
      // Once the shard remembers a result for this request, another claim would only return that result again.
      if (runnable.length > 0 || isRepeat) return runnable;
      // The jobs that were left to BullMQ come back, so they could keep this loop going.
      if (this.warnings.size > 0 && this.queue.clock.monotonicMs() >= this.untilMs) return [];
      if (held.length === 0 && !(await this.waitForWork(limitedMs))) return [];
    }
  }

  private async claim(request: JobRequest): Promise<{ held: Held[]; limitedMs: number; isRepeat: boolean }> {
    const { queue, input } = this;
    const tokens = Array.from({ length: input.max }, randomId);
    const terms = { limiter: toRateLimit(input.limiter), groups: toGroupLimits(input.group) };
    const claim = { tokens, lockMs: input.visibility, worker: input.worker, ...terms };
    const { result, memo } = await queue.run(
      { type: "claim", wallMs: queue.clock.wallMs(), claim },
      request,
      tokens.join(),
    );
    assert(result.type === "claimed", "a claim is never refused");
    const kept = memo.split(",");
    const held = result.jobs.map((view, at) => ({ view, token: kept[at] ?? "" }));
    return { held, limitedMs: result.limitedMs, isRepeat: kept[0] !== tokens[0] };
  }

  /** @returns the jobs that the worker may run */
  private async prepare(held: readonly Held[], request: JobRequest): Promise<Held[]> {
    const { queue } = this;
    try {
      // If the client has gone, return the jobs to the queue, unless the request has an idempotency key or request id.
      // The retry of such a request gets the same jobs, so they must stay claimed.
      if (this.signal?.aborted === true && !isKeyed(request)) throw new ApiError("outcome_unknown");
      const mayRun = await Promise.all(held.map((each) => this.prepareOne(each)));
      return held.filter((_, at) => mayRun[at]);
    } catch (error) {
      // A job must not run unless its scheduler's next job has been added, so return the claimed jobs to the queue. If
      // that fails too, they are later recovered as stalled.
      const locks = held.map(({ view, token }) => ({ id: view.id, token }));
      if (!isKeyed(request)) await queue.run({ type: "unclaim", locks }).catch(() => {});
      const cause = error instanceof Error ? error.message : String(error);
      throw new ApiError("outcome_unknown", { message: `Jobs were claimed, but cannot be handed out: ${cause}` });
    }
  }

  /** @returns whether the worker may run the job */
  private async prepareOne({ view, token }: Held): Promise<boolean> {
    const { queue } = this;
    const { scheduler, deferredFailure: reason } = view;
    if (scheduler !== undefined && !(await advanceScheduler(queue, scheduler, view))) {
      await this.leaveToBullmq(scheduler, { view, token });
      return false;
    }
    if (reason !== undefined) await queue.run(finalFailure(view, token, { reason }, queue.clock.wallMs()));
    return reason === undefined;
  }

  /** Delays the job instead of returning it to the front, where it would keep this worker from all other jobs. */
  private async leaveToBullmq(scheduler: string, { view: { id }, token }: Held): Promise<void> {
    const { queue } = this;
    const wallMs = queue.clock.wallMs();
    const delayMs = Math.min(Math.max(Math.floor((wallMs - dueTimeOf(id)) / 10) || 0, LEFT_MS.min), LEFT_MS.max);
    const unchanged = { failedReason: undefined, stacktrace: undefined, countsAttempt: false, next: undefined };
    await queue.run({ type: "postpone", id, token, wallMs, delayMs, ...unchanged });
    this.warnings.add(
      `The job of the scheduler ${shownName(scheduler)} in ${shownName(queue.key)} waits for a BullMQ Worker, because ` +
        "its times come from a repeatStrategy or an unknown time zone. Run such a Worker, or set the scheduler again " +
        "with the option tz and without a repeatStrategy.",
    );
  }

  /** @returns whether another claim is worthwhile before the wait ends */
  private async waitForWork(limitedMs: number): Promise<boolean> {
    const { queue, signal } = this;
    const { clock } = queue;
    const freeAtMs = clock.monotonicMs() + limitedMs;
    while (clock.monotonicMs() < this.untilMs && !queue.shards.isClosed) {
      const nextUpkeepMs = await this.lookAfterQueue();
      const nowMs = clock.monotonicMs();
      const sliceMs = Math.max(0, Math.min(this.untilMs - nowMs, nextUpkeepMs));
      // While the queue is rate limited, sleep instead of waiting on the query `work`, which ignores the rate limit.
      if (nowMs < freeAtMs) await pause(clock, Math.min(sliceMs, freeAtMs - nowMs), signal);
      else if ((await queue.wait({ type: "work", wallMs: clock.wallMs(), knownDueMs: 0 }, sliceMs, signal)).isReady) {
        return true;
      }
    }
    return false;
  }

  /** Keeps the worker listed, and recovers stalled jobs. @returns the time until this should run again */
  private async lookAfterQueue(): Promise<number> {
    const { queue, input } = this;
    const { stallsInMs = Infinity } = await stayListed(queue, input.worker);
    if (stallsInMs === 0) await recoverStalled(queue, input.max_stalls);
    return Math.min(Math.max(stallsInMs, MIN_UPKEEP_MS), UPKEEP_MS);
  }
}
