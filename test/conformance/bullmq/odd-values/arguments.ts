/** The numeric arguments of BullMQ's methods. */
import type { Row } from "./judge.ts";
import { HOUR_MS, START_MS, TOKEN, type Trial } from "./trial.ts";

type Rest = Partial<Row>;

function call(name: string, scene: Rest, give: Row["give"], rest: Rest = {}): Row {
  return { name, give, ...scene, ...rest };
}

function range(
  name: string,
  scene: Rest,
  read: (trial: Trial, start: number, end: number) => unknown,
  breaksRedis: Row["breaksRedis"] = [],
): Row[] {
  return [
    call(`${name}'s start`, scene, (trial, start) => read(trial, start, -1), { breaksRedis }),
    call(`${name}'s end`, scene, (trial, end) => read(trial, 0, end), { breaksRedis, tidy: { null: 0, NaN: 0 } }),
  ];
}

const show = (trial: Trial): Promise<unknown> => trial.work(4, "active");
const waiting: Rest = { prepare: (trial) => trial.add(4) };
const delayed: Rest = { prepare: (trial) => trial.add(3, { delay: 2_000 }) };
const active: Rest = { prepare: async (trial) => [await trial.add(1), await trial.fetch()] };
const failed: Rest = { prepare: async (trial) => [await trial.add(4), await trial.work(4, "failed")] };
const prioritized: Rest = {
  prepare: (trial) => Promise.all([0, 0, 1, 2].map((priority) => trial.add(1, { priority }))),
};
const logged: Rest = {
  prepare: async (trial) => {
    await trial.add(1);
    await Promise.all(["a", "b", "c", "d", "e"].map((row) => trial.queue.addJobLog("1", row)));
  },
};
const limited: Rest = {
  prepare: async (trial) => {
    trial.openWorker({ limiter: { max: 3, duration: HOUR_MS } });
    await trial.add(4);
    await trial.work(2, "completed");
  },
};
const measured: Rest = {
  prepare: async (trial) => {
    trial.openWorker({ metrics: { maxDataPoints: 10 } });
    await trial.add(3);
    await trial.work(3, "completed", 180_000);
  },
};
const scheduled: Rest = {
  prepare: async ({ queue }) => {
    for (const at of [1, 2, 3, 4]) await queue.upsertJobScheduler(`s${at}`, { every: 9, startDate: START_MS + at });
  },
};
const family: Rest = {
  prepare: async (trial) => {
    await trial.add(1, { delay: HOUR_MS });
    await trial.add(4, { parent: { id: "1", queue: trial.queue.qualifiedName } });
  },
};

const CHANGING_JOBS: Row[] = [
  call("changeDelay", delayed, async (trial, ms) => (await trial.job()).changeDelay(ms), {
    usual: 1_000,
    show,
    tidy: { null: 0, NaN: 0 },
  }),
  call("changePriority", prioritized, async (trial, priority) => (await trial.job()).changePriority({ priority }), {
    differs: ["negative"],
    breaksRedis: ["Infinity"],
    tidy: { negative: 0, Infinity: 2 ** 31 },
  }),
  call("moveToDelayed", active, async (trial, ms) => (await trial.job()).moveToDelayed(ms, TOKEN), {
    usual: START_MS + 1_000,
    show,
    tidy: { Infinity: 2 * START_MS },
  }),
  call("extendLock", active, async (trial, ms) => (await trial.job()).extendLock(TOKEN, ms), {
    usual: HOUR_MS,
    show: async (trial) => void (await (await trial.job()).moveToCompleted(1, TOKEN, false)),
    refused: ["null", "zero", "negative", "NaN"],
    tidy: { undefined: HOUR_MS },
  }),
  call("updateProgress", waiting, (trial, progress) => trial.queue.updateJobProgress("1", progress), {
    show: async (trial) => (await trial.job()).progress,
  }),
  call("addJobLog", logged, (trial, keep) => trial.queue.addJobLog("1", "f", keep), { breaksRedis: ["negative"] }),
  call("clearLogs", logged, async (trial, keep) => (await trial.job()).clearLogs(keep), { refused: ["negative"] }),
  call("remove", waiting, (trial, id) => trial.queue.remove(id)),
];

const MANAGING: Row[] = [
  call("clean's grace", failed, async ({ queue }, ms) => (await queue.clean(ms, 0, "failed")).toSorted(), {
    usual: 2_000,
    tidy: { undefined: HOUR_MS, NaN: HOUR_MS },
  }),
  call("clean's limit", failed, async ({ queue }, limit) => (await queue.clean(0, limit, "failed")).toSorted()),
  call("retryJobs's timestamp", failed, ({ queue }, timestamp) => queue.retryJobs({ timestamp }), {
    usual: START_MS + 1_000,
    tidy: { null: 0, NaN: 0 },
  }),
  call("retryJobs's count", failed, ({ queue }, count) => queue.retryJobs({ count }), {
    breaksRedis: ["zero", "negative"],
    tidy: { negative: 2 },
  }),
  call("promoteJobs's count", delayed, ({ queue }, count) => queue.promoteJobs({ count }), {
    breaksRedis: ["zero", "negative"],
    tidy: { negative: 2 },
  }),
  call("obliterate's count", waiting, ({ queue }, count) => queue.obliterate({ count }), {
    breaksRedis: ["zero", "negative"],
    tidy: { null: 2, undefined: 2, zero: 2, negative: 2, NaN: 2 },
  }),
  call("setGlobalConcurrency", waiting, async ({ queue }, max) => void (await queue.setGlobalConcurrency(max)), {
    show,
    differs: ["fraction"],
    tidy: { null: Infinity, undefined: Infinity },
  }),
  call(
    "setGlobalRateLimit's max",
    waiting,
    async ({ queue }, max) => void (await queue.setGlobalRateLimit(max, HOUR_MS)),
    { show, differs: ["fraction"] },
  ),
  call(
    "setGlobalRateLimit's duration",
    waiting,
    async ({ queue }, ms) => {
      await queue.setGlobalRateLimit(3, HOUR_MS);
      await queue.setGlobalRateLimit(2, ms);
    },
    {
      usual: HOUR_MS,
      show,
      breaksRedis: ["null", "undefined", "NaN"],
      // The stored duration stays.
      tidy: { null: HOUR_MS, undefined: HOUR_MS, NaN: HOUR_MS },
    },
  ),
  call("rateLimit", limited, ({ queue }, ms) => queue.rateLimit(ms), {
    usual: HOUR_MS,
    show,
    tidy: { negative: undefined },
  }),
  call("trimEvents", waiting, ({ queue }, keep) => queue.trimEvents(keep), {
    usual: 100,
    refused: ["null", "undefined", "negative", "NaN"],
  }),
  call(
    "publishEvent",
    { prepare: (trial) => trial.add(110) },
    (trial, keep) => trial.openProducer().publishEvent({ eventName: "own" }, keep),
    {
      usual: 1_000,
      tidy: { negative: undefined },
      // Both stores trim only roughly, so this asks whether all events are still there.
      show: async ({ queue }) => [(await queue.trimEvents(0)) > 220, await queue.drain()],
    },
  ),
];

/** Redis returns a job's children in no particular order. */
async function countChildren({ queue }: Trial, start: number, end: number): Promise<number> {
  return (await queue.getDependencies("1", "pending", start, end)).items.length;
}

const READING: Row[] = [
  ...range("getWaiting", waiting, async ({ queue }, ...ends) => (await queue.getWaiting(...ends)).map(({ id }) => id), [
    "NaN",
  ]),
  ...range("getRanges", failed, ({ queue }, ...ends) => queue.getRanges(["failed"], ...ends)),
  ...range("getJobLogs", logged, ({ queue }, ...ends) => queue.getJobLogs("1", ...ends), [
    "null",
    "fraction",
    "NaN",
    "Infinity",
  ]),
  ...range("getMetrics", measured, ({ queue }, ...ends) => queue.getMetrics("completed", ...ends)),
  ...range("getJobSchedulers", scheduled, async ({ queue }, ...ends) =>
    (await queue.getJobSchedulers(...ends)).map(({ key }) => key),
  ),
  call("getDependencies's start", family, (trial, start) => countChildren(trial, start, -1), {
    breaksRedis: ["undefined", "negative", "fraction", "text", "NaN"],
    tidy: { negative: 2, NaN: 0 },
  }),
  call("getDependencies's end", family, (trial, end) => countChildren(trial, 0, end), {
    breaksRedis: ["negative", "fraction", "NaN"],
    tidy: { undefined: -1, negative: 2, null: 0, NaN: 0 },
  }),
  // Redis takes the count as a hint, so only all pages together are comparable.
  call(
    "the count of a job's getDependencies",
    family,
    async (trial, count) => {
      const job = await trial.job();
      const keys: string[] = [];
      for (let cursor = 0, pages = 0; pages === 0 || (cursor !== 0 && pages < 20); pages++) {
        const page = await job.getDependencies({ unprocessed: { cursor, count } });
        keys.push(...page.unprocessed!);
        cursor = page.nextUnprocessedCursor!;
      }
      return keys.toSorted();
    },
    { tidy: { null: 2, undefined: 2, zero: 2, negative: 2, NaN: 2 } },
  ),
  call(
    "getFlow's depth",
    family,
    async (trial, depth) =>
      (await trial.openFlows().getFlow({ id: "1", queueName: trial.name, depth }))?.children?.length,
  ),
  call(
    "getFlow's maxChildren",
    family,
    async (trial, maxChildren) =>
      (await trial.openFlows().getFlow({ id: "1", queueName: trial.name, maxChildren }))?.children?.length,
    { usual: 20, tidy: { null: 20, undefined: 20, zero: 20, negative: 20, NaN: 20 } },
  ),
  call("getJob", waiting, async ({ queue }, id) => (await queue.getJob(id))?.name),
  call(
    "getCountsPerPriority",
    prioritized,
    async ({ queue }, priority) => Object.values(await queue.getCountsPerPriority([priority])),
    { tidy: { null: 0, NaN: 0 } },
  ),
  call("getRateLimitTtl", limited, async ({ queue }, max) => Math.sign(await queue.getRateLimitTtl(max)), {
    differs: ["fraction"],
  }),
  call("getDelayedCount", delayed, ({ queue }, ms) => queue.getDelayedCount(ms), { usual: START_MS + 3_000 }),
];

export const ARGUMENTS: Row[] = [...CHANGING_JOBS, ...MANAGING, ...READING];
