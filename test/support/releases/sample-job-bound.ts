/**
 * A job queue at its bound, which one version stores and another must keep full (rule J10). The queue also has a completed
 * job. No other job finishes there, so only the maintenance task `expiry` can remove it.
 */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";
import type { Library } from "./clients.ts";

/** Describes the stored jobs. It is plain JSON, so that a recording can hold it. */
export interface SampleJobBound {
  readonly name: string;
  /** The bound of every job queue in the cluster. */
  readonly maxBytes: number;
}

const TOKEN = "holder:1";
const LARGE = "x".repeat(700_000);
/** Long enough for a recording to end with the task pending. It counts only while a node runs, so a test waits that long. */
const KEEP_SECONDS = 10;

function open(library: Library, client: Cluster, name: string) {
  const queue = new (library.bullmq(client).Queue)(name, { connection: {} });
  return { queue, [Symbol.asyncDispose]: () => queue.close() };
}

export async function storeJobBound(library: Library, client: Cluster, sample: SampleJobBound): Promise<void> {
  const { name, maxBytes } = sample;
  await client.call("jobs.setBound", { max_bytes: maxBytes });
  await using opened = open(library, client, name);
  const { queue } = opened;
  await queue.add("expiring", {}, { removeOnComplete: { age: KEEP_SECONDS } });
  for (let bytes = 0; bytes < maxBytes; bytes += LARGE.length) await queue.add("large", LARGE);
  const worker = new (library.bullmq(client).Worker)(name, null, { connection: {}, skipStalledCheck: true });
  const expiring = (await worker.getNextJob(TOKEN, { block: false }))!;
  await expiring.moveToCompleted("done", TOKEN, false);
  await worker.close();
}

/** Whether the completed job has yet to expire. */
export async function isExpiryPending(library: Library, client: Cluster, { name }: SampleJobBound): Promise<boolean> {
  await using opened = open(library, client, name);
  return (await opened.queue.getCompletedCount()) > 0;
}

/** Checks that the bound is kept, and that the full queue refuses a job. It changes nothing. */
export async function expectJobBound(library: Library, client: Cluster, sample: SampleJobBound): Promise<void> {
  expect(await client.call("jobs.bound", {})).toEqual({ max_bytes: sample.maxBytes });
  await using opened = open(library, client, sample.name);
  expect(await opened.queue.add("refused", {}).catch((error: unknown) => error)).toMatchObject({ code: "limit" });
}

/** Waits until the completed job has expired. Then it empties the queue, which takes jobs again. */
export async function finishJobBound(library: Library, client: Cluster, sample: SampleJobBound): Promise<void> {
  const hasExpired = async () => !(await isExpiryPending(library, client, sample));
  await eventually(hasExpired, { deadlineMs: 90_000, intervalMs: 100, what: `the job of ${sample.name} expires` });
  await using opened = open(library, client, sample.name);
  await opened.queue.drain();
  await opened.queue.add("taken", {});
  expect(await opened.queue.count()).toBe(1);
}
