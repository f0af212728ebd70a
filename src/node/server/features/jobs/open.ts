import { ApiError } from "../../../../api/errors.ts";
import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import { toQueueError } from "../../plumbing/shards/shard-client.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import type { QueueContext } from "../queues/open.ts";
import { queueApiError } from "../../plumbing/shards/errors.ts";
import type { Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { EventTrimmer, TRIM_EVERY_MS } from "./event-trimmer.ts";
import { JobShards } from "./job-shards.ts";
import { jsonJobOperations } from "./json/operations.ts";
import { jobMetrics } from "./metrics.ts";
import { jobOperations } from "./operations.ts";
import { spaceOperations } from "./space-operations.ts";

/** BullMQ's job queues, which live in the shards. */
export function openJobs(context: QueueContext, { shards: hosted, pacer }: ShardSubsystem): Subsystem {
  const { clock, group, queueStore: redis } = context;
  const jobs = new JobShards(hosted, clock);
  const wallMs = (): number => clock.wallMs();
  const shards = (): JobShards => {
    if (redis === undefined) return jobs;
    throw new ApiError("bad_request", {
      message:
        "Jobs need the embedded queue store, and this cluster keeps its queues in Redis: use BullMQ directly with Redis.",
      details: { feature: "jobs" },
    });
  };
  const admit = (): void => group.admit();
  const trimmer = new EventTrimmer(hosted, context.log);
  return {
    handlers(register) {
      jobOperations(register, { shards, admit, wallMs });
      jsonJobOperations(register, { shards, admit, clock, log: context.log, pacer });
      spaceOperations(register, hosted, shards);
    },
    tick: () => trimmer.tick(context.engine.disk.isAnyRefusing, clock.monotonicMs()),
    tickMs: TRIM_EVERY_MS,
    apiError: (error) => queueApiError(toQueueError(error)),
    metrics: jobMetrics(hosted, context.configuration.metricsQueues ?? DEFAULT_METRICS_QUEUES, wallMs),
    refuse: () => jobs.close(),
  };
}
