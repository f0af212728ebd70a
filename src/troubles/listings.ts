/** Reads whole listings, to judge or search all queues and locks. */
import type { Input, OperationName, Output } from "../library/client/operations.ts";
import type { JobQueue } from "./jobs.ts";
import type { Claims } from "./locks.ts";
import type { Queue } from "./queues.ts";
import type { Store } from "./stores.ts";
import type { Topic } from "./topics.ts";

/** Runs an operation on one node. */
export type Call = <Name extends OperationName>(name: Name, input: Input<Name>) => Promise<Output<Name>>;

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

export function listJobQueues(call: Call): Promise<Listing<JobQueue>> {
  return readAll(async (page) => {
    const { queues, next } = await call("jobs.list", page);
    return [queues, next];
  });
}

export function listQueues(call: Call): Promise<Listing<Queue>> {
  return readAll(async (page) => {
    const { queues, next } = await call("queues.list", page);
    return [queues, next];
  });
}

/**
 * Lists only the topics with subscriptions. Only those can have a backlog, and the others are often far more numerous.
 */
export function listSubscribedTopics(call: Call): Promise<Listing<Topic>> {
  return readAll(async (page) => {
    const { topics, next } = await call("topics.list", { ...page, subscribed: true });
    return [topics, next];
  });
}

export function listBlockedStores(call: Call): Promise<Listing<Store>> {
  return readAll(async (page) => {
    const { stores, next } = await call("stores.names", { ...page, blocked: true });
    return [stores, next];
  });
}

/** Lists the locks and the semaphores. */
export async function listClaims(call: Call): Promise<Listing<Claims>> {
  const locks = await readAll<Claims>(async (page) => {
    const reply = await call("locks.list", page);
    return [Object.entries(reply.locks).map(([name, lock]) => ({ ...lock, name })), reply.next];
  });
  const semaphores = await readAll<Claims>(async (page) => {
    const reply = await call("semaphores.list", page);
    return [reply.semaphores.map((each) => ({ ...each, name: each.semaphore })), reply.next];
  });
  return { rows: [...locks.rows, ...semaphores.rows], isTruncated: locks.isTruncated || semaphores.isTruncated };
}
