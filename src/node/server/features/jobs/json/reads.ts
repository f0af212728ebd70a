import { getJob, listJobChildren, readJobLogs } from "../../../../../api/job-queue/jobs.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import type { JobQueue, OpenJobQueue } from "./job-queue.ts";
import { decodeText } from "./options.ts";
import type { Outcomes } from "./outcomes.ts";
import { showJob, showJson, showVersion } from "./views.ts";

export function readOperations(register: Register, open: OpenJobQueue, outcomes: Outcomes): void {
  register(getJob, async ({ queue: key, id, wait, after }, context) => {
    const queue = open(key);
    const found = await outcomes.wait(queue, id, after, wait, wait > 0 ? context.signal : undefined);
    if (found === undefined) throw queue.notFound(id);
    if ("view" in found) {
      const job = showJob(queue.prefix, found.view, found.score);
      return {
        queue: key,
        ...job,
        version: showVersion(found.view),
        after: wait > 0 ? String(found.lastEvent) : undefined,
      };
    }
    const outcome =
      found.event === "completed"
        ? { result: showJson(found.returnvalue) }
        : { reason: decodeText(found.failedReason) };
    return { queue: key, id, state: found.event, ...outcome, removed: true as const };
  });

  register(readJobLogs, async ({ queue: key, id, after, limit }) => {
    const queue = open(key);
    const { rows, total } = await queue.query({ type: "logs", id, ...ranksOf(after, limit) });
    if (total === 0) await demandJob(queue, id);
    return { queue: key, id, rows: rows.map(decodeText), ...pageEnd(after, rows.length, total) };
  });

  register(listJobChildren, async ({ queue: key, id, kind, after, limit }) => {
    const queue = open(key);
    const answer = await queue.query({ type: "children", id, kind, ...ranksOf(after, limit) });
    if (answer.total === 0) await demandJob(queue, id);
    const children = answer.children.map(({ key: child, value }) => ({
      queue: `${queue.prefix}:${child.queue}`,
      id: child.id,
      ...(value && (kind === "processed" ? { result: showJson(value) } : { reason: decodeText(value) })),
    }));
    return { queue: key, id, children, ...pageEnd(after, children.length, answer.total) };
  });
}

export function ranksOf(start = 0, limit: number): { start: number; end: number; ascending: boolean } {
  return { start, end: start + limit - 1, ascending: true };
}

export function pageEnd(start = 0, count: number, total: number): { total: number; next: string | undefined } {
  return { total, next: start + count < total ? String(start + count) : undefined };
}

/** Throws `not_found` if the job does not exist. The queries for its logs and children only return empty lists then. */
async function demandJob(queue: JobQueue, id: string): Promise<void> {
  if ((await queue.peek({ type: "state", id })).state === undefined) throw queue.notFound(id);
}
