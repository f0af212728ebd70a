import { assert } from "../kernel/assert.ts";
import { list, varint } from "../machine/fields.ts";
import { decode, encode } from "../machine/variants.ts";
import type { CommandOf } from "./commands.ts";
import type { FinishedState } from "./fields.ts";
import type { AnswerOf } from "./queries.ts";
import type { Queue } from "./queue.ts";

const MINUTE_MS = 60_000;
const pointList = list(varint);

/** Counts a finished job in the queue's totals, and in BullMQ's metrics if the worker collects them. */
export function countFinished(queue: Queue, { state, wallMs, metricsPoints }: CommandOf<"finish">): void {
  queue.change({ [state]: queue.head[state] + 1 });
  const maxPoints = Math.min(metricsPoints, queue.limits.maxJobMetricsPoints);
  if (maxPoints === 0) return;
  const { scope, tables } = queue;
  const row = tables.metrics.get(scope, state);
  if (row === undefined) {
    const head = { count: 1, previousMs: wallMs, previousCount: 0 };
    return tables.metrics.put({ scope, id: state, list: "all", head, body: encode(pointList, []) });
  }
  const { count, previousMs, previousCount } = row.head;
  assert(count >= previousCount, "the count of finished jobs must not fall");
  const minutes = Math.min(Math.floor(wallMs / MINUTE_MS) - Math.floor(previousMs / MINUTE_MS), maxPoints);
  if (minutes <= 0) return tables.metrics.update(row, { ...row.head, count: count + 1 });
  const idle = Array.from({ length: minutes - 1 }, () => 0);
  const points = [...idle, count - previousCount, ...decode(pointList, tables.metrics.body(row))].slice(0, maxPoints);
  queue.countWork(points.length);
  tables.metrics.update(row, { count: count + 1, previousMs: wallMs, previousCount: count }, encode(pointList, points));
}

export function readMetrics({ scope, tables }: Queue, state: FinishedState): AnswerOf<"metrics"> {
  const row = tables.metrics.get(scope, state);
  if (row === undefined) return { type: "metrics", count: 0, previousMs: 0, previousCount: 0, points: [] };
  return { type: "metrics", ...row.head, points: decode(pointList, tables.metrics.body(row)) };
}
