/** What an application can do with BullMQ's classes, as random steps that print as their name and inputs. */
import { type FlowJob, type Job, type JobsOptions, type JobState, type Queue, UnrecoverableError } from "bullmq";
import * as fc from "fast-check";
import { type Application, type QueueName, STATES, type WorkerSettings } from "./application.ts";

export interface Step {
  readonly name: string;
  /** The time that passes before the step. */
  readonly afterMs: number;
  run(application: Application): Promise<unknown>;
  toString(): string;
}

type Inputs<Values extends unknown[]> = { [At in keyof Values]: fc.Arbitrary<Values[At]> };
type Kind = fc.WeightedArbitrary<Step>;

const one = fc.constantFrom;
const flag = fc.boolean();
/** A duration that no sequence reaches, by the fake clock or the real one. Redis expires keys by the real clock. */
const HOUR_MS = 3_600_000;

/** Merges a few of the choices, so that every pair of options meets, and most jobs stay plain enough to run. */
function some<Options extends object>(...choices: NoInfer<Options>[]): fc.Arbitrary<Options> {
  return fc.array(one(...choices), { maxLength: 3 }).map((parts) => Object.assign({}, ...parts) as Options);
}

const queueName = one<QueueName[]>("a", "a", "a", "b");
const data = one<unknown[]>({}, { to: "añi 🙂" }, [1, null], "text", 0, null);
const range = [one(0, 0, 1, -2), one(-1, -1, 0, 2)] as const;
const delayMs = one(1_000, 2_500, 60_000);
const schedulerId = one("s", "t");

const RUNNING: JobsOptions[] = [
  ...[1, 2, 2_097_151].map((priority) => ({ priority })),
  { lifo: true },
  { attempts: 2 },
  { attempts: 3, backoff: 1_000 },
  { attempts: 3, backoff: { type: "exponential", delay: 1_000 } },
  ...[true, 1, { age: 2 }, { age: 2, count: 2 }].flatMap((keep) => [
    { removeOnComplete: keep },
    { removeOnFail: keep },
  ]),
  { keepLogs: 2 },
];
const DELAYS: JobsOptions[] = [{ delay: 1_000 }, { delay: 2_500 }, { delay: 60_000 }];
const IDS: JobsOptions[] = [{ jobId: "x" }, { jobId: "y" }, { jobId: "é z" }];
const DEDUPLICATION: JobsOptions[] = [
  { deduplication: { id: "d" } },
  { deduplication: { id: "d" } },
  { deduplication: { id: "e", ttl: HOUR_MS } },
  { deduplication: { id: "f", ttl: HOUR_MS, extend: true, replace: true }, delay: 2_500 },
  { deduplication: { id: "g", replace: true }, delay: 2_500 },
  { deduplication: { id: "h", keepLastIfActive: true } },
];
const onFailure = one<JobsOptions[]>(
  {},
  { failParentOnFailure: true },
  { continueParentOnFailure: true },
  { ignoreDependencyOnFailure: true },
  { removeDependencyOnFailure: true },
);
const jobOptions = some<JobsOptions>(...RUNNING, ...DELAYS, ...IDS, ...DEDUPLICATION);
const flowOptions = fc.tuple(some<JobsOptions>(...RUNNING, ...DELAYS), onFailure).map(([a, b]) => ({ ...a, ...b }));

function flow(depth: number): fc.Arbitrary<FlowJob> {
  const node = { name: one("part"), queueName, opts: flowOptions };
  if (depth === 0) return fc.record(node);
  const children = fc.array(fc.oneof(flow(0), flow(depth - 1)), { minLength: 1, maxLength: 2 });
  return fc.record({ ...node, children }) as fc.Arbitrary<FlowJob>;
}

/** Gives the jobs ids that both sides share. BullMQ would draw random ones. */
function named(node: FlowJob, jobId: string): FlowJob {
  const children = node.children?.map((child, at) => named(child, `${jobId}.${at}`));
  return { ...node, opts: { ...node.opts, jobId }, children } as FlowJob;
}

function step<Values extends unknown[]>(
  weight: number,
  name: string,
  inputs: Inputs<Values>,
  run: (application: Application, ...values: Values) => Promise<unknown>,
): Kind {
  const arbitrary = fc.tuple(one(1, 1, 1, 1, 700, 3_000), fc.tuple<Values>(...inputs)).map(([afterMs, values]) => ({
    name,
    afterMs,
    run: (application: Application) => run(application, ...structuredClone(values)),
    toString: () => `\n  +${afterMs} ms ${name}(${JSON.stringify(values).slice(1, -1)})`,
  }));
  return { weight, arbitrary };
}

function onQueue<Values extends unknown[]>(
  weight: number,
  name: string,
  inputs: Inputs<Values>,
  run: (queue: Queue, ...values: Values) => Promise<unknown>,
): Kind {
  return step<[QueueName, ...Values]>(weight, name, [queueName, ...inputs], (application, queue, ...values) =>
    run(application.lines[queue].queue, ...values),
  );
}

/** Mostly takes a job in one of the states, and sometimes one for which the step must fail. */
function onJob<Values extends unknown[]>(
  weight: number,
  name: string,
  states: readonly JobState[],
  inputs: Inputs<Values>,
  run: (job: Job, application: Application, ...values: Values) => Promise<unknown>,
): Kind {
  const choice = fc.tuple(one<(JobState | "any")[]>(...states, ...states, ...states, "any"), fc.nat(11));
  return step<[[JobState | "any", number], ...Values]>(
    weight,
    name,
    [choice, ...inputs],
    async (application, chosen, ...values) => {
      const job = application.choose(chosen);
      return job && [job.id, await run(job, application, ...values)];
    },
  );
}

function complete(job: Job, application: Application, value: unknown, fetchNext = false): Promise<unknown> {
  return application.finish(job, (held, token) => held.moveToCompleted(value, token, fetchNext));
}

function fail(job: Job, application: Application, isFinal: boolean, fetchNext = false): Promise<unknown> {
  const error = Object.assign(isFinal ? new UnrecoverableError("final") : new Error("broken"), { stack: "stack" });
  return application.finish(job, (held, token) => held.moveToFailed(error, token, fetchNext));
}

const adding = [
  onQueue(16, "add", [data, jobOptions], (queue, value, options) => queue.add("job", value, options)),
  onQueue(3, "addBulk", [fc.array(jobOptions, { maxLength: 4 })], (queue, all) =>
    queue.addBulk(all.map((opts) => ({ name: "bulk", data: {}, opts }))),
  ),
  step(6, "addFlow", [flow(2), fc.nat(999)], (application, tree, id) => application.flows.add(named(tree, `f${id}`))),
  onJob(2, "addChild", ["active", "waiting-children"], [queueName, onFailure], (job, application, name, options) =>
    application.lines[name].queue.add(
      "child",
      {},
      { ...options, parent: { id: job.id!, queue: job.queueQualifiedName } },
    ),
  ),
];

const working = [
  step(14, "fetch", [queueName], (application, name) => application.fetch(name)),
  step(10, "fetchAndComplete", [queueName, data], async (application, name, value) => {
    const job = await application.fetch(name);
    return job && complete(job, application, value);
  }),
  step(10, "fetchAndFail", [queueName, flag], async (application, name, isFinal) => {
    const job = await application.fetch(name);
    return job && fail(job, application, isFinal);
  }),
  onJob(5, "complete", ["active"], [data, flag], complete),
  onJob(4, "fail", ["active"], [flag, flag], fail),
  onJob(1, "completeWithOtherToken", ["active"], [], (job) => job.moveToCompleted(1, "other", false)),
  onJob(1, "extendLock", ["active"], [], (job, application) => job.extendLock(application.token(job), HOUR_MS)),
  onJob(
    2,
    "moveToWait",
    ["active"],
    [],
    async (job, application) => (await job.moveToWait(application.token(job))) > 0,
  ),
  onJob(2, "moveToDelayed", ["active"], [delayMs], (job, application, ms) =>
    job.moveToDelayed(Date.now() + ms, application.token(job)),
  ),
  onJob(2, "moveToWaitingChildren", ["active"], [], (job, application) =>
    job.moveToWaitingChildren(application.token(job)),
  ),
];

const changing = [
  onJob(2, "updateData", STATES, [data], (job, _, value) => job.updateData(value)),
  onJob(2, "updateProgress", ["active"], [one(50, "half", { done: 1 })], (job, _, value) => job.updateProgress(value)),
  onJob(3, "log", ["active"], [one("one", "twö", "")], async (job, _, row) => [
    await job.log(row),
    await job.log("next"),
  ]),
  onJob(1, "clearLogs", ["active"], [one(undefined, 1)], (job, _, keep) => job.clearLogs(keep)),
  onJob(2, "promote", ["delayed"], [], (job) => job.promote()),
  onJob(2, "changeDelay", ["delayed"], [delayMs], (job, _, ms) => job.changeDelay(ms)),
  onJob(2, "changePriority", ["waiting", "prioritized", "delayed"], [one(0, 1, 2), flag], (job, _, priority, lifo) =>
    job.changePriority({ priority, lifo }),
  ),
  onJob(2, "retry", ["failed"], [flag], (job, _, reset) =>
    job.retry("failed", { resetAttemptsMade: reset, resetAttemptsStarted: reset }),
  ),
  onJob(1, "retryCompleted", ["completed"], [], (job) => job.retry("completed")),
  onJob(3, "remove", STATES, [flag], (job, _, removeChildren) => job.remove({ removeChildren })),
  onJob(1, "removeChildDependency", ["waiting"], [], (job) => job.removeChildDependency()),
  onJob(1, "removeUnprocessedChildren", ["waiting-children"], [], (job) => job.removeUnprocessedChildren()),
];

/** Redis removes waiting jobs newest first, and mufakat oldest first. The parents that this releases differ in order too. */
async function mayReleaseSeveral(queue: Queue): Promise<boolean> {
  const children = (await queue.getWaiting()).filter(({ parent }) => parent && parent.queueKey !== queue.qualifiedName);
  return new Set(children.map(({ parentKey }) => parentKey)).size > 1;
}

/** The newest BullMQ and mufakat keep the priorities of these jobs. On Redis, the oldest puts them in `waiting`. */
async function hasPriorities(queue: Queue, state: JobState): Promise<boolean> {
  return (await queue.getJobs([state])).some(({ priority }) => priority > 0);
}

const managing = [
  onQueue(1, "pause", [], (queue) => queue.pause()),
  onQueue(3, "resume", [], (queue) => queue.resume()),
  onQueue(1, "drain", [flag], async (queue, delayed) => {
    if (await mayReleaseSeveral(queue)) return;
    // Do not drain while a scheduler's job waits. Redis tries to keep that job, but may keep the id of a removed job
    // instead.
    if ((await queue.getWaiting()).every((job) => job.repeatJobKey === undefined)) await queue.drain(delayed);
  }),
  onQueue(
    3,
    "clean",
    [one(0, 2_000), one(0, 1, 2), one("completed", "failed", "wait", "prioritized", "delayed", "active")],
    // Only finished states get a limit. In the others, Redis also counts the jobs that it keeps towards the limit.
    async (queue, graceMs, limit, state) => {
      if (state === "wait" && (await mayReleaseSeveral(queue))) return [];
      return (await queue.clean(graceMs, state === "completed" || state === "failed" ? limit : 0, state)).toSorted();
    },
  ),
  onQueue(2, "retryJobs", [one("failed", "completed"), one(1, 1_000)], async (queue, state, count) => {
    if (!(await hasPriorities(queue, state))) await queue.retryJobs({ state, count });
  }),
  onQueue(1, "promoteJobs", [one(1, 1_000)], async (queue, count) => {
    if (!(await hasPriorities(queue, "delayed"))) await queue.promoteJobs({ count });
  }),
  onQueue(1, "setGlobalConcurrency", [one(0, 1, 3)], async (queue, max) => {
    await (max === 0 ? queue.removeGlobalConcurrency() : queue.setGlobalConcurrency(max));
  }),
  onQueue(1, "setGlobalRateLimit", [one(0, 4)], async (queue, max) => {
    await (max === 0 ? queue.removeGlobalRateLimit() : queue.setGlobalRateLimit(max, HOUR_MS));
  }),
  onQueue(1, "removeRateLimitKey", [], (queue) => queue.removeRateLimitKey()),
  onQueue(1, "removeDeduplicationKey", [one("d", "e", "f")], (queue, id) => queue.removeDeduplicationKey(id)),
  onQueue(
    3,
    "upsertJobScheduler",
    [
      schedulerId,
      one(
        { every: 2_000 },
        { every: 5_000, limit: 2 },
        { pattern: "*/2 * * * * *" },
        { pattern: "0 9 * * *", tz: "Asia/Jakarta", immediately: true },
      ),
      some<JobsOptions>(...RUNNING),
    ],
    (queue, id, repeat, opts) => queue.upsertJobScheduler(id, repeat, { name: "tick", data: { id }, opts }),
  ),
  onQueue(1, "removeJobScheduler", [schedulerId], (queue, id) => queue.removeJobScheduler(id)),
];

const reading = [
  onQueue(3, "readQueue", [], (queue) =>
    Promise.all([
      queue.getJobCounts(),
      queue.count(),
      queue.getCountsPerPriority([0, 1, 2]),
      queue.isPaused(),
      queue.isMaxed(),
      queue.getMeta(),
      queue.getGlobalConcurrency(),
      queue.getGlobalRateLimit(),
      queue.getRateLimitTtl().then(Math.sign),
      queue.getMetrics("completed"),
      queue.getMetrics("failed"),
      queue.exportPrometheusMetrics(),
      ...["d", "e", "f", "g", "h"].map((id) => queue.getDeduplicationJobId(id)),
    ]),
  ),
  onQueue(
    3,
    "getRanges",
    [
      fc.subarray(
        STATES.filter((state) => state !== "active"),
        { minLength: 1 },
      ),
      ...range,
      flag,
    ],
    (queue, ...inputs) => queue.getRanges(...inputs),
  ),
  // Compare only the due times, because Redis sorts schedulers with the same due time by id and mufakat does not.
  onQueue(2, "readSchedulers", [schedulerId, ...range, flag], async (queue, id, ...inputs) => [
    await queue.getJobScheduler(id),
    (await queue.getJobSchedulers(...inputs)).map(({ next }) => next),
    await queue.getJobSchedulersCount(),
  ]),
  onJob(3, "readJob", STATES, [...range, flag], (job, application, ...inputs) =>
    Promise.all([
      application.queueOf(job).getJob(job.id!),
      application.queueOf(job).getJobLogs(job.id!, ...inputs),
      job.getState(),
      ...[job.isWaiting(), job.isDelayed(), job.isActive(), job.isWaitingChildren(), job.isCompleted(), job.isFailed()],
    ]),
  ),
  // Redis returns a job's children in no particular order.
  onJob(4, "readChildren", ["waiting-children", "waiting"], [], async (job, application) => {
    const { unprocessed, failed, ...others } = await job.getDependencies();
    const tree = await application.flows.getFlow({ id: job.id!, queueName: job.queueName, prefix: job.prefix });
    const page = await application.queueOf(job).getDependencies(job.id!, "pending", 0, -1);
    return [
      others,
      [unprocessed, failed, tree?.children?.map((child) => child?.job.id), page.items.map(({ id }) => id)].map((ids) =>
        ids?.toSorted(),
      ),
      await job.getDependenciesCount(),
      await job.getChildrenValues(),
      await job.getIgnoredChildrenFailures(),
    ];
  }),
];

export const steps: fc.Arbitrary<Step> = fc.oneof(...adding, ...working, ...changing, ...managing, ...reading);

export const workerSettings: fc.Arbitrary<WorkerSettings> = some<WorkerSettings>(
  { name: "worker" },
  { metrics: { maxDataPoints: 10 } },
  { removeOnComplete: { count: 2 } },
  { removeOnFail: { count: 1 } },
  { limiter: { max: 6, duration: HOUR_MS } },
);
