/**
 * Gives each argument and option of each public function the values that JavaScript allows. A value either has the
 * effect of the well-typed value that it stands for, or is refused with `bad_request` before anything is sent.
 * A new method or option does not compile until it has a row here.
 */
import { afterAll, beforeAll, describe, expect, spyOn, test } from "bun:test";
import { readFileSync } from "node:fs";
import { type Context, Hono, type MiddlewareHandler } from "hono";
import { schemaOf } from "../../../routes/http/openapi.ts";
import { registry } from "../../../routes/registry.ts";
import { systemClock } from "../../../src/library/client/clock.ts";
import { cached, type CachedOptions, requireFence, withLock } from "../../../src/library/client/hono.ts";
import { httpTransport } from "../../../src/library/client/http-transport.ts";
import type * as api from "../../../src/library/client/index.ts";
import { connect, MufakatError, RawJson, verifyReceipt } from "../../../src/library/client/index.ts";
import { type SocketClass, socketTransport } from "../../../src/library/client/socket-transport.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { DatabaseId, exactly, except, flag, json, listener, name, number } from "../../support/client/odd-values.ts";
import { optional, type Place, REFUSED, UserId, word } from "../../support/client/odd-values.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

/** An object with a getter for each field. As in a class, none is enumerable. */
function withGetters(fields: Record<string, unknown>): object {
  const getters = Object.entries(fields).map(([name, value]) => [name, { get: () => value }]);
  return Object.defineProperties({}, Object.fromEntries(getters));
}

/** An object with a private id. All members have the same JSON, which shows only the role. */
class Member {
  readonly role = "member";
  readonly #id: string;
  constructor(id: string) {
    this.#id = id;
  }
  get id(): string {
    return this.#id;
  }
}

const transports = ["http", "connection"] as const;
type TransportName = (typeof transports)[number];

let nodes: ProcessCluster;
let genesis: string;
const warn = spyOn(console, "warn");
beforeAll(async () => {
  warn.mockImplementation(() => {});
  nodes = await ProcessCluster.start({ size: 1, ledger: true });
  await nodes.featureLevelRaised();
  genesis = readFileSync(nodes.genesis, "utf8");
  await using cluster = connect(nodes.url("node1"));
  await cluster.ledger.submit({ first: true });
});
afterAll(async () => {
  warn.mockRestore();
  await nodes[Symbol.asyncDispose]();
});

/** The callers of this file ignore the types, as JavaScript does. */
type Untyped = Readonly<Record<string, never>> & Record<"a" | "b" | "c", never>;
type Places<Options> = Record<keyof NonNullable<Options>, Place>;

interface Row {
  /** The positional arguments, as `a`, `b` and `c`. */
  readonly takes?: Partial<Record<"a" | "b" | "c", Place>>;
  readonly options?: Record<string, Place>;
  /** The options that every call gets. */
  readonly always?: object;
  readonly call: (cluster: api.Cluster, args: Untyped, options: never) => unknown;
}
type MethodOf<Api> = { [Name in keyof Api]: Api[Name] extends (...args: never[]) => unknown ? Name : never }[keyof Api];
/** A method has `undefined` if it takes nothing, or returns a handle whose methods have rows. */
type Rows<Api> = Record<MethodOf<Api> & string, Row | undefined>;

/** An argument that only makes each call unique. It has no odd values. */
const ownId: Place = { plain: String, odd: () => [] };
const handler = exactly(() => 7);
const signal = optional(exactly(new AbortController().signal));
const duration = optional(number(20_000));
const limit = except(duration, { Infinity });
const toggle = optional(flag);
const request: Places<api.RequestOptions> = { signal, timeoutMs: duration };
const hold: Places<api.HoldOptions> = {
  ...request,
  waitMs: limit,
  ttlMs: duration,
  within: optional(exactly(undefined)),
};
const lock: Places<api.LockOptions> = { ...hold, shared: toggle, value: optional(name) };
const permit: Places<api.PermitOptions> = { ...hold, permits: optional(number(2)) };
const scheduled = {
  delayMs: duration,
  expiresMs: duration,
  priority: optional(number(5)),
  group: optional(name),
};
const message: Places<api.MessageOptions> = { ...scheduled, dedupeId: optional(name) };
const count = except(optional(number(3)), { Infinity: 0 });
const receipt: Places<api.ReceiptOptions> = {
  ...request,
  genesis: { plain: () => genesis, odd: (id) => except(exactly(genesis), { undefined }).odd(id) },
};

async function released(held: Promise<api.Held | undefined>): Promise<unknown> {
  const { name: heldName, release } = (await held) as api.Lock;
  return [heldName, await release()];
}
const first = async (items: AsyncIterable<unknown>): Promise<unknown> =>
  (await items[Symbol.asyncIterator]().next()).value;
const ignoreResult = (call: Promise<unknown>): Promise<void> => call.then(() => {});

const ofCluster: Rows<api.Cluster> = {
  rateLimit: {
    takes: { a: name, b: name },
    options: { limit: number(5), windowMs: number(20_000) } satisfies Places<api.RateLimitOptions>,
    always: { limit: 5, windowMs: 20_000 },
    call: (cluster, { a, b }, options) => cluster.rateLimit(a, options).take(b, { cost: 0 }),
  },
  jobQueues: {
    options: { ...request, prefix: optional(name) },
    call: (cluster, _, options) => ignoreResult(cluster.jobQueues(options)),
  },
  status: { options: request, call: (cluster, _, options) => ignoreResult(cluster.status(options)) },
  call: {
    // The fields of all operations have a test below.
    takes: { a: word("fences.check"), b: ownId },
    options: {
      ...request,
      idempotencyKey: optional(name),
      repeatable: toggle,
      attemptMs: limit,
      retryMs: limit,
      onSend: optional(handler),
      onWaiting: listener,
    } satisfies Places<api.CallOptions>,
    call: (cluster, { a, b }, options) => cluster.call(a as "fences.check", { resource: b, token: 1 }, options),
  },
  close: {
    options: { timeoutMs: duration } satisfies Places<api.CloseOptions>,
    call: (_cluster, _, options) => connect(nodes.url("node1")).close(options),
  },
  lock: { takes: { a: name }, options: lock, call: (cluster, { a }, options) => released(cluster.lock(a, options)) },
  tryLock: {
    takes: { a: name },
    options: lock,
    call: (cluster, { a }, options) => released(cluster.tryLock(a, options)),
  },
  withLock: {
    takes: { a: name, b: handler },
    options: { ...lock, backgroundRelease: toggle } satisfies Places<api.LockOptions & api.HandlerOptions>,
    call: (cluster, { a, b }, options) => cluster.withLock(a, b, options),
  },
  lockAll: {
    takes: { a: name, b: name, c: toggle },
    options: hold,
    call: (cluster, { a, b, c }, options) => released(cluster.lockAll([a, { name: b, shared: c }], options)),
  },
  claim: {
    takes: { a: name },
    options: { ...request, keepMs: number(20_000) } satisfies Places<api.ClaimOptions>,
    always: { keepMs: 20_000 },
    call: (cluster, { a }, options) => ignoreResult(cluster.claim(a, options)),
  },
  checkFence: {
    takes: { a: name, b: number(7) },
    options: request,
    call: (cluster, { a, b }, options) => cluster.checkFence(a, b, options),
  },
  connectionState: undefined,
  nearCacheStats: undefined,
  semaphore: undefined,
  election: undefined,
  queue: undefined,
  topic: undefined,
  store: undefined,
  jobQueue: undefined,
  cache: undefined,
  cacheNamespace: undefined,
};

const ofSemaphore: Rows<api.Semaphore> = {
  acquire: {
    takes: { a: name, b: number(3) },
    options: permit,
    call: (cluster, { a, b }, options) => released(cluster.semaphore(a, b).acquire(options)),
  },
  with: {
    takes: { a: name, b: number(3), c: handler },
    options: { ...permit, backgroundRelease: toggle },
    call: (cluster, { a, b, c }, options) => cluster.semaphore(a, b).with(c, options),
  },
};

const ofElection: Rows<api.Election> = {
  campaign: {
    takes: { a: name, b: name },
    options: hold,
    call: (cluster, { a, b }, options) => released(cluster.election(a).campaign(b, options)),
  },
  leader: { takes: { a: name }, options: request, call: (cluster, { a }, o) => cluster.election(a).leader(o) },
  leaders: {
    takes: { a: name },
    options: { signal },
    call: (cluster, { a }, options) => first(cluster.election(a).leaders(options)),
  },
  resign: undefined,
};

const onQueue = (call: (queue: api.Queue, options: never) => unknown, options: Row["options"] = request): Row => ({
  takes: { a: name },
  options,
  call: (cluster, { a }, given) => call(cluster.queue(a), given),
});
const ofQueue: Rows<api.Queue> = {
  publish: {
    takes: { a: name, b: json },
    options: { ...request, ...message },
    call: (cluster, { a, b }, options) => ignoreResult(cluster.queue(a).publish(b, options)),
  },
  publishBatch: {
    takes: { a: name, b: exactly([{ data: 1 }]) },
    options: request,
    call: (cluster, { a, b }, options) => ignoreResult(cluster.queue(a).publishBatch(b, options)),
  },
  work: {
    takes: { a: name, b: handler },
    options: {
      concurrency: optional(number(2)),
      prefetch: optional(number(2)),
      visibilityMs: duration,
      handlerTimeoutMs: duration,
      signal,
      onCompleted: listener,
      onDeadLetter: listener,
      onError: listener,
    } satisfies Places<api.WorkOptions>,
    async call(cluster, { a, b }, options) {
      await using worker = cluster.queue(a).work(b, options);
      await eventually(() => worker.health().state === "working", { what: "the worker starts", intervalMs: 1 });
    },
  },
  workBatch: {
    takes: { a: name, b: handler },
    options: { size: number(2), waitMs: duration, concurrency: optional(number(2)) },
    always: { size: 2 },
    async call(cluster, { a, b }, options) {
      await using worker = cluster.queue(a).workBatch(b, options);
      await eventually(() => worker.health().state === "working", { what: "the worker starts", intervalMs: 1 });
    },
  },
  drain: onQueue((queue, options) => queue.drain(() => {}, options), { ...request, concurrency: optional(number(2)) }),
  // The queue is empty, so nothing is sent.
  push: {
    takes: { a: name },
    options: { ...request, concurrency: optional(number(2)) },
    always: { url: "http://127.0.0.1:3000/", secret: `whsec_${"A".repeat(32)}` },
    call: (cluster, { a }, options) => ignoreResult(cluster.queue(a).push(options)),
  },
  pushStatus: onQueue((queue, options) => ignoreResult(queue.pushStatus(options))),
  stopPush: onQueue((queue, options) => ignoreResult(queue.stopPush(options))),
  workers: onQueue((queue, options) => queue.workers(options)),
  stats: onQueue((queue, options) => queue.stats(options)),
  configure: {
    takes: { a: name, b: exactly({ maxDeliveries: 2 }) },
    options: request,
    call: (cluster, { a, b }, options) => cluster.queue(a).configure(b, options),
  },
  pause: onQueue((queue, options) => queue.pause(options)),
  resume: onQueue((queue, options) => queue.resume(options)),
  purge: onQueue((queue, options) => queue.purge(options), { ...request, part: optional(word("dead")) }),
  deadLetters: onQueue((queue, options) => first(queue.deadLetters(options))),
  redrive: onQueue((queue, options) => queue.redrive(options), {
    ...request,
    max: except(optional(number(5)), { Infinity: undefined }),
  }),
  schedule: {
    takes: { a: name, b: name },
    always: { cron: "0 3 1 1 *", data: 1 },
    options: {
      ...request,
      ...scheduled,
      data: json,
      cron: except(word("0 4 1 1 *"), { null: undefined, undefined }),
      everyMs: duration,
      zone: optional(word("Asia/Jakarta")),
      missed: optional(word("skip")),
      overlap: optional(word("skip")),
    } satisfies Places<api.ScheduleOptions<unknown>>,
    async call(cluster, { a, b }, given: api.ScheduleOptions<unknown>) {
      // A schedule has either `cron` or `everyMs`.
      const other = given?.everyMs ? { cron: undefined } : (given?.cron ?? undefined) === undefined && { everyMs: 1e9 };
      const options = other && !(given instanceof Promise) ? { ...given, ...other } : given;
      await cluster.queue(a).schedule(b, options);
      await cluster.queue(a).unschedule(b);
    },
  },
  unschedule: {
    takes: { a: name, b: name },
    options: request,
    call: (cluster, { a, b }, options) => cluster.queue(a).unschedule(b, options),
  },
};

const ofTopic: Rows<api.Topic> = {
  publish: {
    takes: { a: name, b: json },
    options: { ...request, key: optional(name) },
    call: (cluster, { a, b }, options) => ignoreResult(cluster.topic(a).publish(b, options)),
  },
  publishBatch: {
    takes: { a: name, b: exactly([{ data: 1 }]) },
    options: request,
    call: (cluster, { a, b }, options) => ignoreResult(cluster.topic(a).publishBatch(b, options)),
  },
  listen: {
    takes: { a: name, b: handler },
    options: request,
    call: async (cluster, { a, b }, options) => (await cluster.topic(a).listen(b, options)).close(),
  },
  subscribe: {
    takes: { a: name, b: name },
    options: request,
    call: (cluster, { a, b }, options) => cluster.topic(a).subscribe(b, options),
  },
  unsubscribe: {
    takes: { a: name, b: name },
    options: { ...request, dropBacklog: toggle },
    call: (cluster, { a, b }, options) => ignoreResult(cluster.topic(a).unsubscribe(b, options)),
  },
  configure: {
    takes: { a: name, b: exactly({ retentionMs: 60_000 }) },
    options: request,
    call: (cluster, { a, b }, options) => cluster.topic(a).configure(b, options),
  },
  stats: {
    takes: { a: name },
    options: request,
    call: (cluster, { a }, options) => ignoreResult(cluster.topic(a).stats(options)),
  },
};

const ifVersion = word("none");
const storeValue = except(json, { NaN: REFUSED, Infinity: REFUSED, "-Infinity": REFUSED });
const onStore = (
  call: (store: api.Store, key: never, options: never) => unknown,
  options: Row["options"] = {},
): Row => ({
  takes: { a: name, b: name },
  options: { ...request, ...options },
  call: (cluster, { a, b }, given) => call(cluster.store(a), b, given),
});
const ofStore: Rows<api.Store> = {
  get: onStore((store, key, options) => store.get(key, options)),
  read: onStore((store, key, options) => store.read(key, options)),
  readMany: onStore((store, key, options) => store.readMany([key], options)),
  set: {
    takes: { a: name, b: name, c: storeValue },
    options: { ...request, ttlMs: limit, ifVersion },
    call: (cluster, { a, b, c }, options) => ignoreResult(cluster.store(a).set(b, c, options)),
  },
  delete: onStore((store, key, options) => store.delete(key, options), { ifVersion }),
  increment: onStore((store, key, options) => ignoreResult(store.increment(key, 1, options)), { ttlMs: limit }),
  update: onStore((store, key, options) => store.update(key, () => 1, options), { ttlMs: limit }),
  list: {
    takes: { a: name },
    options: { ...request, prefix: optional(name), after: optional(name), before: optional(name), reverse: toggle },
    call: (cluster, { a }, options) => first(cluster.store(a).list(options)),
  },
  listen: {
    takes: { a: name, b: listener },
    options: { ...request, prefix: optional(name), onError: listener },
    call: async (cluster, { a, b }, options) => (await cluster.store(a).listen(b, options)).close(),
  },
  transaction: {
    takes: { a: name, b: name, c: storeValue },
    options: { dedupeId: optional(name) },
    call: (cluster, { a, b, c }, options) => ignoreResult(cluster.store(a).transaction(options).set(b, c).commit()),
  },
  stats: { takes: { a: name }, options: request, call: (cluster, { a }, options) => cluster.store(a).stats(options) },
  drop: { takes: { a: name }, options: request, call: (cluster, { a }, options) => cluster.store(a).drop(options) },
};
const failOpen: Places<api.NamespaceReadOptions> = { ...request, failOpen: toggle, onFailOpen: listener };
const load: Places<api.LoadOptions> = {
  ...failOpen,
  ttlMs: duration,
  waitMs: limit,
  leaseMs: duration,
  loaderTimeoutMs: limit,
};
const newJob = { delayMs: duration, priority: optional(number(5)), attempts: optional(number(3)) };
/** A method whose first argument is the id of a job or a scheduler, which need not exist. */
function onJob(
  call: (jobs: api.JobQueue, args: Untyped, options: never) => Promise<unknown>,
  options = {},
  c?: Place,
): Row {
  return {
    takes: { a: name, b: name, ...(c && { c }) },
    options: { ...request, ...options },
    call: (cluster, args, given) =>
      call(cluster.jobQueue(args.a), args, given).catch((error: MufakatError) =>
        error.code === "not_found" ? error.code : Promise.reject(error),
      ),
  };
}
function onJobQueue(
  method: "errors" | "retryMatches" | "removeMatches" | "pause" | "resume" | "stats" | "history" | "schedulers",
  options = {},
): Row {
  return {
    takes: { a: name },
    options: { ...request, ...options },
    call: (cluster, { a }, given) => ignoreResult(cluster.jobQueue(a)[method](given)),
  };
}
const ofJobQueue: Rows<api.JobQueue> = {
  addFlow: onJob(
    (jobs, { b, c }, options) =>
      ignoreResult(
        jobs.addFlow({ id: "root", name: b, data: c, children: [{ id: "child", name: b, data: c }] }, options),
      ),
    {},
    json,
  ),
  children: onJob((jobs, { b }, options) => jobs.children(b, options), { kind: optional(word("ignored")) }),
  logs: onJob((jobs, { b }, options) => jobs.logs(b, options)),
  log: onJob((jobs, { b, c }, options) => jobs.log(b, c, options), {}, name),
  setData: onJob((jobs, { b, c }, options) => jobs.setData(b, c, options), {}, json),
  retry: onJob((jobs, { b }, options) => jobs.retry(b, options), { resetAttempts: toggle }),
  promote: onJob((jobs, { b }, options) => jobs.promote(b, options)),
  cancel: onJob((jobs, { b }, options) => jobs.cancel(b, options), { reason: optional(name) }),
  remove: onJob((jobs, { b }, options) => jobs.remove(b, options), { letParentRun: toggle }),
  setScheduler: {
    ...onJob((jobs, { b }, options) => ignoreResult(jobs.setScheduler(b, options)), {
      limit: optional(number(3)),
      name: optional(name),
    }),
    always: { everyMs: 20_000 },
  },
  restartScheduler: onJob((jobs, { b }, options) => jobs.restartScheduler(b, options)),
  removeScheduler: onJob((jobs, { b }, options) => jobs.removeScheduler(b, options)),
  errors: onJobQueue("errors", { error: optional(name) }),
  retryMatches: onJobQueue("retryMatches", { dryRun: toggle, resetAttempts: toggle }),
  removeMatches: { ...onJobQueue("removeMatches", { dryRun: toggle, all: toggle }), always: { text: "needle" } },
  pause: onJobQueue("pause"),
  resume: onJobQueue("resume"),
  stats: onJobQueue("stats"),
  history: onJobQueue("history", { range: optional(word("hour")) }),
  schedulers: onJobQueue("schedulers"),
  add: {
    takes: { a: name, b: name, c: json },
    options: { ...request, ...newJob },
    call: (cluster, { a, b, c }, options) => ignoreResult(cluster.jobQueue(a).add(b, c, options)),
  },
  addBatch: {
    takes: { a: name, b: name, c: json },
    options: request,
    call: (cluster, { a, b, c }, options) =>
      ignoreResult(cluster.jobQueue(a).addBatch([{ name: b, data: c }], options)),
  },
  get: {
    takes: { a: name, b: name },
    options: request,
    call: (cluster, { a, b }, options) => cluster.jobQueue(a).get(b, options),
  },
  result: {
    takes: { a: name, b: name },
    options: { ...request, waitMs: limit } satisfies Places<api.JobResultOptions>,
    call: (cluster, { a, b }, options) =>
      cluster
        .jobQueue(a)
        .result(b, options)
        .catch((error: MufakatError) => (error.code === "not_found" ? error.code : Promise.reject(error))),
  },
  search: {
    takes: { a: name },
    options: { ...request, id: optional(name), name: optional(name), text: optional(name), error: optional(name) },
    call: (cluster, { a }, options) => first(cluster.jobQueue(a).search(options)),
  },
};
const ofCache: Rows<api.CacheKey<unknown>> = {
  get: { takes: { a: name }, options: request, call: (cluster, { a }, options) => cluster.cache(a).get(options) },
  read: { takes: { a: name }, options: request, call: (cluster, { a }, options) => cluster.cache(a).read(options) },
  set: {
    takes: { a: name, b: json },
    options: { ...request, ifVersion: optional(ifVersion), ttlMs: duration } satisfies Places<api.CacheSetOptions>,
    call: (cluster, { a, b }, options) => ignoreResult(cluster.cache(a).set(b, options)),
  },
  delete: {
    takes: { a: name },
    options: {
      ...request,
      ifVersion: optional(ifVersion),
      repeatable: toggle,
    } satisfies Places<api.CacheDeleteOptions>,
    call: (cluster, { a }, options) => cluster.cache(a).delete(options),
  },
  getOrLoad: {
    takes: { a: name, b: handler },
    options: load,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a, b }, options) => cluster.cache(a).getOrLoad(b, options),
  },
};

const tag = except(word("1"), { "a list": "1" });
const marking: Places<api.MarkOptions> = { ...failOpen, tags: optional(tag) };
/** Each call gets a new namespace, so that it sends the same requests. */
const ofNamespace: Rows<api.CacheNamespace<unknown>> = {
  get: {
    takes: { a: name, b: name },
    options: failOpen,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a, b }, options) => cluster.cacheNamespace(a).get(b, options),
  },
  set: {
    takes: { a: ownId, b: name, c: json },
    options: { ...marking, ttlMs: duration, mark: optional(word("none.0")) } satisfies Places<api.NamespaceSetOptions>,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a, b, c }, options) => cluster.cacheNamespace(a).set(b, c, options),
  },
  getOrLoad: {
    takes: { a: ownId, b: name, c: handler },
    options: { ...load, ...marking } satisfies Places<api.NamespaceLoadOptions>,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a, b, c }, options) => cluster.cacheNamespace(a).getOrLoad(b, c, options),
  },
  delete: {
    takes: { a: name },
    options: request,
    call: (cluster, { a }, options) => cluster.cacheNamespace("n").delete(a, options),
  },
  invalidate: {
    takes: { a: tag },
    options: request,
    call: (cluster, { a }, options) => cluster.cacheNamespace("n").invalidate(a, options),
  },
  clear: {
    takes: { a: name },
    options: request,
    call: (cluster, { a }, options) => cluster.cacheNamespace(a).clear(options),
  },
  mark: {
    takes: { a: ownId },
    options: marking,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a }, options) => ignoreResult(cluster.cacheNamespace(a).mark(options)),
  },
  isCurrent: {
    takes: { a: word("none.0") },
    options: marking,
    always: { timeoutMs: 20_000 },
    call: (cluster, { a }, options) => cluster.cacheNamespace("n").isCurrent(a, options),
  },
};

const readEntry = (method: "entry" | "proof"): Row => ({
  takes: { a: number(1) },
  options: receipt,
  call: async (cluster, { a }, options) => (await cluster.ledger[method](a, options)).operation,
});
const ofLedger: Rows<api.Ledger> = {
  submit: {
    takes: { a: json },
    options: {
      ...receipt,
      identity: optional(exactly(undefined)),
      certificate: toggle,
    } satisfies Places<api.SubmitOptions & api.UncertifiedOptions>,
    call: async (cluster, { a }, options) => (await cluster.ledger.submit(a, options)).operation,
  },
  entry: readEntry("entry"),
  proof: readEntry("proof"),
  entries: {
    options: { ...request, from: optional(number(1)) },
    call: (cluster, _, options) => first(cluster.ledger.entries(options)),
  },
  status: { options: request, call: (cluster, _, options) => ignoreResult(cluster.ledger.status(options)) },
};

/** Sends one request through the middleware, and throws the error that the middleware has noted. */
async function through(middleware: MiddlewareHandler, path = "/"): Promise<unknown> {
  let noted: Error | undefined;
  const app = new Hono().use(async (c, next) => void (noted = await next().then(() => c.error)));
  app.get("*", middleware, (c) => c.text("page"));
  const { status } = await app.request(path, { headers: { "Fencing-Token": "7", fence: "8" } });
  if (noted !== undefined) throw noted;
  return status;
}
const { signal: _signal, within: _within, ...routeLock } = lock;
/** A name that a callback returns. Unlike a plain name, it may be a promise. */
const returnedName: Place = { ...name, odd: (id) => except(name, { "a promise": String(id) }).odd(id) };

const others: Record<string, Row> = {
  "the settings of queue.configure": {
    takes: { a: name },
    always: {},
    options: {
      visibilityMs: duration,
      backoffMs: duration,
      maxBackoffMs: duration,
      dedupeWindowMs: duration,
      rateIntervalMs: duration,
      expiresMs: duration,
      maxDeliveries: count,
      maxInFlight: count,
      rateLimit: count,
    } satisfies Partial<Places<api.QueueSettings>>,
    call: (cluster, { a }, settings) => cluster.queue(a).configure(settings),
  },
  "a message of publishBatch": {
    takes: { a: name },
    always: { data: null },
    options: { ...message, data: json } satisfies Places<api.BatchMessage<unknown>>,
    call: (cluster, { a }, each) => ignoreResult(cluster.queue(a).publishBatch([each])),
  },
  "worker.stop": {
    options: { timeoutMs: duration },
    call: (cluster, _, options) =>
      cluster
        .queue("stopped")
        .work(() => {}, { signal: AbortSignal.abort() })
        .stop(options),
  },
  "the identity of ledger.submit": {
    takes: { a: name, b: number(5) },
    call: (cluster, { a, b }) =>
      ignoreResult(cluster.ledger.submit({}, { genesis, identity: { client: a, timestamp: b } })),
  },
  "ledger.entry with a genesis": {
    takes: { a: number(1) },
    call: (cluster, { a }) => ignoreResult(cluster.ledger.entry(a, { genesis })),
  },
  "hono withLock": {
    takes: { a: name },
    options: { ...routeLock, backgroundRelease: toggle } satisfies Places<Parameters<typeof withLock>[2]>,
    call: (cluster, { a }, options) => through(withLock(cluster, a, options)),
  },
  "hono withLock with a function": {
    takes: { a: returnedName },
    call: (cluster, { a }) => through(withLock(cluster, () => a)),
  },
  "hono requireFence": {
    takes: { a: name },
    options: { header: optional(word("fence")), timeoutMs: duration } satisfies Places<
      Parameters<typeof requireFence>[2]
    >,
    call: (cluster, { a }, options) => through(requireFence(cluster, a, options)),
  },
  "hono requireFence with a function": {
    takes: { a: returnedName },
    call: (cluster, { a }) => through(requireFence(cluster, () => a)),
  },
  "hono cached": {
    takes: { a: ownId },
    always: { ttlMs: 20_000, waitMs: 20_000, key: (c: { req: { path: string } }) => c.req.path },
    options: {
      ttlMs: number(20_000),
      vary: except(optional(word("accept")), { "a list": "1" }),
      ignore: except(optional(word("accept")), { "a list": "1" }),
      key: optional(exactly((c: { req: { path: string } }) => c.req.path)),
      tags: optional(tag),
      namespace: optional(name),
      cookies: toggle,
      waitMs: duration,
      failOpen: toggle,
      onError: listener,
    } satisfies Places<CachedOptions>,
    call: (cluster, { a }, options) => through(cached(cluster, options), `/${a as string}`),
  },
  "hono cached with a key": {
    takes: { a: returnedName },
    async call(cluster, { a }) {
      const errors: unknown[] = [];
      await through(cached(cluster, { ttlMs: 20_000, waitMs: 20_000, key: () => a, onError: (e) => errors.push(e) }));
      if (errors.length > 0) throw errors[0];
    },
  },
};

const rows = Object.entries({
  cluster: ofCluster,
  semaphore: ofSemaphore,
  election: ofElection,
  queue: ofQueue,
  topic: ofTopic,
  store: ofStore,
  jobQueue: ofJobQueue,
  cache: ofCache,
  namespace: ofNamespace,
  ledger: ofLedger,
})
  .flatMap(([owner, own]) => Object.entries(own).map(([method, row]) => [`${owner}.${method}`, row] as const))
  .filter((entry): entry is [`${string}.${string}`, Row] => entry[1] !== undefined);

/** These requests are not compared. They depend on timing, and earlier requests already carry all their arguments. */
const IN_BACKGROUND = /\.(release|poll|borrow)$/;
/** Fields that differ between two calls with the same arguments. */
const RANDOM = /^(owner|request_id|fill_token|subscription|wait|storedAtMs)$/;
const FIRST_ID = 770_000_000;

/** A client that notes what it sends. */
class Observed implements AsyncDisposable {
  private static nextId = FIRST_ID;
  readonly cluster: api.Cluster;
  private sent = new Map<string, unknown>();

  constructor(name: TransportName, options?: api.ConnectOptions) {
    const clock = systemClock;
    const open =
      name === "http" ? httpTransport({ clock }) : socketTransport({ clock, WebSocket: WebSocket as SocketClass });
    const transport: api.Transport = async (url, events) => {
      const link = await open(url, events);
      const send = link.send.bind(link);
      link.send = (attempt) => {
        const { name: operation, input, idempotencyKey } = attempt;
        if (!IN_BACKGROUND.test(operation) && !this.sent.has(operation))
          this.sent.set(operation, [input, idempotencyKey]);
        return send(attempt);
      };
      return link;
    };
    this.cluster = connect(nodes.url("node1"), { ...options, transport });
  }

  static newId(): number {
    return (Observed.nextId += 10);
  }

  /** Describes the call's result and first requests, without what is particular to its id. */
  async effectOf(id: number, call: () => unknown): Promise<string> {
    this.sent = new Map();
    const outcome = await Promise.try(call).then(
      (result) => ({ result }),
      (error: unknown) => (error instanceof MufakatError ? error.code : String(error)),
    );
    if (outcome === "bad_request" && this.sent.size === 0) return "refused";
    const steady = (field: string, value: unknown): unknown => {
      if (field === "timeout" && typeof value === "number") return Math.round(value);
      const isRandom = RANDOM.test(field) || (field === "timestamp" && (value as number) > 1e9);
      return isRandom ? undefined : typeof value === "bigint" ? `${value}n` : value;
    };
    return JSON.stringify([outcome, [...this.sent]], steady)
      .replaceAll(/"generation":"[^"]*","since":"\w+"|(?<=:~generation","data":)\d+/g, "MARK")
      .replaceAll(String(id / 10), "ID")
      .replaceAll(/"(http:[\w+/]{43}=|mufakat-\d+)"/g, '"RANDOM"');
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.close();
  }
}

/** @returns a line for each odd value that has neither the effect that it stands for, nor the refusal */
async function faultsOf(client: Observed, { takes = {}, options = {}, always, call }: Row): Promise<string[]> {
  const faults: string[] = [];
  const effectOf = (field: string, valueOf: (id: number) => unknown): Promise<string> => {
    const id = Observed.newId();
    const args = Object.fromEntries(Object.entries(takes).map(([each, { plain }], at) => [each, plain(id + at + 1)]));
    const changed = { [field]: valueOf(id) };
    const given = field === "options" ? changed[field] : field in takes ? always : { ...always, ...changed };
    return client.effectOf(id, () => call(client.cluster, { ...args, ...changed } as Untyped, given as never));
  };
  const whole = except(exactly(always ?? {}), { null: undefined, undefined });
  const places = { ...takes, ...options, ...(Object.keys(options).length > 0 && { options: whole }) };
  for (const [field, { plain, odd }] of Object.entries(places)) {
    const usual = await effectOf(field, plain);
    if (!usual.startsWith("[{")) faults.push(`${field} as its type demands: ${usual}`);
    for (const [at, [label, , meant]] of odd(FIRST_ID).entries()) {
      const wanted = meant === REFUSED ? "refused" : await effectOf(field, (id) => odd(id)[at]![2]);
      const actual = await effectOf(field, (id) => odd(id)[at]![1]);
      if (actual !== wanted) faults.push(`${field} as ${label}: ${actual}, instead of ${wanted}`);
    }
  }
  return faults;
}

describe.each(transports)("over %s", (transport) => {
  test.each([...rows, ...Object.entries(others)])("%s takes odd values", async (_, row) => {
    await using client = new Observed(transport);
    expect(await faultsOf(client, row)).toEqual([]);
  });

  test("connect takes odd values", async () => {
    await using observer = new Observed(transport);
    const hook = (value: unknown): Place => optional(exactly(value));
    const row: Row = {
      always: { transport, name: "shop" },
      options: {
        name: optional(name),
        token: except(hook(undefined), { text: "1" }),
        ca: hook(undefined),
        timeoutMs: duration,
        closeTimeoutMs: duration,
        onConnectionChange: listener,
        onClusterReplaced: listener,
        transport: optional(word(transport)),
        discover: toggle,
        followLeaders: toggle,
        nearCache: hook({ maxBytes: "1000" }),
        parse: hook(JSON.parse),
        stringify: hook(JSON.stringify),
        trace: hook((_: string, call: () => unknown) => call()),
        fetch: hook(fetch),
        WebSocket: hook(WebSocket),
        clock: hook(systemClock),
      } satisfies Places<api.ConnectOptions>,
      async call(_cluster, _, options) {
        await using cluster = connect(nodes.url("node1"), options);
        await cluster.cache("connected").set(1);
        return [cluster.name, await cluster.cache("connected").get(), cluster.nearCacheStats() !== undefined];
      },
    };
    expect(await faultsOf(observer, row)).toEqual([]);
  });

  const open = (options?: api.ConnectOptions): api.Cluster => connect(nodes.url("node1"), { transport, ...options });

  test("a handle keeps its name when the object changes", async () => {
    await using cluster = open();
    const url = new URL(`https://shop.example/${Observed.newId()}`);
    const { href } = url;
    const queue = cluster.queue(url as never);
    url.pathname = "/other";
    await queue.publish(1);
    expect([queue.name, (await cluster.queue(href).stats()).ready]).toEqual([href, 1]);
  });

  test("a nested lock recognizes its name in another object", async () => {
    await using cluster = open();
    const id = Observed.newId();
    await using outer = await cluster.lock(new DatabaseId(id) as never);
    await using inner = await cluster.lock(id as never, { within: outer, waitMs: 0 });
    expect(inner.fencingToken).toBe(outer.fencingToken);
  });

  test.each([
    ["a promise", async (user: string) => user, true],
    ["an id with private fields", (user: string) => new UserId(user), true],
    ["a bigint", (user: string) => BigInt(user), true],
    ["a list", (user: string) => [new UserId(user), 1], true],
    ["an object", (user: string) => ({ user }), true],
    ["a promise in a list", (user: string) => [Promise.resolve(user)], false],
    ["a Map", (user: string) => new Map([[user, 1]]), false],
    ["NaN", (user: string) => Number(`${user}x`), false],
    ["undefined", () => undefined, false],
    ["null", () => null, false],
    ["an object with a symbol", (user: string) => ({ [Symbol("user")]: user }), false],
    ["an object with a hidden member", (user: string) => withGetters({ user }), false],
    ["an invalid Date", (user: string) => [new Date(`never ${user}?`)], false],
    ["an instance with a private id", (user: string) => new Member(user), false],
  ])("cached with vary keeps users apart if key returns %s", async (_, keyOf, isCached) => {
    await using cluster = open();
    const errors: unknown[] = [];
    let runs = 0;
    const middleware = cached(cluster, {
      ttlMs: 60_000,
      waitMs: 20_000,
      vary: ["accept-language"],
      key: (c) => keyOf(c.req.header("user")!) as never,
      onError: (error) => errors.push(error),
    });
    const app = new Hono().get("/", middleware, (c) => (runs++, c.text(c.req.header("user")!)));
    const users = [`${Observed.newId()}`, `${Observed.newId()}`];
    for (const user of [...users, ...users])
      expect(await (await app.request("/", { headers: { user } })).text()).toBe(user);
    expect([runs, errors.length]).toEqual(isCached ? [2, 0] : [4, 4]);
  });

  test("two cached on one route do not wait for each other", async () => {
    await using cluster = open();
    const errors: unknown[] = [];
    const middleware = () => cached(cluster, { ttlMs: 60_000, waitMs: 4_000, onError: (error) => errors.push(error) });
    let runs = 0;
    const app = new Hono().use(middleware()).get("/:id", middleware(), (c) => c.text(`run ${++runs}`));
    const path = `/${Observed.newId()}`;
    for (const _ of [1, 2]) expect(await (await app.request(path)).text()).toBe("run 1");
    expect(errors).toEqual([]);
  });

  test.each([{ vary: ["user"] }, { key: (c: Context) => c.req.header("user")! }])(
    "an outer cached does not share a page that an inner one keeps apart by %p",
    async (apart) => {
      await using cluster = open();
      const options = { ttlMs: 60_000, waitMs: 20_000 };
      const app = new Hono()
        .use(cached(cluster, options))
        .get("/:id", cached(cluster, { ...options, ...apart }), (c) => c.text(c.req.header("user")!));
      const [path, ...users] = [`/${Observed.newId()}`, `${Observed.newId()}`, `${Observed.newId()}`];
      for (const user of users) expect(await (await app.request(path, { headers: { user } })).text()).toBe(user);
    },
  );

  test.each([[[""]], [["user", ""]], [["user", undefined]], [["user", false]]])(
    "cached leaves out the empty names of vary: %p",
    async (vary) => {
      await using cluster = open();
      let runs = 0;
      const middleware = cached(cluster, { ttlMs: 60_000, waitMs: 20_000, vary: vary as never });
      const app = new Hono().get("/:id", middleware, (c) => c.text(`run ${++runs}`));
      const path = `/${Observed.newId()}`;
      for (const _ of [1, 2]) expect(await (await app.request(path)).text()).toBe("run 1");
    },
  );

  test("call sends its input as it was, also if it has to connect first", async () => {
    await using cluster = open();
    const input = { key: "", data: { n: 0 } };
    const keys = [0, 1, 2].map(() => `${Observed.newId()}`);
    const writes = keys.map((key, n) => {
      input.key = key;
      input.data.n = n;
      return cluster.call("cache.write", input);
    });
    await Promise.all(writes);
    expect(await Promise.all(keys.map((key) => cluster.cache(key).get()))).toEqual([{ n: 0 }, { n: 1 }, { n: 2 }]);
  });

  test("middleware keeps the options that it was given, if their object is reused", async () => {
    await using cluster = open();
    const id = `${Observed.newId()}`;
    const caching = { ttlMs: 60_000, waitMs: 20_000, key: (c: Context) => `${id}:${c.req.header("user")}` };
    const locking = { shared: false };
    const app = new Hono()
      .get("/me", cached(cluster, caching), (c) => c.text(c.req.header("user")!))
      .get("/write", withLock(cluster, id, locking), async (c) => {
        return c.json((await cluster.call("locks.inspect", { lock_name: id })).type);
      });
    caching.key = () => id;
    locking.shared = true;
    for (const user of ["ani", "budi"])
      expect(await (await app.request("/me", { headers: { user } })).text()).toBe(user);
    expect(await (await app.request("/write")).json()).toBe("exclusive");
  });

  test("an iterator reads its options when it is created", async () => {
    await using cluster = open();
    const options: { signal?: AbortSignal } = {};
    const letters = cluster.queue(`${Observed.newId()}`).deadLetters(options);
    options.signal = AbortSignal.abort();
    expect(await Array.fromAsync(letters)).toEqual([]);
  });

  test("an object whose JSON is a list counts as that list", async () => {
    await using cluster = open();
    const messages = { toJSON: () => [{ data: 1 }, { data: 2 }] } as never;
    const { ids } = await cluster.call("queues.publishBatch", { queue: `${Observed.newId()}`, messages });
    expect(ids).toHaveLength(2);
  });

  test("a value may be a proxy that throws for symbols", async () => {
    await using cluster = open();
    const entry = cluster.cache(`${Observed.newId()}`);
    const get = (fields: Record<string, number>, name: string | symbol) => {
      if (typeof name === "symbol") throw new ReferenceError("not a variable");
      return fields[name];
    };
    await entry.set(new Proxy({ port: 80 }, { get }));
    expect(await entry.get()).toEqual({ port: 80 });
  });

  test("the in-memory cluster refuses a generator, and takes inherited options", async () => {
    await using cluster = memoryCluster(Object.create({ stringify: () => '"mine"' }) as never);
    expect(() => cluster.queue("q").work(async function* () {} as never)).toThrow("not a generator");
    await cluster.cache("key").set(1);
    expect(await cluster.cache("key").get()).toBe("mine");
  });

  const disguises: [string, (fields: Record<string, unknown>) => never][] = [
    ["inherited", (fields) => Object.create(fields) as never],
    ["getters of a class", (fields) => Object.create(withGetters(fields)) as never],
    ["hidden getters", (fields) => withGetters(fields) as never],
    ["behind a proxy", (fields) => new Proxy({}, { get: (_, name) => fields[name as string] }) as never],
    [
      "behind a proxy that throws for other names",
      (fields) =>
        new Proxy(fields, {
          get(_, name: string) {
            if (name in fields || typeof name === "symbol") return fields[name];
            throw new ReferenceError(name);
          },
        }) as never,
    ],
  ];

  test.each(disguises)("options, settings and fields count if they are %s", async (_, disguised) => {
    await using cluster = open();
    const queue = cluster.queue(`${Observed.newId()}`);
    await queue.publish(1, disguised({ dedupeId: "a" }));
    expect((await queue.publish(1, disguised({ dedupeId: "a" }))).duplicate).toBe(true);
    const settings = { maxDeliveries: 9, visibilityMs: 7_000 };
    expect(await queue.configure(disguised(settings))).toMatchObject(settings);
    await queue.purge(disguised({ part: "dead" }));
    await cluster.call("queues.purge", disguised({ queue: queue.name, part: "dead" }));
    expect((await queue.stats()).ready).toBe(1);
  });

  test("a Map works as options and as settings", async () => {
    await using cluster = open();
    const queue = cluster.queue(`${Observed.newId()}`);
    const once = new Map([["dedupeId", "a"]]) as never;
    await queue.publish(1, once);
    expect((await queue.publish(1, once)).duplicate).toBe(true);
    expect((await queue.configure(new Map([["maxDeliveries", 9]]) as never)).maxDeliveries).toBe(9);
    expect(await queue.purge(new Map([["part", "dead"]]) as never)).toBe(0);
    await expect(queue.purge(new Map([["parts", "dead"]]) as never)).rejects.toThrow("did you mean part?");
  });

  test("options with a private getter work beside one that needs converting", async () => {
    await using cluster = open();
    class Options {
      readonly ttlMs = "5000";
      readonly #signal = undefined;
      get signal(): undefined {
        return this.#signal;
      }
    }
    expect(await cluster.withLock(`${Observed.newId()}`, () => 7, new Options() as never)).toBe(7);
  });

  test.each(disguises.slice(0, 2))("a misspelt purge is refused if its options are %s", async (_, disguised) => {
    await using cluster = open();
    const purged = cluster.queue(`${Observed.newId()}`).purge(disguised({ parts: "dead" }));
    expect(await purged.catch(String)).toContain("did you mean part?");
  });

  test("a generator as a handler, a hole in a batch and a number as the options of redrive are refused", async () => {
    await using cluster = open();
    const queue = cluster.queue(`${Observed.newId()}`);
    const holed = [{ data: 1 }];
    holed[2] = { data: 2 };
    const calls = [
      () => queue.work(async function* () {} as never).stop(),
      () => cluster.withLock(`${Observed.newId()}`, function* () {}),
      () => queue.publishBatch(holed),
      () => queue.redrive(1 as never),
      () => queue.redrive("1" as never),
    ];
    const ends = await Promise.all(calls.map((call) => Promise.try<unknown, []>(call).catch((error) => error.code)));
    expect(ends).toEqual(calls.map(() => "bad_request"));
  });

  test("call reads nested fields, and leaves the user's JSON alone", async () => {
    await using cluster = open();
    const id = Observed.newId();
    const data = { key: null, ttl: "1" };
    const operations = [
      { op: "set", key: id, data, ttl: "60", if_version: null },
      { op: "set", key: id + 1, data: null },
      { op: "get", key: BigInt(id) },
    ];
    const { results } = await cluster.call("cache.batch", { operations } as never);
    expect(JSON.parse(JSON.stringify(results))).toMatchObject([{ key: `${id}` }, { status: "data updated" }, { data }]);
    for (const [operation, input] of [
      ["cache.batch", { operations: [{ op: "set", key: "k", data: 1, ttl: NaN }] }],
      ["cache.write", { key: "k", data: Promise.resolve(1) }],
      ["cache.writeContent", { key: "k", content: { base64: "AA==" } }],
      ["cache.writeContent", { key: "k" }],
      ["locks.list", Promise.resolve({})],
    ] as const) {
      const error = await cluster.call(operation, input as never).catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ code: "bad_request", message: expect.stringContaining("must") });
    }
  });

  test("a wrong RawJson does not break the requests beside it", async () => {
    await using cluster = open();
    const set = async (text: unknown) => cluster.cache(`${Observed.newId()}`).set(new RawJson(text as string));
    const results = await Promise.allSettled([{ a: 1 }, undefined, "\uFEFF1", 12345678901234567890n, "1"].map(set));
    expect(results.map(({ status }) => status)).toEqual([
      "rejected",
      "rejected",
      "fulfilled",
      "fulfilled",
      "fulfilled",
    ]);
  });

  test.each([
    ["dead"],
    [["dead"]],
    [{ dead: true }],
    [{ parts: "dead" }],
    [{ from: "DLQ" }],
    [true],
    [new URLSearchParams("parts=dead")],
  ])("purge(%j) drops no live message", async (given) => {
    await using cluster = open();
    const queue = cluster.queue(`${Observed.newId()}`);
    await queue.publish(1);
    expect(await queue.purge(given as never).catch(String)).toContain("part");
    expect((await queue.stats()).ready).toBe(1);
  });
});

// The near cache is off over HTTP.
test.each(rows.filter(([method]) => method.startsWith("cache.")))(
  "%s takes odd values with a near cache",
  async (_, row) => {
    await using client = new Observed("connection", { nearCache: { maxBytes: 1_000_000 } });
    // A read becomes a tracked copy once the client has a lease.
    const effectOf = client.effectOf.bind(client);
    client.effectOf = async (id, call) => (await effectOf(id, call)).replace(/\["cache\.read",.*?null\]\]/, "");
    expect(await faultsOf(client, row)).toEqual([]);
    expect(client.cluster.nearCacheStats()?.bytes).toBeFinite();
  },
);

test.each([
  ["a URL", (id: number) => new URL(`https://shop.example/${id}`)],
  ["a database id", (id: number) => new DatabaseId(id)],
  ["a number", (id: number) => id],
])("a near cache stays fresh and bounded with %s as the key", async (_, keyOf) => {
  await using cluster = connect(nodes.url("node1"), { nearCache: { maxBytes: 2_000 } });
  const lent = async (id: number): Promise<api.CacheKey<string>> => {
    const entry = cluster.cache<string>(keyOf(id) as never);
    await entry.set("old");
    const { hits } = cluster.nearCacheStats()!;
    await eventually(async () => (await entry.get()) === "old" && cluster.nearCacheStats()!.hits > hits, {
      what: "a hit",
    });
    return entry;
  };
  const written = await lent(Observed.newId());
  await written.set("new");
  expect(await written.get()).toBe("new");
  const deleted = await lent(Observed.newId());
  await deleted.delete();
  expect(await deleted.get()).toBeUndefined();
  for (let more = 0; more < 6; more++) await lent(Observed.newId());
  expect(cluster.nearCacheStats()!.bytes).toBeLessThanOrEqual(2_000);
  expect(cluster.nearCacheStats()!.evictions).toBeGreaterThan(0);
});

// Both transports get the same input, so a transport that only notes it is enough.
test.each(registry.map(({ operation }) => [operation.name, operation] as const))(
  "call reads each field of %s",
  async (operation, { input }) => {
    const sent: unknown[] = [];
    const link = { view: { cluster_id: "c", node_id: "n", members: [], groups: [] }, close() {} };
    await using cluster = connect(nodes.url("node1"), {
      transport: async () => ({
        ...link,
        send: (attempt) => (sent.push(attempt.input), queueMicrotask(() => attempt.resolve({})), () => {}),
      }),
    });
    const places: Record<string, Place> = { string: name, number: number(5), integer: number(5), boolean: flag };
    for (const [field, { type }] of Object.entries(schemaOf(input).properties ?? {})) {
      const place = field === "request_id" ? undefined : places[type as string];
      for (const [label, given, meant] of place ? optional(place).odd(7) : []) {
        const call = cluster.call(operation as "node.status", { [field]: given } as never);
        const actual = await call.then(
          () => (sent.pop() as Record<string, unknown>)[field],
          (error: MufakatError) => (error.message.startsWith(`${field} must be`) ? REFUSED : error),
        );
        expect(actual, `${field} as ${label}`).toBe(meant);
      }
    }
  },
);

test("a refusal names the argument, the value and the remedy", async () => {
  await using cluster = connect(nodes.url("node1"));
  const messages = [
    cluster.cache(Promise.resolve("k") as never).get(),
    cluster.queue(undefined as never).stats(),
    cluster.lock({ id: 1 } as never),
    cluster.lock("l", { ttlMs: "5s" as never }),
    cluster.status({ signal: new AbortController() as never }),
    cluster.cache("k").set(new Set([1])),
  ].map((call) => call.catch((error: Error) => error.message));
  expect(await Promise.all(messages)).toEqual([
    "The key must be text, not a promise: await it first.",
    "The queue's name must be text, not undefined.",
    "The lock's name must be text, not a plain object.",
    'ttlMs must be a finite number, not "5s".',
    "signal must be an AbortSignal, such as controller.signal, not an instance of AbortController.",
    "JSON cannot hold an instance of Set as a value.",
  ]);
});

test.each([NaN, Infinity, -Infinity])("a value of %p is stored as null, as it is inside an object", async (value) => {
  await using cluster = memoryCluster();
  await cluster.cache("set").set(value);
  await cluster.cache("loaded").getOrLoad(() => value);
  await cluster.queue("q").publish(value);
  expect([await cluster.cache("set").get(), await cluster.cache("loaded").get()]).toEqual([null, null]);
  const delivered = Promise.withResolvers<unknown>();
  await using _worker = cluster.queue("q").work(delivered.resolve);
  expect(await delivered.promise).toBeNull();
});

test("the caller's options stay as they are, and keep their methods", async () => {
  await using cluster = memoryCluster();
  class Options {
    readonly concurrency = "2" as never;
    readonly #done: unknown[] = [];
    onCompleted(data: unknown): void {
      this.#done.push(data);
    }
    done(): unknown[] {
      return this.#done;
    }
  }
  const options = Object.freeze(new Options());
  cluster.queue("q").work(() => {}, options);
  await cluster.queue("q").publish(1);
  await cluster.idle();
  expect([options.concurrency, options.done()]).toEqual(["2" as never, [1]]);
});

test("connect takes its addresses in any collection, and mistakes nothing else for its options", async () => {
  const url = nodes.url("node1");
  for (const urls of [new Set([url]), [undefined, new URL(url)], Buffer.from(`\uFEFF${url}\r\n`), Object(url)]) {
    await using cluster = connect(urls as never);
    expect((await cluster.status()).node_id).toBe("node1");
  }
  for (const urls of [Promise.resolve(url), [Promise.resolve(url)], 8001, NaN]) {
    expect(() => connect(urls as never)).toThrow(/node's address/);
  }
});

test("verifyReceipt takes odd values", async () => {
  await using client = new Observed("http");
  const entry = await client.cluster.ledger.entry(1);
  const row: Row = {
    takes: { a: exactly(genesis) },
    options: { parse: optional(exactly(JSON.parse)) },
    call: (_, { a }, options) => verifyReceipt(entry, a, options),
  };
  expect(await faultsOf(client, row)).toEqual([]);
  expect(await verifyReceipt(Promise.resolve(entry), genesis).catch(String)).toContain("await it first");
});

test("an in-memory cluster takes odd values", async () => {
  await using observer = new Observed("http");
  const using = (call: (cluster: ReturnType<typeof memoryCluster>, args: Untyped, options: never) => unknown) =>
    (async (_, args, options) => {
      await using cluster = memoryCluster();
      return await call(cluster, args, options);
    }) satisfies Row["call"];
  const options = { timeoutMs: duration };
  const memoryRows: Row[] = [
    { options, call: (_cluster, _, given) => memoryCluster(given).close() },
    { options, call: using((cluster, _, given) => cluster.connect(given).close()) },
    { options, call: using((cluster, _, given) => cluster.idle(given)) },
    { options, call: using((cluster, _, given) => cluster.close(given)) },
    { takes: { a: number(5) }, call: using((cluster, { a }) => cluster.advance(a)) },
  ];
  for (const row of memoryRows) expect(await faultsOf(observer, row)).toEqual([]);
});
