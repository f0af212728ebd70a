/** The options of jobs, schedulers, workers, queues and listeners. */
import type { Row } from "./judge.ts";
import { HOUR_MS, START_MS, TOKEN, type Trial } from "./trial.ts";

type Rest = Partial<Row> & { readonly beside?: object };

/** A copy of `beside` with the value at a path such as `limiter.max`. */
function withValue(path: string, value: unknown, beside: object = {}): Record<string, never> {
  const [name = "", ...rest] = path.split(".");
  const inner = rest.length === 0 ? value : withValue(rest.join("."), value, Reflect.get(beside, name) as object);
  return { ...beside, [name]: inner } as Record<string, never>;
}

function rowsOf(owner: string, give: (trial: Trial, options: Record<string, never>) => unknown, defaults: Rest) {
  return (path: string, rest: Rest = {}): Row => ({
    name: `${owner} ${path}`,
    give: (trial, value) => give(trial, withValue(path, value, rest.beside)),
    ...defaults,
    ...rest,
  });
}

const completeFour = (trial: Trial): Promise<unknown> => trial.work(4, "completed");
const failFour = (trial: Trial): Promise<unknown> => trial.work(4, "failed");

const job = rowsOf("a job's", async (trial, options) => (await trial.queue.add("job", {}, options)).id, {
  show: failFour,
});

const worker = rowsOf("a worker's", (trial, options) => void trial.openWorker(options), {
  prepare: (trial) => trial.add(4),
  show: completeFour,
});

/** One more job finishes after three others, which are 0.9, 1.8 and 2.7 s old by then. */
function retention(rowOf: typeof job, option: string, state: "completed" | "failed"): Row[] {
  const history: Rest = {
    prepare: async (trial) => [await trial.add(rowOf === job ? 3 : 4), await trial.work(3, state)],
    show: (trial) => trial.work(1, state),
  };
  const whole =
    rowOf === job ? { also: [true, false, {}] } : { also: [false, {}], tidy: { fraction: { count: 2 }, Infinity: {} } };
  return [
    rowOf(option, { ...history, ...whole }),
    rowOf(`${option}.count`, history),
    rowOf(`${option}.age`, { ...history, usual: 1, beside: { [option]: { count: 1_000 } } }),
    rowOf(`${option}.limit`, { ...history, beside: { [option]: { age: 0.5 } } }),
  ];
}

const behindOthers: Rest = { prepare: async (trial) => [await trial.add(1), await trial.add(1, { priority: 1 })] };

const duplicate: Rest = {
  prepare: (trial) => trial.add(1, { delay: 500, deduplication: { id: "2" } }),
  beside: { delay: 2_000, deduplication: { id: "2" } },
};

const child = rowsOf(
  "a child's",
  async (trial, options) => {
    const node = { name: "job", queueName: trial.name };
    const children = [{ ...node, opts: { jobId: "child", ...options } }];
    await trial.openFlows().add({ ...node, opts: { jobId: "parent" }, children });
  },
  { show: (trial) => trial.work(1, "failed"), breaksRedis: ["NaN", "Infinity"] },
);

const parent = rowsOf(
  "a parent's",
  async (trial, options) => {
    const node = { name: "job", queueName: trial.name };
    const children = [{ ...node, opts: { jobId: "child" } }];
    await trial.openFlows().add({ ...node, opts: { jobId: "parent", ...options }, children });
  },
  { show: completeFour },
);

const JOBS: Row[] = [
  job("delay", { usual: 1_000, differs: ["text"] }),
  job("timestamp", {
    usual: START_MS + 500,
    beside: { delay: 1_000 },
    refused: ["Infinity"],
    differs: ["negative"],
    tidy: { negative: 0.5 },
  }),
  job("priority", { ...behindOthers, differs: ["negative"], tidy: { negative: 0 } }),
  job("lifo", { ...behindOthers, differs: ["zero"] }),
  job("jobId", { also: [""] }),
  job("attempts"),
  job("backoff", { usual: 1_000, beside: { attempts: 3 } }),
  job("backoff.delay", { usual: 1_000, beside: { attempts: 3, backoff: { type: "exponential" } } }),
  job("backoff.jitter", { usual: 0, beside: { attempts: 3, backoff: { type: "fixed", delay: 800 } } }),
  job("stackTraceLimit", { beside: { attempts: 4 } }),
  job("sizeLimit"),
  job("repeatJobKey", {
    show: async (trial) => Boolean((await trial.job()).repeatJobKey),
    breaksRedis: ["zero", "NaN"],
  }),
  job("prevMillis"),
  job("parent"),
  job("telemetry.metadata"),
  job("keepLogs", {
    breaksRedis: ["negative"],
    show: async (trial) => {
      const logged = await trial.job();
      return Promise.all(["a", "b", "c", "d"].map((row) => logged.log(row)));
    },
  }),
  ...retention(job, "removeOnComplete", "completed"),
  ...retention(job, "removeOnFail", "failed"),
  job("deduplication"),
  job("deduplication.id", duplicate),
  ...["extend", "replace", "keepLastIfActive"].map((name) =>
    job(`deduplication.${name}`, { ...duplicate, differs: ["zero"] }),
  ),
  job("deduplication.ttl", {
    usual: HOUR_MS,
    beside: { deduplication: { id: "d" } },
    show: async (trial) => [await trial.work(1, "completed"), await trial.queue.getDeduplicationJobId("d")],
  }),
  ...["failParent", "continueParent", "ignoreDependency", "removeDependency"].map((name) => child(`${name}OnFailure`)),
  parent("delay", { usual: 1_000 }),
  parent("priority", { ...behindOthers, differs: ["negative"], tidy: { negative: 0 } }),
];

const scheduler = rowsOf(
  "a scheduler's",
  async (trial, { opts, ...repeat }) => (await trial.queue.upsertJobScheduler("s", repeat, { opts: opts ?? {} }))?.id,
  { show: completeFour },
);
const interval = { every: 1_000 };
const cron = { pattern: "* * * * * *" };

const SCHEDULERS: Row[] = [
  scheduler("every", { usual: 1_000, refused: ["negative", "Infinity"] }),
  scheduler("offset", { usual: 300, beside: interval, refused: ["Infinity"] }),
  ...[interval, cron].flatMap((beside) =>
    [
      scheduler("limit", { beside }),
      scheduler("count", { beside: { ...beside, limit: 4 } }),
      scheduler("startDate", {
        usual: START_MS + 1_500,
        beside,
        refused: beside === interval ? ["text", "Infinity"] : [],
      }),
      scheduler("endDate", {
        usual: START_MS + 1_500,
        beside,
        differs: beside === cron ? ["zero", "NaN"] : [],
        tidy: beside === cron ? { zero: undefined, NaN: undefined } : {},
        refused: beside === interval ? ["text", "Infinity"] : [],
      }),
    ].map((row) => ({ ...row, name: `${row.name} with ${Object.keys(beside).join()}` })),
  ),
  scheduler("pattern", { beside: interval }),
  scheduler("immediately", { beside: cron }),
  scheduler("tz", { beside: cron }),
  scheduler("opts.priority", {
    ...behindOthers,
    beside: interval,
    differs: ["negative"],
    tidy: { negative: 0, Infinity: 2 ** 31 },
  }),
  scheduler("opts.lifo", { ...behindOthers, beside: interval, differs: ["zero"] }),
  scheduler("opts.attempts", { beside: interval, show: failFour }),
  scheduler("opts.removeOnComplete.age", { usual: 1, beside: interval }),
];

/** The worker runs by itself, and gets its job after it has become idle. */
const runningWorker = rowsOf("a running worker's", (trial, options) => void trial.openWorker(options, async () => 1), {
  show: async (trial) => {
    const seen = new Set<string>();
    for (const event of ["drained", "completed", "failed"] as const) trial.worker.on(event, () => seen.add(event));
    if (!trial.worker.isRunning()) return "not running";
    await trial.until("an idle worker", () => seen.has("drained"));
    await trial.add(1);
    return trial.until("the job's end", () => seen.size > 1);
  },
});

const WORKERS: Row[] = [
  ...retention(worker, "removeOnComplete", "completed"),
  ...retention(worker, "removeOnFail", "failed"),
  worker("name", { breaksRedis: ["NaN", "Infinity"], tidy: { NaN: "NaN", Infinity: "Infinity" } }),
  worker("limiter", { tidy: { negative: undefined, fraction: undefined, Infinity: undefined } }),
  worker("limiter.max", { beside: { limiter: { duration: HOUR_MS } }, differs: ["fraction"] }),
  worker("limiter.duration", { usual: HOUR_MS, beside: { limiter: { max: 2 } }, tidy: { null: 0, NaN: 0 } }),
  worker("metrics"),
  worker("metrics.maxDataPoints", {
    breaksRedis: ["negative"],
    show: async (trial) => [await trial.work(4, "completed", 60_000), await trial.queue.getMetrics("completed")],
  }),
  worker("lockDuration", {
    usual: HOUR_MS,
    refused: ["null", "zero", "negative", "NaN"],
    tidy: { undefined: HOUR_MS },
    show: async (trial) => {
      const held = await trial.fetch();
      await trial.worker.extendJobLocks(["1"], [TOKEN], trial.worker.opts.lockDuration!);
      await held?.moveToCompleted(1, TOKEN, false);
    },
  }),
  worker("maxStalledCount", {
    usual: 0,
    beside: { lockDuration: 1, stalledInterval: 2 },
    show: async (trial) => {
      await trial.fetch();
      await trial.worker.startStalledCheckTimer();
      await trial.until("the stall", async () => {
        // Advance the fake wall clock, which the in-memory cluster uses to expire the lock.
        trial.pass(5);
        return (await trial.queue.getActiveCount()) === 0;
      });
    },
  }),
  runningWorker("stalledInterval", { usual: HOUR_MS, breaksRedis: ["NaN", "Infinity"], tidy: { NaN: 30_000 } }),
  runningWorker("drainDelay", { tidy: { NaN: 2, Infinity: 2 } }),
  ...["maxStartedAttempts", "concurrency", "autorun", "skipStalledCheck", "skipLockRenewal"].map((name) =>
    runningWorker(name),
  ),
  ...["lockRenewTime", "runRetryDelay", "maximumRateLimitDelay"].map((name) => runningWorker(name, { usual: 1_000 })),
];

const queue = rowsOf("a queue's", (trial, options) => void trial.openQueue(options), {
  show: async (trial) => [await trial.queue.waitUntilReady().then(() => trial.add(1)), await trial.add(1)],
});

/** @returns which of two events the listener hears: one from before its start, and one from after */
async function listen(trial: Trial, options: object): Promise<string[]> {
  const producer = trial.openProducer();
  await producer.publishEvent({ eventName: "paused" });
  const listener = trial.openListener(options);
  const heard = new Set<string>();
  for (const event of ["paused", "resumed"] as const) listener.on(event, () => heard.add(event));
  await listener.waitUntilReady();
  await trial.until("an event", () => producer.publishEvent({ eventName: "resumed" }).then(() => heard.has("resumed")));
  return [...heard];
}
const listener = rowsOf("a listener's", listen, {});

const QUEUES: Row[] = [
  queue("defaultJobOptions"),
  queue("defaultJobOptions.delay", { differs: ["text"] }),
  queue("streams"),
  queue("streams.events.maxLen", { usual: 1_000 }),
  ...["skipMetasUpdate", "skipVersionCheck", "skipWaitingForReady"].map((name) => queue(name)),
  {
    name: "the prefix",
    also: ["", "a:b", "{a}"],
    breaksRedis: ["null"],
    give: async (trial, prefix) => {
      const { qualifiedName } = trial.openQueue({ prefix });
      trial.openWorker({ prefix });
      await trial.add(1, { delay: HOUR_MS });
      await trial.add(1, { parent: { id: "1", queue: qualifiedName }, failParentOnFailure: true });
      const node = { name: "job", queueName: trial.name, opts: { jobId: "flow" } };
      return [qualifiedName, (await trial.openFlows({ prefix }).add(node)).job.queueQualifiedName];
    },
    show: (trial) => trial.work(1, "failed"),
  },
  listener("blockingTimeout", { usual: 1_000, breaksRedis: ["null", "undefined"], tidy: { null: 0, NaN: 0 } }),
  listener("lastEventId", { usual: 0, also: ["", "$", "0-0"], tidy: { fraction: "0", Infinity: "0" } }),
];

export const OPTIONS: Row[] = [...JOBS, ...SCHEDULERS, ...WORKERS, ...QUEUES];

/** The options that the oldest supported BullMQ lacks. */
export const NEWER_OPTIONS: Row[] = [
  job("deduplication.reschedule", { ...duplicate, differs: ["zero"], breaksRedis: ["NaN"] }),
];
