/** What single nodes have seen, and no listing shows: refused requests, blocked groups and stuck schedules. */
import type { Output } from "../library/client/operations.ts";
import { duration, plural } from "../api/text/figures.ts";
import type { Subsystem, Trouble } from "./trouble.ts";

export type Obstacles = Output<"node.obstacles">;
export type Refusal = Obstacles["refusals"][number];

/** The rules of queues, topics and locks compare these refusals with the present state, which may be repaired. */
const JUDGED_ELSEWHERE = ["queueMaxMessages", "queueMaxBytes", "topicMaxBytes", "lock_held"];

/** Each node has refused different requests, whereas all replicas of a shard report the same queues. */
export function mergeObstacles(reports: readonly Obstacles[]): Obstacles {
  const refusals = Map.groupBy(
    reports.flatMap((report) => report.refusals),
    ({ subsystem, reason, name }) => `${subsystem} ${reason} ${name}`,
  );
  const groups = new Map(reports.flatMap((report) => report.blocked_groups).map((each) => [each.queue, each]));
  const stopped = reports.flatMap((report) => report.stopped_schedulers);
  return {
    refusals: [...refusals.values()].map((series) =>
      series.reduce((a, b) => ({
        ...(a.last_ms <= b.last_ms ? a : b),
        count: a.count + b.count,
        first_ms: Math.max(a.first_ms, b.first_ms),
      })),
    ),
    blocked_groups: [...groups.values()],
    attended_queues: [...new Set(reports.flatMap((report) => report.attended_queues))],
    skipping_queues: [...new Set(reports.flatMap((report) => report.skipping_queues))],
    full_job_shards: [...new Set(reports.flatMap((report) => report.full_job_shards))],
    stopped_schedulers: [
      ...new Map(stopped.map((each) => [JSON.stringify([each.queue, each.scheduler]), each])).values(),
    ],
  };
}

export const NO_OBSTACLES: Obstacles = mergeObstacles([]);

/** The recent refusals by the resource's own limits, or of waits for it. */
export function refusalsOf({ refusals }: Obstacles, subsystem: Subsystem, name: string): Refusal[] {
  return refusals.filter(
    (each) => each.name === name && each.subsystem === subsystem && JUDGED_ELSEWHERE.includes(each.reason),
  );
}

/** The writes that a limit of a whole shard has refused. Their queue, topic or store may not even exist. */
export function refusalTroubles({ refusals }: Obstacles, subsystem: Subsystem): Trouble[] {
  return refusals
    .filter((each) => each.subsystem === subsystem && !JUDGED_ELSEWHERE.includes(each.reason))
    .map(({ name, count, last_ms: lastMs, message }) => ({
      kind: "refused",
      subsystem,
      name,
      weight: count,
      detail: `${plural(count, "request")} refused, the last ${duration(lastMs)} ago. ${message}`,
    }));
}
