import { cacheStatistics } from "../../../api/cache/statistics.ts";
import { clusterStatus } from "../../../api/cluster.ts";
import { ApiError } from "../../../api/errors.ts";
import { listLocks } from "../../../api/locks.ts";
import { cacheLine, lockOverview, nodeFigures, nodeTimeline, ownRights, queueOverview } from "../../../api/monitor.ts";
import type { Operation, OperationInput, OperationOutput } from "../../../api/operation.ts";
import { listQueues } from "../../../api/queues/views.ts";
import { limits } from "../../../kernel/limits.ts";
import type { Monitor } from "./monitor.ts";
import { SharedSample } from "./shared-sample.ts";
import type { HandlerTools, Register } from "../../dispatch/handler.ts";

/** Runs another operation on the node's own behalf, because a shared sample belongs to no client. */
type Read = <O extends Operation>(operation: O, input: OperationInput<O>) => Promise<OperationOutput<O>>;

const FIRST_PAGE = { prefix: "", after: "", limit: limits.overviewRows };

export function monitorOperations(register: Register, tools: HandlerTools, read: Read): void {
  const monitor = (): Monitor => {
    if (tools.monitor === undefined)
      throw new ApiError("not_found", { message: "Only a real node has these figures." });
    return tools.monitor;
  };
  const figures = new SharedSample(async () => {
    const own = monitor().figures();
    const { latency: _, ...cache } = await read(cacheStatistics, {});
    return { ...own, cache, cluster: await read(clusterStatus, { consistency: "local" }) };
  });
  if (tools.monitor !== undefined) tools.monitor.onEvent = () => figures.discard();
  const lockPage = new SharedSample(() => read(listLocks, { ...FIRST_PAGE, consistency: "linearizable" }));
  const queuePage = new SharedSample(async () => ({
    page: await read(listQueues, FIRST_PAGE),
    atMs: performance.now(),
  }));

  register(nodeFigures, () => figures.read());
  register(nodeTimeline, async () => ({ node_id: tools.group.nodeId, events: monitor().timeline.events }));
  register(cacheLine, async ({ key }) => monitor().line(key));

  register(lockOverview, async () => {
    const { locks, wait_for_graph, next } = await lockPage.read();
    return { locks, wait_for_graph, next };
  });

  register(queueOverview, async () => {
    const { page, atMs } = await queuePage.read();
    return { ...page, age_ms: Math.round(performance.now() - atMs) };
  });

  register(ownRights, async (_, { requester }) => {
    if (requester?.rights === undefined) return { token: null };
    const { label, role, allow } = requester.rights.token;
    return { token: { label, role, allow: requester.rights.isRestricted ? allow : null } };
  });
}
