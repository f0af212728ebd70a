/** What this node's replicas show about stuck queues, beyond the counts of a listing. */
import type { nodeObstacles } from "../../../../api/monitor.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import type { JobReader } from "../../../../core/jobs/reader.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { decodeObject } from "../jobs/json/options.ts";
import { idOf } from "../queues/embedded/shard-messages.ts";

type QueueObstacles = Omit<OperationOutput<typeof nodeObstacles>, "refusals">;

/** Reads the replicas as they are, without a read barrier: all findings concern states that have lasted. */
export async function queueObstacles(shards: readonly HostedShard[], clock: NodeClock): Promise<QueueObstacles> {
  const wallMs = clock.wallMs();
  const replicas = shards.filter((shard) => !shard.isElsewhere());
  const blocked: QueueObstacles["blocked_groups"] = [];
  for (const shard of replicas) {
    const steps = shard.machine.queues.blockedGroups(wallMs - limits.stuckMs);
    let step;
    while ((step = steps.next()).done !== true) await new Promise<void>((resolve) => clock.defer(resolve));
    for (const { sinceMs, head, ...rest } of step.value) {
      const { number, ...delivery } = head;
      blocked.push({ ...rest, ...delivery, waiting_ms: wallMs - sinceMs, id: idOf(shard, number) });
    }
  }
  const skipping = replicas
    .flatMap((shard) => [...shard.machine.queues.allSchedules()])
    .filter(({ schedules }) => schedules.some(({ skipped }) => skipped > 1));
  return {
    blocked_groups: blocked.sort((a, b) => b.waiting_ms - a.waiting_ms).slice(0, limits.maxObstacles),
    attended_queues: replicas
      .flatMap((shard) => shard.machine.queues.attendedSince(wallMs - limits.stuckMs))
      .slice(0, limits.maxAttendedQueues),
    skipping_queues: skipping.slice(0, limits.maxObstacles).map(({ queue }) => queue),
    stopped_schedulers: replicas.flatMap((shard) => stoppedSchedulers(shard.machine.jobs, wallMs)),
    full_job_shards: replicas.flatMap((shard) => shard.machine.jobs.largestOfFullShard() ?? []),
  };
}

/** Leaves out the schedulers that were meant to end. */
export function stoppedSchedulers(jobs: JobReader, wallMs: number): QueueObstacles["stopped_schedulers"] {
  return jobs.idleSchedulers(wallMs - limits.stuckMs, limits.maxObstacles).flatMap(({ queue, id, ...scheduler }) => {
    const { limit, endDate } = decodeObject(scheduler.details);
    const hasEnded = Boolean(endDate) || (typeof limit === "number" && scheduler.iterations >= limit);
    return hasEnded ? [] : { queue, scheduler: id, stopped_ms: wallMs - scheduler.dueMs };
  });
}
