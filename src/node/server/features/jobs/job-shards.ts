import { ApiError } from "../../../../api/errors.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { type AnswerOf, isEmpty, type JobQuery } from "../../../../core/jobs/queries.ts";
import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import { decode } from "../../../../core/machine/variants.ts";
import {
  type JobBatch,
  type JobReceipt,
  jobReceipt,
  runJobRequest,
  runJobs,
} from "../../../../core/jobs/log-commands.ts";
import { shardOf } from "../../../../core/ring/shard-of.ts";
import { Observers } from "../../plumbing/groups/observers.ts";
import type { ChangeOptions } from "../queues/backend.ts";
import { awaitLevel, hasLevel, queryShard, submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { IdleWorkers, type WorkSource } from "./idle-workers.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";

/**
 * A node without a replica of the shard applies no entries that could wake a wait, so it polls the leader this often.
 */
const POLL_MS = 100;
/**
 * Nothing wakes a wait if the local replica installs a snapshot or leaves the shard, so each wait also rechecks this
 * often.
 */
const RECHECK_MS = 1_000;

/** Gives this node access to the job queues in the shards. A queue's BullMQ prefix decides its shard. */
export class JobShards {
  /** Set when the node is stopping. No request may wait after that. */
  isClosed = false;
  /** The queues on which requests are waiting for a change, by `PREFIX:QUEUE`. */
  private readonly watched = new Map<string, { revision: number; readonly listener: () => void }>();
  private readonly observers: Observers;
  private readonly idle: IdleWorkers;

  constructor(
    private readonly shards: readonly HostedShard[],
    private readonly clock: NodeClock,
  ) {
    const { watched } = this;
    const observe = (queue: string, listener: () => void): (() => void) => {
      watched.set(queue, { revision: 0, listener });
      return () => void watched.delete(queue);
    };
    this.observers = new Observers({ revision: (queue) => this.revisionOf(queue), observe }, clock);
    this.idle = new IdleWorkers(clock);
    for (const { machine } of shards) {
      machine.onChanged("jobs", (queue) => {
        const watch = watched.get(queue);
        if (watch === undefined) return;
        watch.revision++;
        watch.listener();
      });
    }
  }

  /** @returns the encoded results @throws {QueueError} */
  async execute(
    batch: Omit<JobBatch, "type">,
    { idempotencyKey, requestId, sender }: ChangeOptions,
  ): Promise<Uint8Array> {
    return (await submit(this.shard(batch.prefix), runJobs, batch, { idempotencyKey, sender }, requestId)).bytes;
  }

  /** Runs the command of a request of the JSON API. @throws {QueueError} */
  async request(
    prefix: string,
    commands: JobBatch["commands"],
    { fingerprint, idempotencyKey, requestId, sender }: ChangeOptions & { readonly fingerprint: number },
    memo: string,
  ): Promise<JobReceipt> {
    const batch = { prefix, commands, request: { fingerprint, memo } };
    const { bytes } = await submit(this.shard(prefix), runJobRequest, batch, { idempotencyKey, sender }, requestId);
    return decode(jobReceipt, bytes);
  }

  /** @throws {QueueError} */
  hasLevel(prefix: string, level: number): Promise<boolean> {
    return hasLevel(this.shard(prefix), level);
  }

  /** @throws {QueueError} @throws {ApiError} `feature_level` */
  awaitLevel(prefix: string, level: number): Promise<void> {
    return awaitLevel(this.shard(prefix), level);
  }

  /** Whether another node answers the queries about this prefix. */
  isElsewhere(prefix: string): boolean {
    return this.shard(prefix).isElsewhere();
  }

  /** @throws {QueueError} */
  async query<Query extends JobQuery>(
    prefix: string,
    query: Query,
    shard: HostedShard = this.shard(prefix),
  ): Promise<AnswerOf<Query["type"]>> {
    return (await queryShard(shard, { type: "jobs", prefix, query }, "jobs")).answer as AnswerOf<Query["type"]>;
  }

  /** Sends the query to every shard. */
  queryAll<Query extends JobQuery>(query: Query): Promise<AnswerOf<Query["type"]>[]> {
    return Promise.all(this.shards.map((shard) => this.query("", query, shard)));
  }

  /**
   * Repeats the query until the answer is not empty or the wait ends. Only the first query needs a read barrier. The
   * later ones are triggered by the entries that this node applies.
   */
  async wait(
    prefix: string,
    query: JobQuery & { readonly queue: string },
    waitMs: number,
    signal: CancelSignal | undefined,
  ): Promise<AnswerOf<JobQuery["type"]>> {
    const { clock } = this;
    const shard = this.shard(prefix);
    const queue = `${prefix}:${query.queue}`;
    const untilMs = clock.monotonicMs() + waitMs;
    let answer = await this.query(prefix, query);
    const isOfWorker = query.type === "work" || query.type === "backlog";
    if (isOfWorker && "isReady" in answer && !this.isClosed) {
      const watched = this.workSource(prefix, query.queue);
      const worker = { wallMs: query.wallMs, sinceMs: untilMs - waitMs, untilMs, signal };
      const jobs = await this.idle.wait(queue, watched, worker, answer);
      const woken = { isReady: jobs > 0, nextDueMs: 0 };
      return answer.type === "work" ? { type: "work", ...woken, isSooner: false } : { type: "backlog", ...woken, jobs };
    }
    while (isEmpty(answer) && !this.isClosed && clock.monotonicMs() < untilMs) {
      const restMs = Math.min(untilMs - clock.monotonicMs(), shard.isElsewhere() ? POLL_MS : RECHECK_MS);
      await this.observers.wait(queue, { after: this.revisionOf(queue), waitMs: Math.ceil(restMs), signal });
      if (this.isClosed) break;
      answer = await this.queryLocally(prefix, query);
    }
    return answer;
  }

  /** Ends all waits. */
  close(): void {
    this.isClosed = true;
    this.observers.close();
    this.idle.close();
  }

  /** Reads the local replica without a barrier, if this node has one that serves. */
  async queryLocally<Query extends JobQuery>(prefix: string, query: Query): Promise<AnswerOf<Query["type"]>> {
    const shard = this.shard(prefix);
    return shard.isElsewhere() || !isServed(shard.machine.featureLevel)
      ? this.query(prefix, query)
      : shard.machine.jobs.query(prefix, query, shard.leaseTimeMs());
  }

  private workSource(prefix: string, queue: string): WorkSource {
    const shard = this.shard(prefix);
    const key = `${prefix}:${queue}`;
    return {
      look: (wallMs) => this.queryLocally(prefix, { type: "work", queue, wallMs, knownDueMs: 0 }),
      count: async (wallMs) => {
        const { counts } = await this.queryLocally(prefix, {
          type: "counts",
          queue,
          dueBeforeMs: wallMs + 1,
          priorities: [],
        });
        return counts.waiting + counts.prioritized + counts.delayed;
      },
      changed: (withinMs, signal) => {
        const waitMs = Math.ceil(Math.min(withinMs, shard.isElsewhere() ? POLL_MS : RECHECK_MS));
        return this.observers.wait(key, { after: this.revisionOf(key), waitMs, signal });
      },
    };
  }

  private revisionOf(queue: string): number {
    return this.watched.get(queue)?.revision ?? 0;
  }

  private shard(prefix: string): HostedShard {
    const shard = this.shards[shardOf(prefix, this.shards.length)];
    if (shard !== undefined) return shard;
    throw new ApiError("store_unavailable", { message: "This cluster has no shards: create a new one to use jobs." });
  }
}
