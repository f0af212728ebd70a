import { utf8Length } from "../kernel/utf8.ts";
import type { CommandOf } from "./commands.ts";
import { findDeduplication } from "./deduplicate.ts";
import { MAX_MS } from "./fields.ts";
import { NO_WINDOW, type Queue } from "./queue.ts";
import { beyond, counted, type JobResult } from "./results.ts";

// The commands on a queue itself, as opposed to its jobs. For those that create a missing queue, `execute` has already
// checked `maxJobQueues`.

export function setMeta(queue: Queue, { fields }: Pick<CommandOf<"setMeta">, "fields">): JobResult {
  const { meta } = queue.tables;
  // `paused` is exempt from the limit on fields, because a queue must be paused before it can be obliterated.
  const added = fields.filter(
    ({ name, value }) => value !== undefined && name !== "paused" && !meta.get(queue.scope, name),
  );
  if (added.length > 0 && meta.count({ scope: queue.scope }) + added.length > queue.limits.maxJobMetaFields) {
    return beyond("maxJobMetaFields");
  }
  queue.create();
  const { scope } = queue;
  const before = meta.size;
  for (const { name: id, value: head } of fields) {
    if (head === undefined) meta.delete(scope, id);
    else meta.put({ scope, id, list: "all", head });
  }
  const readNumberField = (name: string): number | undefined => {
    const value = Math.floor(Number(meta.get(scope, name)?.head));
    return Number.isNaN(value) ? undefined : Math.min(Math.max(0, value), MAX_MS);
  };
  queue.change({
    isPaused: meta.get(scope, "paused") !== undefined,
    concurrency: readNumberField("concurrency"),
    rateMax: readNumberField("max"),
    rateMs: readNumberField("duration"),
    maxEvents: readNumberField("opts.maxLenEvents"),
  });
  return counted(Math.abs(meta.size - before));
}

export function pause(queue: Queue, { paused }: CommandOf<"pause">): JobResult {
  setMeta(queue, { fields: [{ name: "paused", value: paused ? "1" : undefined }] });
  queue.emit(paused ? { event: "paused" } : { event: "resumed" });
  return counted(0);
}

export function throttle(queue: Queue, { forMs }: CommandOf<"throttle">): JobResult {
  const { nowMs, head } = queue;
  queue.create();
  const usedUp = { openedMs: nowMs, endsMs: nowMs + forMs, count: Number.MAX_SAFE_INTEGER };
  queue.change({ window: forMs === 0 ? NO_WINDOW : usedUp });
  return counted(head.window.endsMs > nowMs ? 1 : 0);
}

export function forgetDeduplication(queue: Queue, { id, jobId }: CommandOf<"forgetDeduplication">): JobResult {
  const held = findDeduplication(queue, id);
  if (held === undefined || (jobId !== undefined && held.jobId !== jobId)) return counted(0);
  queue.tables.deduplications.delete(queue.scope, id);
  return counted(1);
}

export function publishEvent(queue: Queue, { fields, keep }: CommandOf<"publishEvent">): JobResult {
  const bytes = fields.reduce((sum, field) => sum + utf8Length(field), 0);
  const refusal = bytes > queue.limits.maxJobBytes ? beyond("maxJobBytes") : queue.table.lacksRoom({ bytes });
  if (refusal !== undefined) return refusal;
  queue.create();
  return counted(queue.emit({ event: "custom", fields }, keep));
}

export function trimEvents({ scope, table, tables, limits }: Queue, { keep }: CommandOf<"trimEvents">): JobResult {
  const count = tables.events.trim(scope, keep, limits.maxJobsPerStep);
  table.work += count;
  return counted(count);
}

export function announce(queue: Queue, { id, name, forMs }: CommandOf<"announce">): JobResult {
  const { clients } = queue.tables;
  queue.deleteExpired();
  const isKnown = clients.delete(queue.clientScope, id);
  if (forMs === 0) return counted(0);
  if (!isKnown) {
    if (clients.count({ scope: queue.clientScope }) >= queue.limits.maxJobClients) return beyond("maxJobClients");
    const refusal = queue.table.lacksRoom({ records: 1, bytes: 0 }, true);
    if (refusal !== undefined) return refusal;
  }
  queue.create();
  clients.put({ scope: queue.scope, id, list: "all", score: queue.nowMs + forMs, head: name });
  return counted(0);
}
