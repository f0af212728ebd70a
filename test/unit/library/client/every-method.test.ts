/** Tests the guarantees that every public method gives. A new method does not compile until it has a row here. */
import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { Hono } from "hono";
import { cached, pushed, rateLimit, requireFence, withLock } from "../../../../src/library/client/hono.ts";
import type {
  CacheKey,
  CacheNamespace,
  Cluster,
  Election,
  JobQueue,
  Ledger,
  Queue,
  RateLimit,
  Semaphore,
  Topic,
} from "../../../../src/library/client/index.ts";
import { connect, RawJson, verifyReceipt } from "../../../../src/library/client/index.ts";
import { keyvStore } from "../../../../src/library/keyv/index.ts";
import { createAdapter } from "../../../../src/library/socket-io/index.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

/** `handler` is the application's function, for a method that takes one. */
type Call = (cluster: Cluster, options: object, handler: () => unknown) => unknown;
type MethodOf<Api> = { [Name in keyof Api]: Api[Name] extends (...args: never[]) => unknown ? Name : never }[keyof Api];
/** One sample call for each method of an API, or `undefined` if the method takes no options. */
type Calls<Api> = Record<MethodOf<Api> & string, Call | undefined>;

const first = (items: AsyncIterable<unknown>): unknown => items[Symbol.asyncIterator]().next();

const ofCluster: Calls<Cluster> = {
  status: (cluster, options) => cluster.status(options),
  call: (cluster, options) => cluster.call("locks.list", {}, options),
  close: (cluster, options) => cluster.close(options),
  lock: (cluster, options) => cluster.lock("l", options),
  tryLock: (cluster, options) => cluster.tryLock("l", options),
  withLock: (cluster, options, handler) => cluster.withLock("l", handler, options),
  lockAll: (cluster, options) => cluster.lockAll(["l", "m"], options),
  checkFence: (cluster, options) => cluster.checkFence("r", 1, options),
  claim: (cluster, options) => cluster.claim("c", { keepMs: 1_000, ...options }),
  connectionState: undefined,
  semaphore: undefined,
  election: undefined,
  queue: undefined,
  topic: undefined,
  jobQueue: undefined,
  cache: undefined,
  cacheNamespace: undefined,
  nearCacheStats: undefined,
  rateLimit: undefined,
};
const RATE = { limit: 1, windowMs: 1 };
const SECRET = `whsec_${"A".repeat(32)}`;
const ofRateLimit: Calls<RateLimit> = {
  take: (cluster, options) => cluster.rateLimit("r", RATE).take("k", options),
  reset: (cluster, options) => cluster.rateLimit("r", RATE).reset("k", options),
};
const ofSemaphore: Calls<Semaphore> = {
  acquire: (cluster, options) => cluster.semaphore("s", 1).acquire(options),
  with: (cluster, options, handler) => cluster.semaphore("s", 1).with(handler, options),
};
const ofElection: Calls<Election> = {
  campaign: (cluster, options) => cluster.election("e").campaign("v", options),
  leader: (cluster, options) => cluster.election("e").leader(options),
  leaders: (cluster, options) => first(cluster.election("e").leaders(options)),
  resign: undefined,
};
const ofQueue: Calls<Queue> = {
  publish: (cluster, options) => cluster.queue("q").publish(1, options),
  publishBatch: (cluster, options) => cluster.queue("q").publishBatch([{ data: 1 }], options),
  work: (cluster, options, handler) => cluster.queue("q").work(handler, { onError() {}, ...options }).done,
  workBatch: (cluster, options, handler) =>
    cluster.queue("q").workBatch(handler, { size: 2, onError() {}, ...options }).done,
  drain: (cluster, options, handler) => cluster.queue("q").drain(handler, { onError() {}, ...options }),
  push: (cluster, options) => cluster.queue("q").push({ url: "http://a", secret: SECRET, ...options }),
  pushStatus: (cluster, options) => cluster.queue("q").pushStatus(options),
  stopPush: (cluster, options) => cluster.queue("q").stopPush(options),
  workers: (cluster, options) => cluster.queue("q").workers(options),
  stats: (cluster, options) => cluster.queue("q").stats(options),
  configure: (cluster, options) => cluster.queue("q").configure({ maxDeliveries: 1 }, options),
  pause: (cluster, options) => cluster.queue("q").pause(options),
  resume: (cluster, options) => cluster.queue("q").resume(options),
  purge: (cluster, options) => cluster.queue("q").purge(options),
  deadLetters: (cluster, options) => first(cluster.queue("q").deadLetters(options)),
  redrive: (cluster, options) => cluster.queue("q").redrive(options),
  schedule: (cluster, options) => cluster.queue("q").schedule("s", { cron: "* * * * *", data: 1, ...options }),
  unschedule: (cluster, options) => cluster.queue("q").unschedule("s", options),
};
const ofTopic: Calls<Topic> = {
  publish: (cluster, options) => cluster.topic("t").publish(1, options),
  publishBatch: (cluster, options) => cluster.topic("t").publishBatch([{ data: 1 }], options),
  listen: (cluster, options, handler) => cluster.topic("t").listen(handler, options),
  subscribe: (cluster, options) => cluster.topic("t").subscribe("q", options),
  unsubscribe: (cluster, options) => cluster.topic("t").unsubscribe("q", options),
  configure: (cluster, options) => cluster.topic("t").configure({ retentionMs: 1_000 }, options),
  stats: (cluster, options) => cluster.topic("t").stats(options),
};
const ofJobQueue: Calls<JobQueue> = {
  add: (cluster, options) => cluster.jobQueue("q").add("n", 1, options),
  addBatch: (cluster, options) => cluster.jobQueue("q").addBatch([{ name: "n", data: 1 }], options),
  get: (cluster, options) => cluster.jobQueue("q").get("1", options),
  result: (cluster, options) => cluster.jobQueue("q").result("1", options),
  search: (cluster, options) => first(cluster.jobQueue("q").search(options)),
};
const ofCache: Calls<CacheKey<unknown>> = {
  get: (cluster, options) => cluster.cache("k").get(options),
  read: (cluster, options) => cluster.cache("k").read(options),
  set: (cluster, options) => cluster.cache("k").set(1, options),
  delete: (cluster, options) => cluster.cache("k").delete(options),
  getOrLoad: (cluster, options, handler) => cluster.cache("k").getOrLoad(handler, options),
};
const ofNamespace: Calls<CacheNamespace<unknown>> = {
  get: (cluster, options) => cluster.cacheNamespace("n").get("k", options),
  set: (cluster, options) => cluster.cacheNamespace("n").set("k", 1, options),
  getOrLoad: (cluster, options, handler) =>
    cluster.cacheNamespace("n").getOrLoad("k", (_, addTags) => (addTags("t"), handler()), options),
  delete: (cluster, options) => cluster.cacheNamespace("n").delete("k", options),
  invalidate: (cluster, options) => cluster.cacheNamespace("n").invalidate("t", options),
  clear: (cluster, options) => cluster.cacheNamespace("n").clear(options),
  mark: (cluster, options) => cluster.cacheNamespace("n").mark(options),
  isCurrent: (cluster, options) => cluster.cacheNamespace("n").isCurrent("none.0", options),
};
const ofLedger: Calls<Ledger> = {
  submit: ({ ledger }, options) => ledger.submit({}, options),
  entry: ({ ledger }, options) => ledger.entry(1, options),
  proof: ({ ledger }, options) => ledger.proof(1, options),
  entries: ({ ledger }, options) => first(ledger.entries(options)),
  status: ({ ledger }, options) => ledger.status(options),
};
/** Further places that take options. They have no request of their own, so the tests of time limits skip them. */
const others: Record<string, Call> = {
  connect: (_, options) => connect("a:1", options).close(),
  "worker.stop": (cluster, options, handler) => cluster.queue("q").work(handler).stop(options),
  "a message of publishBatch": (cluster, options) => cluster.queue("q").publishBatch([{ data: 1, ...options }]),
  "an event of publishBatch": (cluster, options) => cluster.topic("t").publishBatch([{ data: 1, ...options }]),
  "a job of addBatch": (cluster, options) => cluster.jobQueue("q").addBatch([{ name: "n", data: 1, ...options }]),
  "a job's backoff": (cluster, options) => cluster.jobQueue("q").add("n", 1, { backoff: { delayMs: 1, ...options } }),
  "a lock of lockAll": (cluster, options) => cluster.lockAll([{ name: "l", ...options }]),
  verifyReceipt: (_, options) => verifyReceipt("{}", "{}", options),
  "hono withLock": (cluster, options) => new Hono().use(withLock(cluster, "l", options)),
  "hono requireFence": (cluster, options) => new Hono().use(requireFence(cluster, "r", options)),
  rateLimit: (cluster, options) => cluster.rateLimit("r", { ...RATE, ...options }),
  "hono rateLimit": (cluster, options) => rateLimit(cluster, { ...RATE, key: () => "k", ...options }),
  "hono pushed": (_, options, handler) => pushed({ secret: SECRET, ...options }, handler),
  keyvStore: (cluster, options) => keyvStore(cluster, options),
  createAdapter: (cluster, options) => createAdapter(cluster, options),
  "hono cached": (cluster, options) => new Hono().use(cached(cluster, { ttlMs: 1_000, ...options })),
};

const tables = {
  cluster: ofCluster,
  semaphore: ofSemaphore,
  election: ofElection,
  queue: ofQueue,
  topic: ofTopic,
  jobQueue: ofJobQueue,
  cache: ofCache,
  namespace: ofNamespace,
  rateLimit: ofRateLimit,
  ledger: ofLedger,
};
const methods: [name: string, call: Call][] = Object.entries(tables).flatMap(([owner, calls]) =>
  Object.entries(calls).flatMap(([name, call]): typeof methods => (call ? [[`${owner}.${name}`, call]] : [])),
);
const settled = (run: () => unknown): Promise<unknown> => Promise.try(run).catch((error: unknown) => error);

describe("an unknown option", () => {
  afterEach(() => mock.restore());

  /** Returns the warnings of two calls. The nodes refuse every request, so that each call ends at once. */
  async function warningsOf(call: Call, options: unknown): Promise<unknown[]> {
    const warn = spyOn(console, "warn").mockImplementation(() => {});
    for (let round = 0; round < 2; round++) {
      const { cluster, end } = scripted({ a: "forbidden", b: "down", c: "down" });
      const result = await end(settled(() => call(cluster, options as object, () => {})));
      expect(String(result)).not.toContain("surplus");
    }
    return warn.mock.calls.flat();
  }

  const all = [...methods, ...Object.entries(others)];
  const ofNewJobs = new Set(["jobQueue.add", "a job of addBatch", "a job's backoff"]);

  test.each(all.filter(([name]) => ofNewJobs.has(name)))("is refused by %s", async (_, call) => {
    const { cluster, end } = scripted({ a: "forbidden", b: "down", c: "down" });
    expect(String(await end(settled(() => call(cluster, { surplus: 1 } as object, () => {}))))).toContain('"surplus"');
  });

  test.each(all.filter(([name]) => !ofNewJobs.has(name)))("gets one warning from %s", async (name, call) => {
    expect(await warningsOf(call, { [`surplus ${name}`]: 1 })).toEqual([expect.stringContaining(`"surplus ${name}"`)]);
  });

  test.each([
    ["delay", "delayMs", ofQueue.publish],
    ["dedupe_id", "dedupeId", ofQueue.publish],
    ["prioirty", "priority", ofQueue.publish],
    ["ttl", "ttlMs", ofCache.set],
    ["timeout", "timeoutMs", ofCluster.lock],
    ["wait", "waitMs", ofCluster.lock],
    ["websocket", "WebSocket", others["connect"]],
  ])("%s is taken for %s", async (name, meant, call) => {
    expect(await warningsOf(call!, { [name]: 1 })).toEqual([expect.stringContaining(`known one is "${meant}"`)]);
  });

  test("is not found among known ones that a method passes on", async () => {
    const common = { signal: new AbortController().signal, timeoutMs: 1_000 };
    const lock = { ...common, waitMs: 1, ttlMs: 5_000, shared: false, value: "v" };
    for (const [call, options] of [
      [ofCluster.withLock, lock],
      [ofCluster.tryLock, lock],
      [ofSemaphore.with, { ...common, permits: 1 }],
      [ofQueue.publish, { ...common, delayMs: 1, group: "g" }],
      [ofCache.getOrLoad, { ...common, ttlMs: 1, leaseMs: 1_000 }],
    ] as const) {
      expect(await warningsOf(call!, options)).toEqual([]);
    }
  });

  test("includes a number in place of the options", async () => {
    expect(await warningsOf(ofCache.set!, 5_000)).toEqual([expect.stringContaining("as an object, not a number")]);
  });
});

describe.each(["silent", "down", "unroutable", "no_leader"] as const)("while all nodes are %s", (fault) => {
  const LIMIT_MS = 300;
  const WAIT_MS = 1_000;
  /** The simulated clock takes a millisecond for each timer and reply. */
  const SLACK_MS = 10;
  const WAITS = /\.(lock|withLock|lockAll|acquire|with|campaign|result)$/;
  /** `leaders` runs until it is aborted, and the `timeoutMs` of `push` is that of its endpoint. */
  const LASTS = /\.(leaders|push)$/;
  // `close` and `work` stop gracefully, and have their own tests.
  const calls = methods.filter(([name]) => !/\.(close|work|workBatch)$/.test(name));
  const withHandler = calls.filter(([name]) => /\.(withLock|with|getOrLoad)$/.test(name));

  /** @param isLate the nodes answer until the application's handler runs */
  async function durationMs(call: Call, options: object, abortAtMs: number, isLate: boolean): Promise<number> {
    const { cluster, end, become, clock, outputs } = scripted({ a: "ok", b: "ok", c: "ok" });
    const grant = { lock_name: "l", owner: "o", fencing_token: 1, slots: [0] };
    const fill = { status: "granted", fill_token: "t" };
    Object.assign(outputs, { "locks.acquire": grant, "semaphores.acquire": grant, "cache.beginFill": fill });
    Object.assign(outputs, { "cache.read": { data: RawJson.from("1"), version: "1" } });
    await end(cluster.status());
    const startMs = clock.nowMs;
    const handler = mock(() => (become(fault), 1));
    if (!isLate) handler();
    const controller = new AbortController();
    if (abortAtMs < Infinity) clock.outside(abortAtMs, () => controller.abort());
    await end(settled(() => call(cluster, { ...options, signal: controller.signal }, handler)));
    expect(handler).toHaveBeenCalledTimes(1);
    return clock.nowMs - startMs - SLACK_MS;
  }

  for (const [when, rows] of [
    ["", calls],
    [" after its handler", withHandler],
  ] as const) {
    // The signal of `drain` stops it gracefully, like that of `work`.
    test.each(rows.filter(([name]) => name !== "queue.drain"))(`%s ends with its signal${when}`, async (_, call) => {
      expect(await durationMs(call, {}, LIMIT_MS, when !== "")).toBeLessThanOrEqual(LIMIT_MS);
    });

    test.each(rows.filter(([name]) => !LASTS.test(name)))(`%s keeps its time limit${when}`, async (name, call) => {
      const wait = WAITS.test(name) ? { waitMs: WAIT_MS } : undefined;
      const tookMs = await durationMs(call, { timeoutMs: LIMIT_MS, ...wait }, Infinity, when !== "");
      const confirmMs = name === "queue.drain" ? libraryLimits.drainConfirmMs : 0;
      expect(tookMs).toBeLessThanOrEqual(LIMIT_MS + (wait?.waitMs ?? 0) + confirmMs);
    });
  }
});
