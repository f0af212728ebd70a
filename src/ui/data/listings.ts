/** Reads whole listings, for the pages that judge or search all queues and locks. */
import type { Caller } from "../../library/client/caller.ts";
import type { Output } from "../../library/client/operations.ts";
import type { Claims } from "./claims.ts";
import { HISTORY_READ } from "./feed.ts";
import type { Queue } from "./queue-history.ts";

export type JobQueue = Output<"jobs.list">["queues"][number];
export type Topic = Output<"topics.list">["topics"][number];
export type Store = Output<"stores.names">["stores"][number];

const PAGE_ROWS = 1_000;
export const MAX_LISTED = 10_000;

export interface Listing<Row> {
  readonly rows: readonly Row[];
  /** Whether rows were left out because there are more than {@link MAX_LISTED}. */
  readonly isTruncated: boolean;
}

interface Page {
  readonly after: string | undefined;
  readonly limit: number;
}

async function readAll<Row>(
  read: (page: Page) => Promise<readonly [rows: readonly Row[], next: string | undefined]>,
): Promise<Listing<Row>> {
  const rows: Row[] = [];
  let after: string | undefined;
  for (let pages = 0; pages < MAX_LISTED / PAGE_ROWS; pages++) {
    const [found, next] = await read({ after, limit: PAGE_ROWS });
    rows.push(...found);
    after = next;
    if (after === undefined) break;
  }
  return { rows, isTruncated: after !== undefined };
}

export function listJobQueues(caller: Caller): Promise<Listing<JobQueue>> {
  return readAll(async (page) => {
    const { queues, next } = await caller.call("jobs.list", page, HISTORY_READ);
    return [queues, next];
  });
}

export function listQueues(caller: Caller): Promise<Listing<Queue>> {
  return readAll(async (page) => {
    const { queues, next } = await caller.call("queues.list", page, HISTORY_READ);
    return [queues, next];
  });
}

/**
 * Lists only the topics with subscriptions. Only those can have a backlog, and the others are often far more numerous.
 */
export function listSubscribedTopics(caller: Caller): Promise<Listing<Topic>> {
  return readAll(async (page) => {
    const { topics, next } = await caller.call("topics.list", { ...page, subscribed: true }, HISTORY_READ);
    return [topics, next];
  });
}

export function listBlockedStores(caller: Caller): Promise<Listing<Store>> {
  return readAll(async (page) => {
    const { stores, next } = await caller.call("stores.names", { ...page, blocked: true }, HISTORY_READ);
    return [stores, next];
  });
}

/** Lists the locks and the semaphores. */
export async function listClaims(caller: Caller): Promise<Listing<Claims>> {
  const locks = await readAll<Claims>(async (page) => {
    const reply = await caller.call("locks.list", page, HISTORY_READ);
    return [Object.entries(reply.locks).map(([name, lock]) => ({ ...lock, name })), reply.next];
  });
  const semaphores = await readAll<Claims>(async (page) => {
    const reply = await caller.call("semaphores.list", page, HISTORY_READ);
    return [reply.semaphores.map((each) => ({ ...each, name: each.semaphore })), reply.next];
  });
  return { rows: [...locks.rows, ...semaphores.rows], isTruncated: locks.isTruncated || semaphores.isTruncated };
}
