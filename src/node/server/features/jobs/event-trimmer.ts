import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import { runJobs } from "../../../../core/jobs/log-commands.ts";
import { nodeLimits } from "../../../limits.ts";
import { submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";

/** The interval between trims. An event survives at least one interval, so that a running listener can read it. */
export const TRIM_EVERY_MS = 1_000;
const WARN_EVERY_MS = 60_000;

/**
 * Drops the oldest job events of the shards that this node leads, while a disk is short of space (rule D12). An event
 * holds a copy of its job's result, so events alone could keep the disk full after all jobs are removed.
 */
export class EventTrimmer {
  /** The number of each job queue's newest event at the last tick. */
  private marks = new Map<string, number>();
  private readonly busy = new Set<string>();
  private readonly warnedAtMs = new Map<string, number>();

  constructor(
    private readonly shards: readonly HostedShard[],
    private readonly log: Logger,
  ) {}

  tick(isShort: boolean, nowMs: number): void {
    const { marks } = this;
    if (!isShort && marks.size === 0) return;
    this.marks = new Map();
    for (const [queue, atMs] of this.warnedAtMs) if (nowMs - atMs >= WARN_EVERY_MS) this.warnedAtMs.delete(queue);
    for (const shard of isShort ? this.shards.filter((each) => each.leads()) : []) {
      for (const ring of shard.machine.jobs.eventRings(nodeLimits.keptEventBytes)) {
        const { queue, last } = ring;
        this.marks.set(queue, last);
        const keep = ring.countAfter(Math.min(marks.get(queue) ?? 0, last - nodeLimits.keptEventBytes));
        const surplus = ring.countAfter(0) - keep;
        if (surplus === 0 || this.busy.has(queue)) continue;
        this.warn(queue, nowMs);
        void this.trim(shard, queue, keep, surplus);
      }
    }
  }

  private async trim(shard: HostedShard, key: string, keep: number, surplus: number): Promise<void> {
    const { prefix, queue } = splitQueueKey(key);
    this.busy.add(key);
    try {
      for (let left = surplus; left > 0; left -= limits.maxJobsPerStep) {
        await submit(shard, runJobs, { prefix, commands: [{ type: "trimEvents", queue, keep }] });
      }
    } catch (error) {
      this.log.debug({ queue: key, error: messageOf(error) }, "job events were not dropped; the next tick tries again");
    } finally {
      this.busy.delete(key);
    }
  }

  private warn(queue: string, nowMs: number): void {
    if (this.warnedAtMs.has(queue)) return;
    this.warnedAtMs.set(queue, nowMs);
    this.log.warn(
      { queue },
      "disk space is short, so this job queue's oldest events are dropped: a listener that lags misses them",
    );
  }
}
