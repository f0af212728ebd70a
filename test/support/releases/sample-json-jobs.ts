/** Jobs and schedulers of the JSON API, and their queue's totals, which one version stores and another must serve. */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { releasedPart } from "./clients.ts";

/** Describes the stored jobs. It is plain JSON, so that a recording can hold it. */
export interface SampleJsonJobs {
  /** The name of the jobs' queue, with which the names of the schedulers' queues begin. */
  readonly name: string;
  /** The jobs and the schedulers, as the version that stored them has answered. */
  readonly seen: object;
  /** The token of the active job. */
  readonly token: string;
}

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The length of a claim, in seconds. */
export const HALF_DAY = 43_200;
const IDS = ["completed", "failed", "active", "waiting"];
export const TOTALS = { added: IDS.length, retried: 1, completed: 1, failed: 1 };

export async function storeJsonJobs(client: Cluster, queue: string): Promise<SampleJsonJobs> {
  const jobs = client.jobQueue(queue);
  const claim = async () => {
    const [job] = (await client.call("jobs.claim", { queue, visibility: HALF_DAY, worker: "sample" })).jobs;
    return { queue, id: job!.id, token: job!.token };
  };
  await jobs.add("render", { order: 1 }, { id: "completed", removeOnComplete: { count: 9 } });
  await client.call("jobs.complete", { ...(await claim()), result: { file: "1.pdf" } });
  await jobs.add("render", { order: 2 }, { id: "failed", attempts: 2 });
  for (const reason of ["out of ink", "out of paper"]) await client.call("jobs.fail", { ...(await claim()), reason });
  await client.call("jobs.setData", { queue, id: "failed", data: { order: 2, edited: true } });
  await client.call("jobs.log", { queue, id: "failed", row: "the tray is empty" });
  await jobs.add("render", { order: 3 }, { id: "active", attempts: 2, backoff: { type: "fixed", delayMs: HOUR_MS } });
  const active = await claim();
  await client.call("jobs.extend", { ...active, visibility: HALF_DAY, progress: 50 });
  const options = { priority: 5, group: { id: "tenant", concurrency: 1 }, deduplication: { id: "sync" } };
  await jobs.add("render", { order: 4 }, { id: "waiting", ...options });

  const template = { scheduler: "s", name: "report", data: { pages: 3 }, attempts: 3 };
  const daily = { cron: "0 6 * * *", zone: "Asia/Jakarta" };
  await client.call("jobs.setScheduler", { queue: `${queue}-cron`, ...template, ...daily });
  await client.call("jobs.setScheduler", { queue: `${queue}-every`, ...template, every: HALF_DAY, limit: 9 });
  const sample = { name: queue, seen: await read(client, queue), token: active.token };
  expect(sample.seen).toMatchObject({ jobs: IDS.map((id) => ({ id, state: id })) });
  return sample;
}

async function read(client: Cluster, queue: string): Promise<object> {
  const schedulersOf = async (kind: string) =>
    (await client.call("jobs.schedulers", { queue: `${queue}-${kind}` })).schedulers;
  const seen = {
    jobs: await Promise.all(IDS.map((id) => client.call("jobs.get", { queue, id }))),
    log: (await client.call("jobs.logs", { queue, id: "failed" })).rows,
    schedulers: [await schedulersOf("cron"), await schedulersOf("every")],
  };
  return releasedPart(seen);
}

/** Checks that the jobs, the schedulers and the totals still read as they did. It changes nothing. */
export async function expectJsonJobs(client: Cluster, { name, seen }: SampleJsonJobs): Promise<void> {
  expect(await read(client, name)).toMatchObject(seen);
  expect((await client.call("jobs.stats", { queue: name })).totals).toMatchObject(TOTALS);
  const found = await Array.fromAsync(client.jobQueue(name).search({ field: "edited", value: true }));
  expect(found).toMatchObject([{ id: "failed", reason: "out of paper" }]);
}

/** Checks that the stored options still act, and that each scheduler goes on at its own times. */
export async function finishJsonJobs(client: Cluster, { name: queue, token }: SampleJsonJobs): Promise<void> {
  const failed = await client.call("jobs.fail", { queue, id: "active", token, reason: "jammed" });
  expect(failed.state).toBe("delayed");
  expect((await client.jobQueue(queue).add("render", {}, { deduplication: { id: "sync" } })).id).toBe("waiting");
  expect((await client.call("jobs.claim", { queue })).jobs).toMatchObject([{ id: "waiting", group: "tenant" }]);

  // 06:00 in Jakarta is 23:00 UTC.
  expect((await runScheduledJob(client, `${queue}-cron`)).next_at_ms! % DAY_MS).toBe(23 * HOUR_MS);
  expect(await runScheduledJob(client, `${queue}-every`)).toMatchObject({ every_ms: HALF_DAY * 1_000, limit: 9 });
}

/** Claims the next job of the queue's scheduler, whether or not it is due by now. @returns the scheduler afterwards */
async function runScheduledJob(client: Cluster, queue: string) {
  const [next] = await Array.fromAsync(client.jobQueue(queue).search());
  if (next!.state === "delayed") await client.call("jobs.promote", { queue, id: next!.id });
  const { jobs } = await client.call("jobs.claim", { queue });
  expect(releasedPart(jobs)).toMatchObject([{ name: "report", data: { pages: 3 }, attempts: 3 }]);
  const [scheduler] = (await client.call("jobs.schedulers", { queue })).schedulers;
  expect(scheduler!.iterations).toBe(2);
  return scheduler!;
}
