/** A backlog with jobs of every kind, and what BullMQ's own getters show of it. */
import type { Job, JobsOptions, Queue } from "bullmq";
import type { Prng } from "../../../../src/core/kernel/prng.ts";
import { HOUR_MS, type Site } from "./sites.ts";

const STATES = ["waiting", "prioritized", "delayed", "waiting-children", "active", "completed", "failed"] as const;

/** Adds a flow in which `leaf` and `done` have completed and `ignored` has failed, while `open` waits. */
export async function addStartedFlow(site: Site): Promise<void> {
  const root = await site.a.add("root", {});
  const started = await site.take();
  const parent = { id: root.id!, queue: site.a.qualifiedName };
  await site.flows.add({
    name: "done",
    queueName: "b",
    opts: { parent },
    children: [{ name: "leaf", queueName: "a" }],
  });
  await (await site.take("a")).moveToCompleted(undefined, "t", false);
  await (await site.take("b")).moveToCompleted({ sum: 7 }, "t", false);
  await site.b.add("removed", {}, { parent, removeOnComplete: true });
  await (await site.take("b")).moveToCompleted("gone", "t", false);
  await site.b.add("ignored", {}, { parent, ignoreDependencyOnFailure: true });
  await (await site.take("b")).moveToFailed(new Error("no luck"), "t");
  await site.b.add("open", {}, { parent });
  await started.moveToWaitingChildren("t");
}

export async function addBacklog(site: Site, prng: Prng): Promise<void> {
  await addStartedFlow(site);
  await site.a.add("retried", {}, { attempts: 3, backoff: HOUR_MS, keepLogs: 9, deduplication: { id: "retried" } });
  const retried = await site.take();
  await Promise.all([retried.log("one"), retried.log("two"), retried.updateProgress({ page: 2 })]);
  await retried.moveToFailed(new Error("first try"), "t");
  await site.a.upsertJobScheduler("hourly", { every: HOUR_MS, limit: 5 }, { opts: { removeOnComplete: true } });
  await (await site.take()).moveToCompleted(1, "t", false);
  await site.b.upsertJobScheduler("new:year", { pattern: "0 9 1 1 *", tz: "Asia/Jakarta" }, { data: { to: "all" } });

  for (let at = 0; at < 12; at++) {
    const options = prng.pick<JobsOptions>([
      {},
      { lifo: true },
      { jobId: `own-${at}`, removeOnFail: { age: 60, count: 3 } },
      { priority: 1 + prng.int(2) },
      { delay: HOUR_MS, timestamp: retried.timestamp - 1 - prng.int(2) },
      { deduplication: { id: `once-${at}`, ttl: HOUR_MS } },
    ]);
    const job = await prng.pick([site.a, site.b]).add(`job ${at}`, { text: 'é"\\\u0000😀\ud800', list: [] }, options);
    if (prng.chance(0.2)) await job.changePriority({ priority: prng.int(3) });
    if (prng.chance(0.15))
      await site.flows.add({ name: "p", queueName: "b", children: [{ name: "c", queueName: "a" }] });
  }
  if (prng.chance(0.5)) await site.a.pause();
  await Promise.all([site.a.setGlobalConcurrency(3), site.b.setGlobalRateLimit(100, 1_000)]);
}

/**
 * Returns the whole state of both queues. It removes the site's prefix and the prefixes of generated ids, so that two
 * sites can be compared.
 */
export async function pictureOf(site: Site): Promise<unknown> {
  const text = JSON.stringify(await Promise.all([site.a, site.b].map(pictureOfQueue)));
  return JSON.parse(text.replaceAll(site.options.prefix, "").replaceAll(/(redis|mufakat)-(?=\d)/g, ""));
}

async function pictureOfQueue(queue: Queue): Promise<unknown> {
  const lists = STATES.map(async (state, at) => {
    const jobs = await queue.getJobs(state, 0, -1, true);
    // Only the first three states have a defined order, so the jobs of the others are sorted.
    if (at > 2) jobs.sort((a, b) => (a.name + a.id).localeCompare(b.name + b.id));
    return [state, await Promise.all(jobs.map((job) => pictureOfJob(queue, job)))];
  });
  return {
    ...Object.fromEntries(await Promise.all(lists)),
    // Compare the counts too, because `getJobs` would hide an id that is listed twice.
    counts: await queue.getJobCounts(),
    schedulers: await queue.getJobSchedulers(),
    settings: await Promise.all([queue.isPaused(), queue.getGlobalConcurrency(), queue.getGlobalRateLimit()]),
  };
}

async function pictureOfJob(queue: Queue, job: Job): Promise<unknown> {
  const [logs, children, holder] = await Promise.all([
    queue.getJobLogs(job.id!),
    job.getDependencies(),
    job.deduplicationId && queue.getDeduplicationJobId(job.deduplicationId),
  ]);
  return { ...job.toJSON(), logs, children, holder };
}

export async function namesIn(queue: Queue, state: (typeof STATES)[number] = "waiting"): Promise<string[]> {
  return (await queue.getJobs(state, 0, -1, true)).map(({ name }) => name);
}
