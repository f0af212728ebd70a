import { describe, expect, test } from "bun:test";
import type { MufakatError } from "../../../../src/library/client/index.ts";
import type { Job } from "../../../../src/library/client/queue/delivery.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { type Fate, LossyQueues } from "../../../support/queues/lossy-queues.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

const range = (length: number) => Array.from({ length }, (_, at) => at);
const batchOf = (length: number) => range(length).map((data) => ({ data }));
const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: MufakatError) => error,
  );

function setUp(reportsWaiting = true) {
  const world = new LossyQueues(1, reportsWaiting);
  const cluster = world.connect();
  const errors: string[] = [];
  const onError = (error: unknown) => errors.push((error as MufakatError).code);
  const queue = cluster.queue<number>("q");
  return { world, cluster, queue, errors, onError, stats: () => world.run(queue.stats()) };
}

const MESSAGES = 24;
const GROUPS = 4;

/** Runs a publisher and three workers under faults, and checks order and exclusion. @returns the queue's counters */
async function runSeed(seed: number, faults: readonly Fate[], visibilityMs: number) {
  const world = new LossyQueues(seed, seed % 2 === 0);
  const { prng } = world;
  const queue = world.connect({ timeoutMs: 300_000 }).queue<number>("q");
  await world.run(queue.configure({ visibilityMs, maxDeliveries: 0, backoffMs: 10 }));
  world.fate = () => (prng.chance(0.2) ? faults[prng.int(faults.length)]! : "served");
  const running = new Set<Job>();
  const started: number[] = [];
  let [overlaps, thrown] = [0, 0];
  const handler = async (data: number, job: Job) => {
    overlaps += [...running].filter(({ group, signal }) => group === job.group && !signal.aborted).length;
    started.push(data);
    running.add(job);
    await world.sleep(prng.int(prng.chance(0.2) ? 2 * visibilityMs : 20));
    running.delete(job);
    if (prng.chance(0.1)) throw new Error(`failure ${++thrown}`);
  };
  const workers = range(3).map((prefetch) =>
    world
      .connect()
      .queue<number>("q")
      .work(handler, { concurrency: 1 + prng.int(3), prefetch, onError() {} }),
  );
  const calls: Promise<unknown>[] = [];
  for (const data of range(MESSAGES)) {
    calls.push(queue.publish(data, { group: `g${data % GROUPS}` }));
    if (prng.chance(0.6)) await world.pass(prng.int(50));
  }
  await world.run(Promise.all([...calls, workers[2]!.stop()]));
  for (let i = 0; i < 500 && (await world.run(queue.stats())).acked < MESSAGES; i++) await world.pass(visibilityMs);
  world.fate = () => "served";
  await world.run(Promise.all([...workers.map((worker) => worker.stop()), world.sleep(3_000)]));
  const stats = { seed, overlaps, repeats: started.length - MESSAGES - thrown, ...(await world.run(queue.stats())) };
  expect(stats).toMatchObject({ seed, overlaps: 0, published: MESSAGES, acked: MESSAGES, inFlight: 0 });
  for (const group of range(GROUPS)) {
    const inGroup = (data: number) => data % GROUPS === group;
    const order = started.filter(inGroup).filter((data, at, all) => data !== all[at - 1]);
    expect(order, `seed ${seed}`).toEqual(range(MESSAGES).filter(inGroup));
  }
  return stats;
}

describe("under seeded faults", () => {
  const seeds = fixedAndVariedSeeds(0, Math.ceil(Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 5));

  test("lost requests, lost replies and late copies repeat no publish and no started message (rule U4)", async () => {
    let returned = 0;
    for (const seed of seeds) {
      const stats = await runSeed(seed, ["refused", "lostRequest", "lostReply", "late"], 10_000);
      expect(stats).toMatchObject({ seed, repeats: 0, receivers: 0 });
      returned += stats.returned;
    }
    expect(returned).toBeGreaterThan(0);
  }, 600_000);

  test("a job's signal aborts before another worker gets its message or group", async () => {
    let repeats = 0;
    for (const seed of seeds) {
      repeats += (await runSeed(seed, ["silent", "slowReply", "lostReply", "late"], [100, 400, 2_000][seed % 3]!))
        .repeats;
    }
    expect(repeats).toBeGreaterThan(0);
  }, 600_000);
});

describe("publishing", () => {
  test("the calls of one turn share a request across handles, and an aborted one is left out", async () => {
    const { world, cluster, queue, stats } = setUp();
    const controller = new AbortController();
    const aborted = failure(queue.publish(0, { signal: controller.signal }));
    controller.abort();
    await world.run(Promise.all(range(50).map((data) => cluster.queue("q").publish(data, { group: "g" }))));
    expect(world.sent).toHaveLength(1);
    expect(await aborted).toMatchObject({ code: "aborted", outcome: "definite" });
    expect(await stats()).toMatchObject({ published: 50 });
  });

  test("one call's timeout does not end a request that another shares", async () => {
    const { world, queue } = setUp();
    world.fate = () => (world.clock.monotonicMs() < 500 ? "lostReply" : "served");
    const calls = [queue.publish(1, { timeoutMs: 100 }), queue.publish(2)].map(failure);
    expect((await world.run(Promise.all(calls))).map((error) => error?.outcome)).toEqual(["unknown", undefined]);
  });

  test.each([0, 100])("a call keeps the default timeout %d ms after a more patient one of its group", async (gapMs) => {
    const { world, queue } = setUp();
    world.fate = () => "lostRequest";
    void failure(queue.publish(1, { group: "g", timeoutMs: 300_000 }));
    if (gapMs > 0) await world.pass(gapMs);
    const error = await world.run(failure(queue.publish(2, { group: "g" })));
    expect(world.clock.monotonicMs()).toBeWithin(15_000, 17_000);
    expect(error?.outcome).toBe(gapMs > 0 ? "definite" : "unknown");
  });

  test("a failed request cancels the calls that wait in its group", async () => {
    const { world, queue } = setUp();
    world.fate = () => "lostRequest";
    const first = failure(queue.publish(1, { group: "g" }));
    await world.pass(5_000);
    expect(await world.run(failure(queue.publish(2, { group: "g" })))).toMatchObject({
      code: "cancelled",
      outcome: "definite",
    });
    expect(await first).toMatchObject({ outcome: "unknown", details: { uncertain: 1 } });
  });

  test("a late copy of an abandoned publish does not land behind its successor", async () => {
    const { world, cluster, queue } = setUp();
    world.lateMs = () => 2_000;
    world.fate = ({ input }) => (input["queue"] === "other" ? "silent" : "late");
    // This call keeps the client's floor below the abandoned request.
    void failure(cluster.queue("other").pause({ timeoutMs: 1_000 }));
    await world.run(failure(queue.publish(1, { group: "g", timeoutMs: 100 })));
    world.fate = () => "served";
    await world.run(queue.publish(2, { group: "g" }));
    const seen: number[] = [];
    queue.work((data) => seen.push(data));
    await world.pass(5_000);
    expect(seen).toEqual([2]);
  });

  test("a later publish of a group waits for all parts of a batch", async () => {
    const { world, queue } = setUp();
    const batch = queue.publishBatch(range(2001).map((data) => ({ data, group: "g" })));
    await world.run(Promise.all([batch, queue.publish(2001, { group: "g" })]));
    const sent = world.sent.flatMap(({ input }) => input["messages"] as { data: unknown }[]);
    expect(JSON.stringify(sent.map(({ data }) => data))).toBe(JSON.stringify(range(2002)));
  });

  test("unconfirmed messages are bounded", async () => {
    const { world, queue } = setUp();
    const controller = new AbortController();
    void failure(queue.publishBatch(batchOf(libraryLimits.maxUnconfirmedMessages), { signal: controller.signal }));
    expect(await failure(queue.publish(1))).toMatchObject({ code: "limit", outcome: "definite" });
    controller.abort();
    expect(await world.run(queue.publish(1))).toMatchObject({ duplicate: false });
  });
});

describe("a worker", () => {
  test("needs one request for the acks and credit of a turn, and no timer per message", async () => {
    const { world, queue } = setUp();
    await world.run(queue.publishBatch(batchOf(500)));
    const completed: number[] = [];
    queue.work(() => {}, { concurrency: 100, onCompleted: (data) => completed.push(data) });
    await world.pass(500);
    expect(completed).toEqual(range(500));
    expect(world.sent.filter(({ name }) => name === "queues.subscribe")).toHaveLength(6);
    expect(world.timers).toBeLessThan(20);
  });

  test.each([
    [false, 2],
    [true, 8],
  ])("keeps few requests standing under a trickle (connection: %p)", async (reportsWaiting, most) => {
    const { world, queue, stats } = setUp(reportsWaiting);
    queue.work(() => world.sleep(world.prng.int(900)), { concurrency: 100 });
    for (const data of range(200)) {
      await world.run(queue.publish(data));
      expect((await stats()).receivers).toBeLessThanOrEqual(most);
    }
    await world.pass(1_000);
    expect(await stats()).toMatchObject({ acked: 200 });
  });

  test("does not start a message from a reply that a resume has overtaken (rule U4)", async () => {
    const { world, queue, onError } = setUp();
    await world.run(queue.publishBatch(batchOf(11)));
    // The request after eight unanswered ones does not wait, so the new epoch does not withdraw it.
    const fates: Fate[] = ["served", ...range(8).map(() => "silent" as const), "slowReply", "lostRequest"];
    world.fate = () => fates.shift() ?? "served";
    world.lateMs = () => 1_000;
    const seen: number[] = [];
    queue.work((data) => world.sleep(20 * seen.push(data)), { concurrency: 10, onError });
    await world.pass(3_000);
    expect(seen).toEqual(range(11));
  });

  test("reports a long outage and continues after it", async () => {
    const { world, queue, errors, onError, stats } = setUp();
    await world.run(queue.publish(1));
    queue.work(() => world.sleep(60_000), { onError });
    await world.pass(100);
    world.fate = () => "refused";
    await world.pass(900_000);
    expect(new Set(errors)).toEqual(new Set(["no_leader", "delivery_lost"]));
    world.fate = () => "served";
    await world.pass(70_000);
    expect(await stats()).toMatchObject({ acked: 1 });
  });

  test("stops during an outage and reports the unconfirmed ack", async () => {
    const { world, cluster, queue, errors, onError } = setUp();
    await world.run(queue.publish(1));
    queue.work(() => (world.fate = () => "silent"), { onError });
    await world.pass(100);
    await world.run(cluster.close());
    expect(errors).toContain("delivery_lost");
  });

  test("keeps a message with the shortest visibility that arrived late in a poll", async () => {
    const { world, queue, errors, onError, stats } = setUp();
    queue.work(() => world.sleep(1_000), { visibilityMs: 100, onError });
    await world.run(queue.publish(1, { delayMs: 8_000 }));
    await world.pass(10_000);
    expect(errors).toEqual([]);
    expect(await stats()).toMatchObject({ acked: 1, delivered: 1 });
  });

  test("keeps its message if every reply takes a fifth of the visibility", async () => {
    const { world, queue, errors, onError, stats } = setUp();
    await world.run(queue.publish(1));
    world.fate = () => "slowReply";
    world.lateMs = () => 400;
    queue.work(() => world.sleep(10_000), { visibilityMs: 2_000, onError });
    await world.pass(12_000);
    expect(errors).toEqual([]);
    expect(await stats()).toMatchObject({ acked: 1, delivered: 1 });
  });

  test("does not start a prefetched message after the machine has slept", async () => {
    const { world, queue, onError } = setUp();
    await world.run(queue.publishBatch(batchOf(2)));
    const seen: number[] = [];
    const handler = (data: number): void => {
      seen.push(data);
      world.fate = () => "silent";
      world.sleptMs = 60_000;
    };
    queue.work(handler, { prefetch: 1, onError });
    await world.pass(2_000);
    expect(seen).toEqual([0]);
  });

  test("survives a handler that throws at once, a thousand times, a value without text", async () => {
    const { world, queue, onError, stats } = setUp();
    await world.run(queue.publishBatch(batchOf(1000)));
    queue.work(
      () => {
        throw Object.create(null);
      },
      { prefetch: 999, onError },
    );
    await world.pass(100);
    expect(await stats()).toMatchObject({ nacked: 1000 });
  });
});
