/** Tests the guarantees that every public method gives. A new method does not compile until it has a row here. */
import { describe, expect, mock, test } from "bun:test";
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
  Store,
  Topic,
} from "../../../../src/library/client/index.ts";
import {
  connect,
  connectPublisher,
  handlePush,
  RawJson,
  RetryLaterError,
  verifyReceipt,
} from "../../../../src/library/client/index.ts";
import { keyvStore } from "../../../../src/library/keyv/index.ts";
import { createAdapter } from "../../../../src/library/socket-io/index.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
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
  store: undefined,
  jobQueue: undefined,
  jobQueues: (cluster, options) => cluster.jobQueues(options),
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
  resign: (cluster, options) => (cluster.election("e").resign as (given: object) => unknown)(options),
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
const ofStore: Calls<Store> = {
  get: (cluster, options) => cluster.store("s").get("k", options),
  read: (cluster, options) => cluster.store("s").read("k", options),
  readMany: (cluster, options) => cluster.store("s").readMany(["k"], options),
  set: (cluster, options) => cluster.store("s").set("k", 1, options),
  delete: (cluster, options) => cluster.store("s").delete("k", options),
  increment: (cluster, options) => cluster.store("s").increment("k", 1, options),
  update: (cluster, options) => cluster.store("s").update("k", () => 1, options),
  list: (cluster, options) => first(cluster.store("s").list(options)),
  listen: (cluster, options, handler) => cluster.store("s").listen(handler, options),
  transaction: (cluster, options) => cluster.store("s").transaction().set("k", 1).commit(options),
  stats: (cluster, options) => cluster.store("s").stats(options),
  drop: (cluster, options) => cluster.store("s").drop(options),
};
const ofJobQueue: Calls<JobQueue> = {
  add: (cluster, options) => cluster.jobQueue("q").add("n", 1, options),
  addBatch: (cluster, options) => cluster.jobQueue("q").addBatch([{ name: "n", data: 1 }], options),
  get: (cluster, options) => cluster.jobQueue("q").get("1", options),
  result: (cluster, options) => cluster.jobQueue("q").result("1", options),
  search: (cluster, options) => first(cluster.jobQueue("q").search(options)),
  addFlow: (cluster, options) => cluster.jobQueue("q").addFlow({ name: "n", data: 1 }, options),
  children: (cluster, options) => cluster.jobQueue("q").children("1", options),
  logs: (cluster, options) => cluster.jobQueue("q").logs("1", options),
  log: (cluster, options) => cluster.jobQueue("q").log("1", "row", options),
  setData: (cluster, options) => cluster.jobQueue("q").setData("1", 1, options),
  retry: (cluster, options) => cluster.jobQueue("q").retry("1", options),
  promote: (cluster, options) => cluster.jobQueue("q").promote("1", options),
  cancel: (cluster, options) => cluster.jobQueue("q").cancel("1", options),
  remove: (cluster, options) => cluster.jobQueue("q").remove("1", options),
  errors: (cluster, options) => cluster.jobQueue("q").errors(options),
  retryMatches: (cluster, options) => cluster.jobQueue("q").retryMatches(options),
  removeMatches: (cluster, options) => cluster.jobQueue("q").removeMatches(options),
  pause: (cluster, options) => cluster.jobQueue("q").pause(options),
  resume: (cluster, options) => cluster.jobQueue("q").resume(options),
  stats: (cluster, options) => cluster.jobQueue("q").stats(options),
  history: (cluster, options) => cluster.jobQueue("q").history(options),
  setScheduler: (cluster, options) => cluster.jobQueue("q").setScheduler("s", options),
  schedulers: (cluster, options) => cluster.jobQueue("q").schedulers(options),
  restartScheduler: (cluster, options) => cluster.jobQueue("q").restartScheduler("s", options),
  removeScheduler: (cluster, options) => cluster.jobQueue("q").removeScheduler("s", options),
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
  connectPublisher: (_, options) => connectPublisher("a:1", options).close(),
  "worker.stop": (cluster, options, handler) => cluster.queue("q").work(handler).stop(options),
  "a message of publishBatch": (cluster, options) => cluster.queue("q").publishBatch([{ data: 1, ...options }]),
  "an event of publishBatch": (cluster, options) => cluster.topic("t").publishBatch([{ data: 1, ...options }]),
  "a transaction": (cluster, options) => cluster.store("s").transaction(options).set("k", 1).commit(),
  "transaction.set": (cluster, options) => cluster.store("s").transaction().set("k", 1, options).commit(),
  "transaction.delete": (cluster, options) => cluster.store("s").transaction().delete("k", options).commit(),
  "transaction.increment": (cluster, options) => cluster.store("s").transaction().increment("k", 1, options).commit(),
  "transaction.publish": (cluster, options) => cluster.store("s").transaction().publish("q", 1, options).commit(),
  "transaction.add": (cluster, options) => cluster.store("s").transaction().add("q", "n", 1, options).commit(),
  "a job of addBatch": (cluster, options) => cluster.jobQueue("q").addBatch([{ name: "n", data: 1, ...options }]),
  "a child of addFlow": (cluster, options) =>
    cluster.jobQueue("q").addFlow({ name: "n", data: 1, children: [{ name: "n", data: 1, ...options }] }),
  "a job's backoff": (cluster, options) => cluster.jobQueue("q").add("n", 1, { backoff: { delayMs: 1, ...options } }),
  "a lock of lockAll": (cluster, options) => cluster.lockAll([{ name: "l", ...options }]),
  verifyReceipt: (_, options) => verifyReceipt("{}", "{}", options),
  "hono withLock": (cluster, options) => new Hono().use(withLock(cluster, "l", options)),
  "hono requireFence": (cluster, options) => new Hono().use(requireFence(cluster, "r", options)),
  rateLimit: (cluster, options) => cluster.rateLimit("r", { ...RATE, ...options }).take("k"),
  "the settings of a queue": (cluster, options) => cluster.queue("q").configure(options),
  "the settings of a topic": (cluster, options) => cluster.topic("t").configure(options),
  "an identity": ({ ledger }, options) => ledger.submit({}, { identity: { client: "c", timestamp: 1, ...options } }),
  nearCache: (_, options) => connect("a:1", { nearCache: options }).close(),
  RetryLaterError: (_, options) => new RetryLaterError("Busy.", { delayMs: 1, ...options }),
  handlePush: (_, options, handler) => handlePush(new Request("http://a"), { secret: SECRET, ...options }, handler),
  memoryCluster: (_, options) => memoryCluster(options).close(),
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
  store: ofStore,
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

/** The nodes refuse every request, so that each call ends at once. */
async function attempt(call: Call, options: unknown): Promise<{ message: string; sent: unknown[] }> {
  const { cluster, end, sent } = scripted({ a: "forbidden", b: "down", c: "down" });
  let requests = 0;
  const result = await end(
    settled(() => call(cluster, options as object, () => {})).finally(() => (requests = sent.length)),
  );
  return { message: String(result), sent: sent.slice(0, requests) };
}

describe("an unknown option", () => {
  const all = [...methods, ...Object.entries(others)];

  test.each(all)("is refused by %s before it sends anything", async (_, call) => {
    expect(await attempt(call, { surplus: 1 })).toEqual({ message: expect.stringContaining('"surplus"'), sent: [] });
  });

  test.each(all)("counts as absent in %s if it is undefined", async (_, call) => {
    expect((await attempt(call, { surplus: undefined })).message).not.toContain("surplus");
  });

  test.each([
    ["delay", "delayMs", ofQueue.publish],
    ["delaySeconds", "delayMs", ofQueue.publish],
    ["dedupe_id", "dedupeId", ofQueue.publish],
    ["prioirty", "priority", ofQueue.publish],
    ["key", "keys", ofTopic.listen],
    ["ttl", "ttlMs", ofCache.set],
    ["timeout", "timeoutMs", ofCluster.lock],
    ["wait", "waitMs", ofCluster.lock],
    ["websocket", "WebSocket", others["connect"]],
  ])("%s is taken for %s", async (name, meant, call) => {
    expect((await attempt(call!, { [name]: 1 })).message).toContain(`did you mean ${meant}?`);
  });

  test.each([
    ["dedupeId", ofTopic.publish],
    ["dryRun", ofQueue.purge],
    ["ttl", ofQueue.push],
  ])("%s gets no suggestion, because no name is close", async (name, call) => {
    expect((await attempt(call!, { [name]: 1 })).message).not.toContain("did you mean");
  });

  test.each([
    ["inherited", Object.create({ dryRun: true })],
    ["in a Map", new Map([["dryRun", true]])],
    ["a getter of a class", Object.create(Object.defineProperty({}, "dryRun", { get: () => true }))],
  ])("is found if it is %s", async (_, options) => {
    expect((await attempt(ofQueue.purge!, options)).message).toContain('"dryRun"');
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
      expect((await attempt(call!, options)).message).toContain("forbidden");
    }
  });
});

describe("an argument in place of the options", () => {
  test.each([["dead"], [5_000], [0], [true], [["dead"]], [new Date(0)], [AbortSignal.abort()], [() => {}]])(
    "is refused if it is %p",
    async (given) => {
      for (const call of [ofQueue.purge, ofQueue.publish, ofQueue.redrive, ofCache.delete, ofCluster.tryLock]) {
        expect(await attempt(call!, given)).toEqual({ message: expect.stringContaining("an object"), sent: [] });
      }
    },
  );

  test.each([[false], [null], [""]])("counts as absent if it is %p, as after `condition && options`", async (given) => {
    expect((await attempt(ofQueue.purge!, given)).sent).toHaveLength(1);
  });

  test.each([[5_000], ["5s"], [true], [{ timeout: 5_000 }]])("is refused by close if it is %p", async (given) => {
    expect((await attempt(ofCluster.close!, given)).message).toContain("close");
  });

  test("is refused after the options", async () => {
    const call: Call = (cluster, options) =>
      (cluster.queue("q").publish as (...args: unknown[]) => unknown)("name", {}, options);
    expect((await attempt(call, { delayMs: 1 })).sent).toEqual([]);
  });

  test("is refused by connect after its options", () => {
    expect(() => connect({} as never, { timeoutMs: 1 })).toThrow("one object");
  });

  const HANDLES = [
    ["queue"],
    ["jobQueue"],
    ["topic"],
    ["store"],
    ["cache"],
    ["cacheNamespace"],
    ["election"],
    ["semaphore", 2],
  ] as const;

  test.each(HANDLES)("is refused by %s, which only makes a handle", async (method, ...more) => {
    await using cluster = memoryCluster();
    const make = cluster[method] as (...args: unknown[]) => unknown;
    for (const given of [{ ttlMs: 5 }, "text", () => {}]) {
      expect(() => make("a", ...more, given)).toThrow("takes no options");
    }
  });
});

describe("a method that is passed as a callback", () => {
  test.each(["queue", "jobQueue", "topic", "store", "cache", "cacheNamespace", "election"] as const)(
    "%s maps names",
    (method) => {
      const make = scripted({ a: "ok", b: "ok", c: "ok" }).cluster[method] as (name: string) => unknown;
      expect([...["a", "b"].map(make), ...Array.from(["a", "b"], make)]).toHaveLength(4);
    },
  );

  test.each([
    ["queue", "publish", 1],
    ["queue", "publishBatch", [{ data: 1 }]],
    ["queue", "unschedule", "s"],
    ["topic", "publish", 1],
    ["topic", "publishBatch", [{ data: 1 }]],
    ["topic", "subscribe", "q"],
    ["topic", "unsubscribe", "q"],
    ["store", "get", "k"],
    ["store", "read", "k"],
    ["store", "delete", "k"],
    ["jobQueue", "addBatch", [{ name: "n", data: 1 }]],
    ["jobQueue", "get", "1"],
    ["jobQueue", "result", "1"],
    ["rateLimit", "take", "k"],
    ["rateLimit", "reset", "k"],
    ["cluster", "tryLock", "l"],
    ["ledger", "submit", {}],
    ["ledger", "entry", 1],
  ] as const)("%s.%s takes the items of a list", async (owner, method, item) => {
    const call: Call = (cluster) => {
      const special = { cluster, ledger: cluster.ledger, rateLimit: cluster.rateLimit("r", RATE) };
      const handle: object = owner in special ? special[owner as "ledger"] : cluster[owner as "queue"]("name");
      return Promise.all([item, item].map(Reflect.get(handle, method)));
    };
    expect((await attempt(call, undefined)).message).toContain("forbidden");
  });

  test("pause takes the name of a signal", async () => {
    expect((await attempt(ofQueue.pause!, "SIGUSR2")).sent).toHaveLength(1);
  });

  test.each([
    ["a signal's name", "SIGTERM"],
    ["an exit code", 0],
    ["an event", new Event("abort")],
    ["an error", Object.assign(new Error("The program has failed."), { code: 1 })],
    ["a suite of tests", { name: "suite", tasks: [] }],
    ["a server", { version: "5", listen() {} }],
  ])("close takes %s", async (_, given) => {
    expect((await attempt(ofCluster.close!, given)).message).toBe("undefined");
  });
});

describe("a value that has no clear meaning", () => {
  test.each<[string, Call | undefined, unknown]>([
    ["shared", ofCluster.lock, "exclusive"],
    ["shared", ofCluster.lock, {}],
    ["value", ofCluster.lock, NaN],
    ["priority", ofQueue.publish, NaN],
    ["onError", ofQueue.work, console],
    ["retryMs", ofCluster.call, "5s"],
    ["from", ofLedger.entries, NaN],
    ["maxDeliveries", others["the settings of a queue"], NaN],
    ["delayMs", others["RetryLaterError"], "5s"],
    ["delayMs", others["RetryLaterError"], Date.UTC(2027, 0)],
    ["max_messages", (cluster, input) => cluster.call("queues.configure", { queue: "q", ...input }), NaN],
    ["idempotencyKey", (cluster, options) => cluster.call("cache.delete", { key: "k" }, options), "k"],
    ["idempotencyKey", (cluster, options) => cluster.call("queues.receive", { queue: "q" }, options), "k"],
  ])("is refused as %s", async (name, call, value) => {
    expect(await attempt(call!, { [name]: value })).toEqual({ message: expect.stringContaining(name), sent: [] });
  });

  test("is refused as the message of a RetryLaterError if it is the delay", () => {
    for (const given of [5_000, { delayMs: 5_000 }]) {
      expect(() => Reflect.construct(RetryLaterError, [given])).toThrow("delayMs");
    }
  });

  test.each([NaN, null, undefined])(
    "is a missing Retry-After header if a RetryLaterError's delayMs is %p",
    (delayMs) => {
      expect(new RetryLaterError("Busy.", { delayMs } as never).delayMs).toBeNaN();
    },
  );
});

describe.each(["silent", "down", "unroutable", "no_leader"] as const)("while all nodes are %s", (fault) => {
  const LIMIT_MS = 300;
  const WAIT_MS = 1_000;
  /** The simulated clock takes a millisecond for each timer and reply. */
  const SLACK_MS = 10;
  const WAITS = /\.(lock|withLock|lockAll|acquire|with|campaign|result)$/;
  /** `leaders` runs until it is aborted, and the `timeoutMs` of `push` is that of its endpoint. */
  const LASTS = /\.(leaders|push)$/;
  // `close`, `resign` and `work` stop gracefully, and have their own tests.
  const calls = methods.filter(([name]) => !/\.(close|resign|work|workBatch)$/.test(name));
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
