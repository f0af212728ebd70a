import { cacheStatistics } from "../../../../api/cache/statistics.ts";
import { clusterStatus } from "../../../../api/cluster.ts";
import { ApiError } from "../../../../api/errors.ts";
import { listLocks } from "../../../../api/locks.ts";
import {
  cacheLine,
  lockOverview,
  nodeFigures,
  nodeHistory,
  nodeObstacles,
  nodeTimeline,
  ownRights,
  queueHistory,
  queueOverview,
} from "../../../../api/monitor.ts";
import { listQueues } from "../../../../api/queues/views.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { Monitor } from "./monitor.ts";
import { SharedSample } from "./shared-sample.ts";
import type { Register, Run } from "../../plumbing/handlers/handler.ts";

const FIRST_PAGE = { prefix: "", after: "", limit: limits.overviewRows };

/** @param live undefined if the node has no counters, because it does not run as a process of its own */
export function monitorOperations(register: Register, run: Run, nodeId: string, live: Monitor | undefined): void {
  const monitor = (): Monitor => {
    if (live === undefined) throw new ApiError("not_found", { message: "Only a real node has these figures." });
    return live;
  };
  // Sample without any client's token, because all clients share the result.
  const figures = new SharedSample(async () => {
    const own = monitor().figures();
    const { latency: _, ...cache } = await run(cacheStatistics, {}, {});
    return { ...own, cache, cluster: await run(clusterStatus, { consistency: "local", detail: "all" }, {}) };
  });
  if (live !== undefined) live.onEvent = () => figures.discard();
  live?.recorder.start(run);
  const lockPage = new SharedSample(() => run(listLocks, { ...FIRST_PAGE, consistency: "linearizable" }, {}));
  const queuePage = new SharedSample(async () => ({
    page: await run(listQueues, FIRST_PAGE, {}),
    atMs: performance.now(),
  }));
  const obstacles = new SharedSample(async () => monitor().obstacles());

  register(nodeFigures, () => figures.read());
  register(nodeHistory, async () => monitor().recorder.node.read(monitor().counters()));
  register(nodeTimeline, async () => ({ node_id: nodeId, events: monitor().timeline.events }));
  register(cacheLine, async ({ key, value = false }) => monitor().line(key, value));

  register(nodeObstacles, async (_, { requester }) => {
    const rights = requester?.rights;
    const all = await obstacles.read();
    if (rights === undefined) return all;
    return {
      refusals: all.refusals.filter(({ subsystem, name }) => rights.allows(subsystem, name)),
      blocked_groups: all.blocked_groups.filter(({ queue }) => rights.allows("queues", queue)),
      attended_queues: all.attended_queues.filter((queue) => rights.allows("queues", queue)),
      skipping_queues: all.skipping_queues.filter((queue) => rights.allows("queues", queue)),
      stopped_schedulers: all.stopped_schedulers.filter(({ queue }) => rights.allows("jobs", queue)),
      full_job_shards: all.full_job_shards.filter((queue) => rights.allows("jobs", queue)),
    };
  });

  register(lockOverview, async () => {
    const { locks, wait_for_graph, next } = await lockPage.read();
    return { locks, wait_for_graph, next };
  });

  register(queueOverview, async () => {
    const { page, atMs } = await queuePage.read();
    return { ...page, age_ms: Math.round(performance.now() - atMs) };
  });

  register(queueHistory, async (range, { requester }) => {
    const isGranted = (queue: string): boolean => requester?.rights?.allows("queues", queue) ?? true;
    return monitor().recorder.queues.read(range, isGranted, performance.now());
  });

  register(ownRights, async (_, { requester }) => {
    if (requester?.rights === undefined) return { token: null };
    const { label, role, allow } = requester.rights.token;
    assert(role !== "backup", "the gate refuses a backup token here");
    return { token: { label, role, allow: requester.rights.isRestricted ? allow : null } };
  });
}
