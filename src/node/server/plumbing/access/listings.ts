import { ApiError } from "../../../../api/errors.ts";
import { listLocks } from "../../../../api/locks.ts";
import type { OperationInput, OperationOutput } from "../../../../api/operation.ts";
import { listQueues } from "../../../../api/queues/views.ts";
import { listSemaphores } from "../../../../api/semaphores.ts";
import { listStores } from "../../../../api/stores/views.ts";
import { listTopics } from "../../../../api/topics.ts";
import type { Run, RunContext } from "../handlers/handler.ts";
import { covers, type NameRange, type Rights } from "../handlers/rights.ts";
import type { listJobQueues } from "../../../../api/jobs.ts";

// These functions keep names outside a token's grants out of its replies.

interface Page {
  readonly prefix: string;
  readonly after: string;
  readonly limit: number;
}

export async function grantedLocks(
  run: Run,
  rights: Rights,
  input: OperationInput<typeof listLocks>,
  context: RunContext,
): Promise<OperationOutput<typeof listLocks>> {
  const read = (page: Page) => run(listLocks, { ...input, ...page }, context);
  const { reply, items } = await readRanges(rights.rangesOf("locks"), input, read, (page) =>
    Object.entries(page.locks),
  );
  const locks = Object.fromEntries(items);
  return { ...reply, locks, lock_table: locks };
}

export async function grantedSemaphores(
  run: Run,
  rights: Rights,
  input: OperationInput<typeof listSemaphores>,
  context: RunContext,
): Promise<OperationOutput<typeof listSemaphores>> {
  const read = (page: Page) => run(listSemaphores, { ...input, ...page }, context);
  const { reply, items } = await readRanges(rights.rangesOf("locks"), input, read, (page) =>
    page.semaphores.map((each) => [each.semaphore, each] as const),
  );
  return { ...reply, semaphores: items.map(([, semaphore]) => semaphore) };
}

export async function grantedQueues(
  run: Run,
  operation: typeof listQueues | typeof listJobQueues,
  rights: Rights,
  input: Page,
  context: RunContext,
): Promise<object> {
  const read = (page: Page) => run(operation, page, context);
  const granted = rights.rangesOf(operation === listQueues ? "queues" : "jobs");
  const { reply, items } = await readRanges(granted, input, read, (page) =>
    page.queues.map((each) => [each.queue, each] as const),
  );
  return { ...reply, queues: items.map(([, queue]) => queue) };
}

export async function grantedTopics(
  run: Run,
  rights: Rights,
  input: OperationInput<typeof listTopics>,
  context: RunContext,
): Promise<OperationOutput<typeof listTopics>> {
  const read = (page: Page) => run(listTopics, { ...input, ...page }, context);
  const { reply, items } = await readRanges(rights.rangesOf("topics"), input, read, (page) =>
    page.topics.map((each) => [each.topic, each] as const),
  );
  return { ...reply, topics: items.map(([, topic]) => topic) };
}

export async function grantedStores(
  run: Run,
  rights: Rights,
  input: OperationInput<typeof listStores>,
  context: RunContext,
): Promise<OperationOutput<typeof listStores>> {
  const read = (page: Page) => run(listStores, { ...input, ...page }, context);
  const { reply, items } = await readRanges(rights.rangesOf("stores"), input, read, (page) =>
    page.stores.map((each) => [each.store, each] as const),
  );
  return { ...reply, stores: items.map(([, store]) => store) };
}

/**
 * Builds one page by reading each granted range of names in turn. Filtering a page of all names would be simpler, but
 * its `next` cursor could reveal a name that the token may not see.
 */
export async function readRanges<Reply extends { readonly next?: string | undefined }, Item>(
  granted: readonly NameRange[],
  { prefix, after, limit }: Page,
  read: (page: Page) => Promise<Reply>,
  itemsOf: (reply: Reply) => (readonly [name: string, item: Item])[],
): Promise<{ reply: Reply; items: (readonly [name: string, item: Item])[] }> {
  const items: (readonly [string, Item])[] = [];
  let reply: Reply | undefined;
  let hasMore = false;
  for (const range of granted) {
    const start = range.start.startsWith(prefix) ? range.start : prefix;
    if (!covers(range, start)) continue;
    reply = await read({ prefix: start, after, limit: range.isPrefix ? Math.max(1, limit - items.length) : 1 });
    const found = itemsOf(reply).filter(([name]) => covers(range, name));
    // Sort again, because the items may come from a JavaScript object, which lists numeric keys first.
    items.push(...found.sort(([a], [b]) => (a < b ? -1 : 1)));
    hasMore = items.length > limit || (range.isPrefix && reply.next !== undefined);
    if (hasMore) break;
  }
  // An empty page still needs the reply's other fields.
  reply ??= await read({ prefix, after, limit: 1 });
  const shown = items.slice(0, limit);
  return { reply: { ...reply, next: hasMore ? shown.at(-1)?.[0] : undefined }, items: shown };
}

/** Removes from a deadlock's cycle the waits for locks that the token may not see. */
export function grantedCycle(rights: Rights, deadlock: ApiError): ApiError {
  const whole = deadlock.details?.["cycle"] as readonly { lock_name?: string; semaphore?: string }[];
  const cycle = whole.filter((edge) => rights.allows("locks", edge.lock_name ?? edge.semaphore));
  if (cycle.length === whole.length) return deadlock;
  return new ApiError("deadlock", { details: { cycle_length: whole.length, ...deadlock.details, cycle } });
}
