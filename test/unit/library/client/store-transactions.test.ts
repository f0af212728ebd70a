/** The client's transactions, and exactly-once processing with workers and webhooks (rule S3). */
import { describe, expect, mock, test } from "bun:test";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";
import {
  type Cluster,
  DeadLetterError,
  handlePush,
  type Job,
  type Transaction,
} from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { LossyMemory } from "../../../support/client/lossy-memory.ts";
import { BullmqApp } from "../../../support/jobs/bullmq-app.ts";

const DAY_MS = 86_400_000;
const secret = `whsec_${"A".repeat(32)}`;
const range = (length: number) => Array.from({ length }, (_, at) => at);
const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);
/** A queue in another shard than the store `s`. The in-memory cluster has two. */
const FAR = ["a", "b", "c", "d", "e"].find((name) => shardOf(name, 2) !== shardOf("s", 2))!;

describe("a transaction", () => {
  test("changes nothing if a check fails, and names that operation", async () => {
    await using cluster = memoryCluster();
    const commit = cluster.store("s").transaction().set("a", 1).publish("s", 1).check("b", "7").commit();
    expect(await failure(commit)).toMatchObject({ code: "version_mismatch", details: { index: 2, key: "b" } });
    expect(await cluster.store("s").get("a")).toBeUndefined();
    expect((await cluster.queue("s").stats()).ready).toBe(0);
  });

  test.each<[string, (transaction: Transaction, cluster: Cluster) => unknown]>([
    ["cannot be set to undefined", (tx) => tx.set("b", undefined)],
    ['or "none" for a key that must not exist', (tx) => tx.check("b", undefined as never)],
    ["use add instead of publish", (tx, cluster) => tx.publish(cluster.jobQueue("j") as never, 1)],
    ["use publish instead of add", (tx, cluster) => tx.add(cluster.queue("q") as never, "n", 1)],
    ['to a topic has no option "delayMs"', (tx, cluster) => tx.publish(cluster.topic("t"), 1, { delayMs: 1 } as never)],
    ["the delivery that the handler gets after the data", (tx) => tx.ack({ id: 1 } as never)],
    ["mufakat-ack-token", (tx) => tx.ack(new Request("http://shop.invalid"))],
    ["exceeds 750000 bytes", (tx) => tx.publish("q", "x".repeat(750_000))],
  ])("with an invalid operation commits none: %s", async (message, append) => {
    await using cluster = memoryCluster();
    const transaction = cluster.store("s").transaction().set("a", 1);
    append(transaction, cluster);
    const error = await failure(transaction.set("c", 1).commit());
    expect(error).toMatchObject({ message: expect.stringContaining(message), details: { index: 1 } });
    expect((await cluster.store("s").stats()).keys).toBe(0);
  });

  test("takes 128 operations, and no more", async () => {
    await using cluster = memoryCluster();
    const of = (length: number) => range(length).reduce((tx) => tx.increment("n"), cluster.store("s").transaction());
    await of(128).commit();
    expect(await failure(of(129).commit())).toMatchObject({ code: "bad_request", details: { index: 128 } });
  });

  test("commits once, however often commit is called, and then takes no further operation", async () => {
    await using cluster = memoryCluster();
    const transaction = cluster.store("s").transaction().increment("n");
    const [, second] = await Promise.all([transaction.commit(), failure(transaction.commit())]);
    expect([second, await failure(transaction.commit())]).toMatchObject([
      { code: "bad_request" },
      { code: "bad_request" },
    ]);
    expect(() => transaction.increment("n")).toThrow("already called");
    expect(await cluster.store("s").get("n")).toBe(1);
  });

  test("can be committed again after a definite failure", async () => {
    await using cluster = memoryCluster();
    const transaction = cluster.store("s").transaction().increment("stock", -1, { min: 0 });
    await failure(transaction.commit());
    await cluster.store("s").set("stock", 1);
    expect(await transaction.commit()).toMatchObject({ duplicate: false });
  });

  test.each([
    [undefined, { code: "bad_request" }],
    ["id", { duplicate: true }],
  ])("with the dedupe id %p is not applied again after an unknown outcome", async (dedupeId, again) => {
    await using world = new LossyMemory();
    world.once("stores.batch", "heldReply");
    const transaction = world.cluster.store("s").transaction({ dedupeId }).increment("n");
    const first = failure(transaction.commit({ timeoutMs: 200 }));
    await world.pass(300);
    expect(await first).toMatchObject({ outcome: "unknown" });
    expect(await failure(transaction.commit())).toMatchObject(again);
    expect(await world.other.store("s").get("n")).toBe(1);
  });

  test("does not overtake the retry of an earlier one with the same target", async () => {
    await using world = new LossyMemory();
    const seen: unknown[] = [];
    world.other.queue(FAR).work((data) => seen.push(data));
    const commit = (data: number) => world.cluster.store("s").transaction().publish(FAR, data, { group: "g" }).commit();
    world.once("stores.batch", "lostRequest");
    const first = commit(1);
    await world.clock.settled();
    await Promise.all([first, commit(2)]);
    await world.clock.settled();
    expect(seen).toEqual([1, 2]);
  });

  test("adds a job to a BullMQ Queue, with its prefix and default options", async () => {
    const cluster = memoryCluster();
    await using app = new BullmqApp(cluster);
    const defaultJobOptions = { attempts: 5, priority: 2, backoff: 1_500, removeOnFail: { age: 60 } };
    const queue = app.queue("mail", "shop", { defaultJobOptions });
    await cluster.store("s").transaction().add(queue, "welcome", { to: "ani" }, { id: "j", priority: 1 }).commit();
    await cluster.idle();
    const opts = { attempts: 5, priority: 1, backoff: { type: "fixed", delay: 1_500 }, removeOnFail: { age: 60 } };
    expect((await queue.getJob("j"))?.opts).toMatchObject(opts);
  });

  test("refuses a BullMQ Queue with a default option that it cannot apply", async () => {
    const cluster = memoryCluster();
    await using app = new BullmqApp(cluster);
    const queue = app.queue("mail", "bull", { defaultJobOptions: { lifo: true } });
    expect(String(await failure(cluster.store("s").transaction().add(queue, "n", {}).commit()))).toContain('"lifo"');
  });
});

describe("the in-memory cluster", () => {
  test("has forwarded the effects when it is idle", async () => {
    await using cluster = memoryCluster();
    await cluster.store("s").transaction().publish(FAR, 1).add("jobs", "n", {}).commit();
    await cluster.idle();
    expect((await cluster.queue(FAR).stats()).ready).toBe(1);
    expect((await cluster.store("s").stats()).effects).toBe(0);
  });

  test("delivers an effect with a delay of three days when they have passed", async () => {
    await using cluster = memoryCluster();
    const handler = mock();
    cluster.queue(FAR).work(handler);
    await cluster
      .store("s")
      .transaction()
      .publish(FAR, 1, { delayMs: 3 * DAY_MS })
      .commit();
    await cluster.advance(3 * DAY_MS - 60_000);
    expect(handler).not.toHaveBeenCalled();
    await cluster.advance(60_000);
    expect(handler).toHaveBeenCalledTimes(1);
  });

  test("forgets a dedupe id when its window has passed", async () => {
    await using cluster = memoryCluster();
    const commit = () => cluster.store("s").transaction({ dedupeId: "d" }).increment("n").commit();
    await commit();
    await cluster.advance(DAY_MS - 60_000);
    expect((await commit()).duplicate).toBe(true);
    await cluster.advance(60_000);
    expect((await commit()).duplicate).toBe(false);
  });
});

describe("a worker that acks in a transaction", () => {
  const hooks = () => ({ onError: mock(), onDeadLetter: mock(), onCompleted: mock() });

  test.each(["the job", "its token"])("with %s neither repeats nor fails a message after the commit", async (given) => {
    await using cluster = memoryCluster();
    const [queue, store, options] = [cluster.queue("s"), cluster.store("s"), hooks()];
    const thrown = new DeadLetterError("After the commit.");
    queue.work(async (_, job) => {
      await store
        .transaction()
        .increment("runs")
        .ack(given === "the job" ? job : job.ackToken)
        .commit();
      throw thrown;
    }, options);
    await queue.publish(1);
    await cluster.advance(600_000);
    expect(await store.get("runs")).toBe(1);
    expect(await queue.stats()).toMatchObject({ acked: 1, dead: 0, inFlight: 0 });
    expect(options.onDeadLetter).not.toHaveBeenCalled();
    expect(options.onError.mock.calls.map(([error]) => error)).toEqual([thrown]);
  });

  test("does not overtake a commit that its handler has not awaited", async () => {
    await using world = new LossyMemory();
    const { cluster } = world;
    world.once("stores.batch", "held");
    cluster.queue("s").work((_, job) => void cluster.store("s").transaction().increment("runs").ack(job).commit());
    await cluster.queue("s").publish(1);
    await world.clock.settled();
    world.release();
    expect(await cluster.store("s").get("runs")).toBe(1);
  });

  test("reports no lost delivery if it is cut off after the commit", async () => {
    await using world = new LossyMemory();
    const [queue, options, gate] = [world.cluster.queue("s"), hooks(), Promise.withResolvers<void>()];
    world.fate = ({ name }) => (name === "queues.extend" ? "held" : "served");
    const commit = mock((job: Job) => world.cluster.store("s").transaction().ack(job).commit());
    queue.work((_, job) => commit(job).then(() => gate.promise), { ...options, visibilityMs: 1_000 });
    await queue.publish(1);
    await world.pass(3_000);
    gate.resolve();
    await world.pass(3_000);
    expect(commit).toHaveBeenCalledTimes(1);
    expect(options.onError).not.toHaveBeenCalled();
    expect(options.onCompleted).toHaveBeenCalledTimes(1);
  });

  test("that was paused commits nothing, and reports the lost delivery once", async () => {
    await using world = new LossyMemory();
    const options = hooks();
    const work = (cluster: Cluster, given: object) =>
      cluster.queue("s").work((_, job) => cluster.store("s").transaction().increment("runs").ack(job).commit(), given);
    world.fate = ({ name }) => (name === "queues.extend" || name === "stores.batch" ? "held" : "served");
    work(world.cluster, { ...options, visibilityMs: 1_000 });
    await world.other.queue("s").publish(1);
    await world.clock.settled();
    work(world.other, {});
    await world.pass(5_000);
    world.fate = () => "served";
    world.release();
    await world.pass(1_000);
    expect(await world.other.store("s").get("runs")).toBe(1);
    expect(options.onError.mock.calls.map(([error]) => error.code)).toEqual(["delivery_lost"]);
  });

  test("does not fail a whole batch because one of its deliveries has ended", async () => {
    await using cluster = memoryCluster();
    const [queue, store, options] = [cluster.queue<number>("s"), cluster.store("s"), hooks()];
    await queue.configure({ maxDeliveries: 1 });
    await queue.publishBatch([{ data: 1 }, { data: 10 }, { data: 100 }]);
    queue.workBatch(
      async (batch) => {
        if (batch.length === 3) await cluster.call("queues.ack", { ack_tokens: [batch[1]!.ackToken] });
        await batch.reduce((tx, each) => tx.increment("sum", each.data).ack(each), store.transaction()).commit();
      },
      { ...options, size: 3 },
    );
    await cluster.advance(60_000);
    expect(await store.get("sum")).toBe(101);
    expect((await queue.stats()).dead).toBe(0);
    expect(options.onError.mock.calls.map(([error]) => error.code)).toEqual(["delivery_lost"]);
  });
});

describe("a webhook that acks in a transaction", () => {
  async function pushOne(endpoint: (request: Request, cluster: Cluster) => Promise<Response>) {
    await using cluster: ReturnType<typeof memoryCluster> = memoryCluster({
      fetch: (request) => endpoint(request, cluster),
    });
    await cluster.queue("s").push({ url: "http://shop.invalid/hook", secret });
    await cluster.queue("s").publish(1);
    await cluster.advance(3_600_000);
    const { acked, dead } = await cluster.queue("s").stats();
    return { runs: await cluster.store("s").get("runs"), acked, dead };
  }
  const handle = (request: Request, cluster: Cluster, after = (): void => {}) =>
    handlePush(request, { secret, onError() {} }, (_, job) =>
      cluster.store("s").transaction().increment("runs").ack(job).commit().then(after),
    );
  const ONCE = { runs: 1, acked: 1, dead: 0 };

  test("takes effect once if it throws after the commit", async () => {
    const fail = (): void => {
      throw new DeadLetterError("After the commit.");
    };
    expect(await pushOne((request, cluster) => handle(request, cluster, fail))).toEqual(ONCE);
  });

  test("takes effect once if its response is lost", async () => {
    const lose = () => Promise.reject(new Error("The connection was reset."));
    expect(await pushOne((request, cluster) => handle(request, cluster).then(lose))).toEqual(ONCE);
  });

  test("takes effect once if a proxy repeats the request", async () => {
    const twice = async (request: Request, cluster: Cluster) => {
      await handle(request.clone() as Request, cluster);
      return handle(request, cluster);
    };
    expect(await pushOne(twice)).toEqual(ONCE);
  });

  test("can pass the request itself", async () => {
    const endpoint = async (request: Request, cluster: Cluster) => {
      await cluster.store("s").transaction().increment("runs").ack(request).commit();
      return new Response("", { status: 500 });
    };
    expect(await pushOne(endpoint)).toEqual(ONCE);
  });
});
