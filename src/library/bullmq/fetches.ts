import type { IQueueBackend } from "bullmq";
import { onAbort } from "../client/abort.ts";
import type { AnswerOf } from "../../core/jobs/queries.ts";
import { limits } from "../../core/kernel/limits.ts";
import { type NextJob, NO_JOB, toNextJob } from "./convert.ts";
import { closed } from "./errors.ts";
import type { BackendOptions } from "./options.ts";
import type { RemoteQueue } from "./remote-queue.ts";
import { after, pause, RETRY_MS } from "./session.ts";
import type { BatchClaims } from "./batch-claims.ts";
import type { LoopToken, Slots } from "./slots.ts";
import { toClaim, toClaimTerms } from "./worker-options.ts";

/** How long a Worker that pauses or closes waits for a claim that is under way. */
const LAST_CLAIM_MS = 250;
/** How long a forced close waits for a claim in flight and for the return of its jobs. It outlasts an election. */
const RETURN_MS = 3_000;

/** The methods by which a Worker waits for jobs and fetches them (rule J7). */
export class Fetches {
  /** The last long poll has just ended without finding a job, so the next fetch can skip its claim. */
  private isIdle = false;
  /** Aborts when the Worker pauses or closes. */
  private fetching = new AbortController();

  constructor(
    private readonly queue: RemoteQueue,
    private readonly options: BackendOptions,
    private readonly backend: Pick<IQueueBackend, "closing" | "waitUntilReady">,
    private readonly slots: Slots,
    private readonly batchClaims: BatchClaims,
  ) {}

  async moveToActive(token: string): Promise<NextJob> {
    const ofLoop = this.slots.fetch(token);
    if (this.isIdle) {
      this.isIdle = false;
      return NO_JOB;
    }
    const { signal } = this.fetching;
    try {
      const [job, id, limitedMs] =
        this.batchClaims.take(token) ?? (await this.claimUnlessStopped(token, ofLoop, signal));
      if (job === null) this.slots.empty(token);
      else this.slots.fill(token);
      if (job !== null && this.slots.areSeveral) this.queue.session.turns.start();
      // A Worker fills all its slots before it starts any job, unless it is told that another job is due. So report a
      // job as due. Otherwise, with many slots and a slow disk, the first job's lock could expire before it starts.
      return [job, id, limitedMs, job === null ? 0 : Date.now()];
    } catch (error) {
      this.slots.empty(token);
      await pause(RETRY_MS, signal);
      throw error;
    }
  }

  /**
   * Long-polls for work. It never tells the Worker when a delayed job is due, because all idle Workers would then claim
   * at that same moment.
   */
  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    // With an aborted signal, the Worker would loop without ever giving the event loop a turn.
    if (this.backend.closing !== undefined) throw closed();
    void this.reconnectBlocking();
    const { signal } = this.fetching;
    try {
      const { isReady } = await this.wait(Math.ceil(1000 * blockTimeout) || Infinity, signal);
      this.isIdle = !isReady;
      if (isReady) return { member: "0", score: 0 };
    } catch (error) {
      await pause(RETRY_MS, signal);
      if (!signal.aborted) throw error;
    }
    return null;
  }

  /**
   * Resolves when the jobs of the commands under way have reached the processor. While the Worker's loop awaits a claim,
   * it starts none of them, so this also waits for a claim that has begun meanwhile.
   */
  async whenFetched(): Promise<void> {
    const whenAnswered = (): Promise<void> => this.queue.session.whenAnswered(this.queue.prefix);
    await whenAnswered();
    if (this.batchClaims.isUnderWay) await this.batchClaims.inOrder(whenAnswered);
  }

  async disconnectBlocking(): Promise<void> {
    this.fetching.abort();
    this.batchClaims.hurry();
  }

  async reconnectBlocking(): Promise<void> {
    if (this.fetching.signal.aborted && this.backend.closing === undefined) this.fetching = new AbortController();
  }

  /**
   * Waits briefly for claimed but unstarted jobs to be returned to the queue. Even a forced close does this, because
   * the process may exit right after it.
   */
  async awaitReturns(closing: Promise<void>): Promise<void> {
    if (!this.batchClaims.isUnderWay) return;
    const hasClosed = new AbortController();
    void closing.then(() => hasClosed.abort());
    await pause(RETURN_MS, hasClosed.signal);
  }

  private async wait(mostMs: number, signal: AbortSignal): Promise<AnswerOf<"work" | "backlog">> {
    const { session, prefix, name: queue } = this.queue;
    const { batchClaims } = this;
    const wallMs = session.wallMs();
    const timeoutMs = Math.min(mostMs, limits.maxWaitMs);
    if (!batchClaims.isInUse)
      return session.wait(prefix, { type: "work", queue, wallMs, knownDueMs: 0 }, timeoutMs, signal);
    const answer = await session.wait(prefix, { type: "backlog", queue, wallMs }, timeoutMs, signal);
    batchClaims.seen = answer.jobs;
    return answer;
  }

  /**
   * Claims a job. If the Worker pauses or closes during the claim, it still gets the job, as it would from Redis. The
   * Worker then waits only {@link LAST_CLAIM_MS} for the reply, so that it can close while the cluster is unreachable.
   */
  private claimUnlessStopped(token: string, ofLoop: LoopToken | undefined, signal: AbortSignal): Promise<NextJob> {
    let isAbandoned = false;
    return new Promise((resolve, reject) => {
      let stopWaiting = onAbort(signal, () => {
        stopWaiting = after(LAST_CLAIM_MS, () => {
          isAbandoned = true;
          resolve(NO_JOB);
        });
      });
      // A closing backend also abandons the claim. After a forced close, the Worker would still start the job, and then
      // discard its result.
      void this.queue.session
        .keepOpen(() => this.claim(token, ofLoop, signal, () => isAbandoned || this.backend.closing !== undefined))
        .then(resolve, reject)
        .finally(() => stopWaiting());
    });
  }

  private async claim(
    token: string,
    ofLoop: LoopToken | undefined,
    signal: AbortSignal,
    isAbandoned: () => boolean,
  ): Promise<NextJob> {
    const { queue, options, slots, batchClaims } = this;
    await this.backend.waitUntilReady();
    if (ofLoop !== undefined && slots.areSeveral) await batchClaims.start(signal);
    await batchClaims.yieldToOthers();
    return batchClaims.inOrder(async () => {
      if (signal.aborted) return NO_JOB;
      // Use a batch claim even for a single free slot, so that its job stays in order with those of the other slots.
      if (ofLoop !== undefined && batchClaims.isInUse) {
        return batchClaims.claim(ofLoop, toClaimTerms(options), isAbandoned);
      }
      batchClaims.seen = 0;
      const wallMs = queue.session.wallMs();
      const command = { type: "claim", queue: queue.name, wallMs, claim: toClaim(options, token) } as const;
      const { jobs, limitedMs } = await queue.run("claimed", command);
      const [job] = jobs;
      if (!isAbandoned() || job === undefined) return toNextJob(queue.prefix, job, limitedMs);
      queue.unclaim([{ id: job.id, token }]);
      return NO_JOB;
    });
  }
}
