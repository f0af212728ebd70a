import type { JsonBytes } from "../../../../../api/json-text.ts";
import {
  browseMessages,
  deadMessages,
  listQueues,
  listWorkers,
  queueStatistics,
} from "../../../../../api/queues/views.ts";
import type { BrowseRequest } from "../backend.ts";
import { deadLetterCursor } from "../paging.ts";
import { nativeData } from "../traced-message.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { MessageView, QueueStatistics, WorkerView } from "../../../../../core/queue/types.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import { sqsFields } from "./sqs-fields.ts";
import type { QueueStore } from "./store.ts";
import { attributeFields } from "../../../../../api/queues/declared.ts";

/** Read-only queue handlers. */
export function queueViewOperations(register: Register, store: QueueStore): void {
  register(queueStatistics, async ({ queue }, { signal }) => ({
    ...figures(await store.backend.statistics(queue, { signal })),
    ...store.confirmed(),
  }));

  register(listWorkers, async ({ queue }, { signal }) => {
    const found = await store.backend.workers(queue, { signal });
    const workers = found.toSorted(byName).slice(0, limits.maxListedWorkers).map(workerOutput);
    return { queue, ...store.confirmed(), workers, truncated: found.length > workers.length };
  });

  register(listQueues, async ({ prefix, after, limit }, { signal }) => {
    // Fetch one extra to detect a next page.
    const found = await store.backend.list({ prefix, after, limit: limit + 1 }, { signal });
    const shown = found.slice(0, limit);
    const last = found.length > limit ? shown.at(-1) : undefined;
    return {
      queues: shown.map(figures),
      ...(last === undefined ? {} : { next: last.queue }),
      ...store.confirmed(),
    };
  });

  register(browseMessages, ({ queue, ...page }, context) => browse(store, queue, request(page.state, page), context));
  register(deadMessages, ({ queue, ...page }, context) => browse(store, queue, request("dead", page), context));
}

function request(state: BrowseRequest["state"], page: { after?: string | undefined; limit: number }): BrowseRequest {
  return { state, after: page.after, limit: page.limit };
}

async function browse(store: QueueStore, queue: string, page: BrowseRequest, { signal }: RunContext) {
  const { state, limit } = page;
  const found = await store.backend.browse(queue, { ...page, limit: limit + 1 }, { signal });
  const shown = withinBytes(found.slice(0, limit));
  const output = { queue, ...store.confirmed(), state, messages: shown.map(messageOutput) };
  const last = shown.at(-1);
  const following = found[shown.length];
  if (last === undefined || following === undefined) return output;
  return { ...output, next: state === "dead" ? deadLetterCursor(last, following) : last.id };
}

/**
 * Ends a page at `maxReceiveBytes`, keeping at least one message. A page of the largest messages would be a gigabyte.
 */
function withinBytes(views: readonly MessageView<JsonBytes>[]): readonly MessageView<JsonBytes>[] {
  let bytes = 0;
  const end = views.findIndex(({ body }) => {
    const isFull = bytes >= limits.maxReceiveBytes;
    bytes += body.length;
    return isFull;
  });
  return end === -1 ? views : views.slice(0, end);
}

export function messageOutput(view: MessageView<JsonBytes>) {
  const { id, body, attempt, failures, priority, publishedAtMs, dueInMs, deadReason, reason } = view;
  return {
    id,
    data: nativeData(body),
    attempt,
    failures,
    priority,
    ...attributeFields(view),
    published_at_ms: publishedAtMs,
    due_in_ms: dueInMs,
    ...(deadReason === undefined ? {} : { dead_reason: deadReason }),
    ...(reason === undefined ? {} : { reason }),
  };
}

function byName(a: WorkerView, b: WorkerView): number {
  if (a.name === b.name) return a.subscription - b.subscription;
  return a.name < b.name ? -1 : 1;
}

function workerOutput({ name, subscription, inFlight, capacity, isStopping, lastSeenMs }: WorkerView) {
  return { name, subscription, in_flight: inFlight, capacity, stopping: isStopping, last_seen_ms: lastSeenMs };
}

function figures(of: QueueStatistics) {
  const sqs = sqsFields(of);
  const { queue, paused, ready, delayed, dead, bytes, receivers, bounds, push } = of;
  const { published, duplicates, delivered, acked, nacked, returned, redriven, purged } = of;
  return {
    queue,
    paused,
    ready,
    delayed,
    in_flight: of.inFlight,
    dead,
    bytes,
    receivers,
    oldest_ready_ms: of.oldestReadyMs ?? null,
    published,
    duplicates,
    delivered,
    acked,
    nacked,
    timed_out: of.timedOut,
    returned,
    dead_lettered: of.deadLettered,
    redriven,
    purged,
    ...(bounds !== undefined && { max_messages: bounds.maxMessages, max_bytes: bounds.maxBytes }),
    ...(push !== undefined && { push }),
    ...(sqs && { moved: of.sqs?.moved ?? 0, ...sqs }),
  };
}
