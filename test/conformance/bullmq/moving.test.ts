/** `moveJobs` between a Redis process and the in-memory cluster. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, setSystemTime, spyOn, test } from "bun:test";
import type { Job, RedisQueueBackend } from "bullmq";
import type { JobBackend } from "../../../src/library/bullmq/backend.ts";
import { moveJobs } from "../../../src/library/bullmq/move/move-jobs.ts";
import { WRITE_COUNT } from "../../../src/library/bullmq/move/redis-scripts.ts";
import { RedisStore } from "../../../src/library/bullmq/move/redis-store.ts";
import type { MoveOptions, MoveReport } from "../../../src/library/bullmq/move/types.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { libraryLimits } from "../../../src/library/limits.ts";
import { eventually } from "../../support/eventually.ts";
import { addBacklog, addStartedFlow, namesIn, pictureOf } from "../../support/jobs/moving/backlog.ts";
import { moveUntil } from "../../support/jobs/moving/interrupt.ts";
import { DIRECTIONS, HOUR_MS, type Kind, type Site, Sites, VERSIONS } from "../../support/jobs/moving/sites.ts";
import { has } from "../../support/needs.ts";

let sites: Sites;
let source: Site;
let target: Site;
beforeAll(async () => {
  if (has("redis-server")) sites = await Sites.start();
});
afterAll(() => sites?.[Symbol.asyncDispose]());

function describeMoves(title: string, directions: [Kind, Kind][], declare: () => void): void {
  const cases = VERSIONS.flatMap(([age, bullmq]) => directions.map(([from, to]) => [age, from, to, bullmq] as const));
  describe.if(has("redis-server")).each(cases)(`with the %s BullMQ, from %s to %s, ${title}`, (_, from, to, bullmq) => {
    beforeEach(() => {
      source = sites.open(bullmq, from);
      target = sites.open(bullmq, to);
    });
    afterEach(async () => {
      setSystemTime();
      await Promise.all([source[Symbol.asyncDispose](), target[Symbol.asyncDispose]()]);
    });
    declare();
  });
}

/** Moves both queues. @returns the report of `a` */
async function move(options?: MoveOptions): Promise<MoveReport> {
  return (await moveJobs(source.pairsTo(target), options))[0]!;
}

function refusalOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "no refusal",
    (error: Error) => error.message,
  );
}

const DROP = /drop(Job)?$/;
const COPY = /(put|job)$/;

describeMoves("jobs", DIRECTIONS, () => {
  test("look the same after a move to another prefix, and after a move back", async () => {
    await addBacklog(source, new Prng(1));
    const before = await pictureOf(source);
    const moved = await source.a.count();
    expect(await move()).toEqual({
      queue: source.a.qualifiedName,
      moved,
      schedulers: 1,
      remaining: 0,
      running: 0,
      wasUsed: true,
      left: [],
    });
    expect(await pictureOf(target)).toEqual(before);
    await moveJobs(target.pairsTo(source));
    expect(await pictureOf(source)).toEqual(before);
  });

  test("keep a retry's due time and its attempts", async () => {
    const startMs = Date.now();
    await source.a.add("retried", {}, { attempts: 2, backoff: HOUR_MS });
    setSystemTime(startMs + 5_000);
    await (await source.take()).moveToFailed(new Error("first"), "t");
    setSystemTime(startMs + 9_000);
    await move();
    setSystemTime(startMs + 4_999 + HOUR_MS);
    expect(await target.take()).toBeUndefined();
    setSystemTime(startMs + 5_000 + HOUR_MS);
    await (await target.take()).moveToFailed(new Error("second"), "t");
    expect(await target.a.getFailed()).toMatchObject([{ id: `${source.kind}-1`, attemptsMade: 2 }]);
  });

  test("keep their order across batches, past more than a page of jobs that stay", async () => {
    const names = Array.from({ length: 2 * libraryLimits.maxMovedJobs + 20 }, (_, at) => `n${at}`);
    const taken = names.filter((_, at) => at % 2 === 0);
    await source.a.addBulk(names.map((name) => ({ name, data: 1, opts: { jobId: name } })));
    await target.a.addBulk(taken.map((name) => ({ name, data: 2, opts: { jobId: name, delay: HOUR_MS } })));
    const seen: number[] = [];
    const { left } = await move({ onProgress: ({ moved }) => seen.push(moved) });
    expect(seen).toEqual([125, 250, 260]);
    expect(left).toMatchObject(taken.map((id) => ({ type: "job", id, reason: "id_taken" })));
    expect(await namesIn(target.a)).toEqual(names.filter((_, at) => at % 2 === 1));
  });

  test("that a producer keeps adding are reported, and a second move takes them", async () => {
    await source.a.add("first", {});
    const report = await move({ onProgress: () => source.a.add("late", {}) });
    expect(report).toMatchObject({ moved: 3, remaining: 1, left: [{ id: "4", reason: "added" }] });
    expect(await move({ idPrefix: "late." })).toMatchObject({ moved: 1, remaining: 0 });
    expect(await target.a.getJobState("late.4")).toBe("waiting");
  });

  test("do not keep the target paused while a producer is faster than the move", async () => {
    await source.a.add("first", {});
    const late = Array.from({ length: 300 }, () => ({ name: "late", data: {} }));
    const { moved, left } = await move({ onProgress: () => source.a.addBulk(late) });
    expect(moved).toBeLessThan(100);
    expect([left[0]!.reason, await target.a.isPaused()]).toEqual(["added", false]);
  });

  test("hold their deduplication ids, but move also if the target holds them", async () => {
    await source.a.add("throttled", {}, { deduplication: { id: "x", ttl: HOUR_MS } });
    await source.a.add("plain", {}, { deduplication: { id: "y" } });
    await source.a.add("both", {}, { deduplication: { id: "z" } });
    await target.a.add("own", {}, { deduplication: { id: "z" }, delay: HOUR_MS });
    expect(await move()).toMatchObject({ moved: 3 });
    for (let done = 0; done < 3; done++) await (await target.take()).moveToCompleted(1, "t", false);
    for (const id of ["x", "y", "z"]) await target.a.add(id, {}, { deduplication: { id } });
    expect(await namesIn(target.a)).toEqual(["y"]);
  });
});

describeMoves("late jobs that overtake the backlog", DIRECTIONS, () => {
  /** Moves both queues. While `a` moves, a producer adds jobs to the front of the delayed ones of `b`. */
  async function moveOvertaken(): Promise<void> {
    await source.a.add("first", {});
    const late = Array.from({ length: 100 }, () => ({ name: "late", data: {}, opts: { delay: 60_000 } }));
    await move({ onProgress: ({ queue }) => queue === source.a.qualifiedName && source.b.addBulk(late) });
  }

  test("do not leave a job of an interrupted move in both stores", async () => {
    await source.b.add("old", {}, { jobId: "old", delay: HOUR_MS });
    await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    await moveOvertaken();
    expect([await source.b.getJobState("old"), await target.b.getJobState("old")]).toEqual(["unknown", "delayed"]);
  });

  test("do not separate a scheduler from its next job", async () => {
    const { id } = await source.b.upsertJobScheduler("s", { every: HOUR_MS, startDate: Date.now() + HOUR_MS });
    await moveOvertaken();
    expect([await target.b.getJobSchedulersCount(), await target.b.getJobState(id!)]).toEqual([1, "delayed"]);
  });
});

describeMoves("jobs that look alike", DIRECTIONS, () => {
  const timestamp = 1_000;

  test("stay apart if an automatic id would become another's custom id", async () => {
    await source.a.add("twin", {}, { timestamp });
    await source.a.add("twin", {}, { timestamp, jobId: `${source.kind}-1` });
    expect(await move()).toMatchObject({ moved: 1, left: [{ id: "1", reason: "id_taken" }] });
    await move({ idPrefix: "other-" });
    expect(await namesIn(target.a)).toEqual(["twin", "twin"]);
  });

  test.each([0, 1])("stay apart if they come from two sources, after %d interruptions", async (interruptions) => {
    for (const queue of [source.a, source.b]) await queue.add("twin", {}, { timestamp });
    await source.a.add("other", {});
    await moveJobs([{ from: source.b, to: target.a }]);
    if (interruptions > 0) await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    expect(await move()).toMatchObject({ moved: 1, left: [{ id: "1", reason: "id_taken" }] });
    await move({ idPrefix: "other-" });
    expect(await namesIn(target.a)).toEqual(["twin", "other", "twin"]);
  });

  test("are known as copies if a whole batch is in both stores", async () => {
    await source.a.addBulk(Array.from({ length: libraryLimits.maxMovedJobs }, () => ({ name: "twin", data: {} })));
    const copies = target.kind === "redis" ? 1 : libraryLimits.maxMovedJobs;
    await moveUntil(source.pairsTo(target), (writes) => writes.filter((write) => COPY.test(write)).length === copies);
    expect(await move()).toMatchObject({ moved: libraryLimits.maxMovedJobs, remaining: 0 });
    expect(JSON.stringify(await target.a.getBackend().getQueueMeta())).not.toContain("copying");
  });

  test("are known as copies after the application has changed them in the target", async () => {
    await source.a.add("only", "old", { delay: HOUR_MS });
    await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    const copy = (await target.a.getJob(`${source.kind}-1`))!;
    await copy.updateData("new");
    await copy.changeDelay(2 * HOUR_MS);
    await copy.promote();
    await copy.changePriority({ priority: 3 });
    expect(await move()).toMatchObject({ moved: 1, remaining: 0 });
    expect(await target.a.getJobs()).toMatchObject([{ data: "new", priority: 3 }]);
  });

  test("are known as copies after two interruptions in different batches", async () => {
    await source.a.add("later", {}, { delay: HOUR_MS });
    await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    await source.a.add("now", {});
    await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    expect(await move()).toMatchObject({ moved: 2, remaining: 0 });
    expect(await target.a.count()).toBe(2);
  });
});

describeMoves("active jobs", DIRECTIONS, () => {
  test("finish where they run, and their parent gets the result", async () => {
    await source.flows.add({ name: "parent", queueName: "a", children: [{ name: "child", queueName: "b" }] });
    const child = await source.take("b");
    await move({ onProgress: ({ running }) => running > 0 && child.moveToCompleted(42, "t", false) });
    expect(Object.values(await (await target.take()).getChildrenValues())).toEqual([42]);
    expect(await target.b.count()).toBe(0);
  });

  test("stay with their flow if they outlast the timeout", async () => {
    await source.flows.add({ name: "parent", queueName: "a", children: [{ name: "child", queueName: "a" }] });
    const child = await source.take();
    await source.a.add("other", {});
    const left = [{ reason: "running" }, { reason: "running" }];
    expect(await move({ activeTimeoutMs: 0 })).toMatchObject({ moved: 1, running: 1, left });
    await child.moveToCompleted(1, "t", false);
    expect((await source.take()).name).toBe("parent");
  });

  test("of a dead worker move to the front, with the job that deduplication has kept back", async () => {
    const deduplication = { id: "x", keepLastIfActive: true };
    await source.a.add("dead", {}, { deduplication });
    await source.a.add("next", {});
    await source.take("a", 1);
    await source.a.add("kept back", {}, { deduplication });
    expect(await move()).toMatchObject({ moved: 2, remaining: 0 });
    await (await target.take()).moveToCompleted(1, "t", false);
    expect(await target.a.getWaiting()).toMatchObject([
      { name: "next" },
      { id: `${source.kind}-3`, deduplicationId: "x" },
    ]);
  });
});

describeMoves("flows", DIRECTIONS, () => {
  test("go on under waiting workers, with the results of their finished children", async () => {
    await addStartedFlow(source);
    const ran: unknown[] = [];
    const processor = async (job: Job): Promise<string> => {
      const results = { ...(await job.getChildrenValues()), ...(await job.getIgnoredChildrenFailures()) };
      ran.push([job.name, new Set(Object.values(results))]);
      return job.name;
    };
    await Promise.all(["a", "b"].map((queue) => target.worker(queue, processor).waitUntilReady()));
    await move();
    await eventually(() => ran.length >= 2, { what: "the rest of the flow has run" });
    expect(ran).toEqual([
      ["open", new Set()],
      ["root", new Set([{ sum: 7 }, "gone", "open", "no luck"])],
    ]);
  });

  test("bring their failed children, for a retry or to fail the parent", async () => {
    for (const failParentOnFailure of [false, true]) {
      const opts = { jobId: `fails-${failParentOnFailure}`, failParentOnFailure };
      await source.flows.add({ name: opts.jobId, queueName: "a", children: [{ name: "c", queueName: "b", opts }] });
      await (await source.take("b")).moveToFailed(new Error("no"), "t");
    }
    await move();
    const doomed = await target.take();
    expect(doomed.deferredFailure).toEndWith("fails-true failed");
    expect((await doomed.getDependencies()).failed).toEqual([target.b.toKey("fails-true")]);
    await (await target.b.getJob("fails-false"))!.retry();
    await (await target.take("b")).moveToCompleted(1, "t", false);
    expect(await namesIn(target.a)).toEqual(["fails-false"]);
  });

  test("keep a child that is added between the copy of its parent and the removal", async () => {
    const { job } = await source.flows.add({ name: "p", queueName: "a", children: [{ name: "c", queueName: "b" }] });
    const backend = source.a.getBackend();
    const getDependencies = backend.getDependencies.bind(backend);
    const reads = spyOn(backend, "getDependencies").mockImplementation(async (...inputs) => {
      const children = await getDependencies(...inputs);
      // The first read surveys the flow, and the second makes the copy.
      if (reads.mock.calls.length === 2)
        await source.b.add("late", {}, { parent: { id: job.id!, queue: source.a.qualifiedName } });
      return children;
    });
    expect(await refusalOf(move())).toContain("has changed during its move");
    await move();
    expect(await (await target.a.getJob(job.id!))!.getDependenciesCount()).toMatchObject({ unprocessed: 2 });
  });

  test("that are added behind the last pass move whole", async () => {
    await source.b.add("first", {});
    const flow = { name: "p", queueName: "b", children: [{ name: "c", queueName: "a" }] };
    await move({ onProgress: () => source.flows.add(flow) });
    expect(await target.a.count()).toBe(await target.b.getWaitingChildrenCount());
    expect(await source.a.count()).toBeGreaterThan(0);
  });

  test("stay whole if two of their jobs would get one id", async () => {
    await source.flows.add({
      name: "p",
      queueName: "b",
      opts: { jobId: "p" },
      children: [{ name: "c", queueName: "b" }],
    });
    const parent = { id: "p", queue: source.b.qualifiedName };
    await source.a.add("automatic", {}, { parent });
    await source.a.add("custom", {}, { parent, jobId: `${source.kind}-1` });
    expect(await move()).toMatchObject({ moved: 0, remaining: 2 });
    expect(await move({ idPrefix: "other-" })).toMatchObject({ moved: 2, remaining: 0 });
  });

  test("stay whole if one of their queues is not listed", async () => {
    await addStartedFlow(source);
    const before = await pictureOf(source);
    for (const pair of source.pairsTo(target)) {
      expect(await moveJobs([pair])).toMatchObject([{ moved: 0, left: [{ reason: "queue_missing" }] }]);
    }
    expect(await pictureOf(source)).toEqual(before);
  });

  test("stay paused if an id is taken while they are half moved", async () => {
    await source.flows.add({
      name: "p",
      queueName: "b",
      opts: { jobId: "p" },
      children: [{ name: "c", queueName: "a" }],
    });
    await moveUntil(source.pairsTo(target), (writes) => DROP.test(writes.at(-1)!));
    const other = await target.b.add("other", {}, { jobId: "p" });
    expect(await refusalOf(move())).toContain("its rest cannot follow");
    expect(await target.a.isPaused()).toBe(true);
    await other.remove();
    await move();
    await (await target.take()).moveToCompleted(1, "t", false);
    expect(await namesIn(target.b)).toEqual(["p"]);
  });
});

describeMoves("schedulers", DIRECTIONS, () => {
  test.each([{ every: HOUR_MS }, { pattern: "0 * * * *" }])(
    "with %j keep their rhythm and their limit",
    async (repeat) => {
      await source.a.upsertJobScheduler("s", { ...repeat, limit: 3 }, { data: { n: 1 } });
      const firstMs = (await source.a.getJobScheduler("s"))!.next!;
      for (const [hour, site] of [source, target, target].entries()) {
        setSystemTime(firstMs + hour * HOUR_MS + 10);
        const job = await site.take();
        expect(job).toMatchObject({ id: `repeat:s:${firstMs + hour * HOUR_MS}`, data: { n: 1 } });
        await job.moveToCompleted(1, "t", false);
        await move();
      }
      expect(await target.a.count()).toBe(0);
    },
  );

  test("past their end move with their last job", async () => {
    await source.a.upsertJobScheduler("s", { every: 1_000, endDate: Date.now() + HOUR_MS });
    setSystemTime(Date.now() + 2 * HOUR_MS);
    expect(await move()).toMatchObject({ moved: 1, schedulers: 1, remaining: 0 });
    expect((await target.take()).name).toBe("s");
    expect(await target.a.count()).toBe(0);
  });

  test.each(["0 9 1 1 *", "0 9 1 2 *"])(
    "give way to the target's own for %s, and leave one next job",
    async (pattern) => {
      await source.a.upsertJobScheduler("s", { pattern: "0 9 1 1 *" }, { name: "old" });
      await target.a.upsertJobScheduler("s", { pattern }, { name: "new" });
      expect(await move()).toMatchObject({ remaining: 0 });
      expect(await namesIn(target.a, "delayed")).toEqual(["new"]);
    },
  );

  async function runInTarget(): Promise<void> {
    const job = await target.take("a");
    await job.moveToCompleted("done", job.token!, false);
  }

  test("stay with a due job that the target may have run and removed", async () => {
    for (const { a } of [source, target]) {
      await a.upsertJobScheduler("s", { pattern: "0 9 1 1 *" }, { opts: { removeOnComplete: true } });
    }
    setSystemTime((await source.a.getJobScheduler("s"))!.next! + 1_000);
    await runInTarget();
    expect((await move()).left.map(({ reason }) => reason)).toEqual(["id_taken", "id_taken"]);
    await source.a.removeJobScheduler("s");
    expect([(await move()).remaining, await target.a.count()]).toEqual([0, 1]);
  });

  test("do not take the target's own for their copy after an interruption", async () => {
    for (const { a } of [source, target]) {
      await a.upsertJobScheduler("s", { pattern: "0 9 1 1 *", limit: 1 }, { opts: { removeOnComplete: true } });
    }
    setSystemTime((await source.a.getJobScheduler("s"))!.next! + 1_000);
    await runInTarget();
    expect(await refusalOf(move({ onProgress: () => Promise.reject(new Error("stop")) }))).toBe("stop");
    expect([(await move()).left[0]?.reason, await target.a.count()]).toEqual(["id_taken", 0]);
  });

  test("do not give way to one of the target that has ended", async () => {
    await source.a.upsertJobScheduler("s", { pattern: "0 9 1 1 *" }, { name: "live" });
    await target.a.upsertJobScheduler("s", { every: HOUR_MS, limit: 1 });
    await runInTarget();
    expect((await move()).left[0]).toMatchObject({ type: "scheduler", reason: "id_taken" });
    await target.a.removeJobScheduler("s");
    expect([(await move()).remaining, await namesIn(target.a, "delayed")]).toEqual([0, ["live"]]);
  });
});

/** @returns a function that puts the queues' keys back as they are now */
async function snapshot(): Promise<() => Promise<void>> {
  const { redis } = sites;
  const keys = () => redis.keys(`${(source.kind === "redis" ? source : target).options.prefix}:*`);
  const dumps = await Promise.all((await keys()).map(async (key) => [key, await redis.dumpBuffer(key)] as const));
  return async () => {
    await redis.del("none", ...(await keys()));
    await Promise.all(dumps.map(([key, dump]) => redis.restore(key, 0, dump)));
  };
}

describeMoves("a target that returns to a snapshot", [["mufakat", "redis"]], () => {
  test("before a scheduler is read back leaves the original", async () => {
    await source.a.upsertJobScheduler("only", { pattern: "0 9 1 1 *" });
    const restore = await snapshot();
    const backend = target.a.getBackend();
    const read = backend.getJobScheduler.bind(backend);
    const spy = spyOn(backend, "getJobScheduler").mockImplementation(async (id) => {
      if ((await target.a.getJobSchedulersCount()) > 0) await restore();
      return read(id);
    });
    expect(await refusalOf(move())).toContain("Redis has lost writes");
    spy.mockRestore();
    await move();
    expect([await target.a.getJobSchedulersCount(), await namesIn(target.a, "delayed")]).toEqual([1, ["only"]]);
  });
});

describeMoves("a Redis that returns to a snapshot", DIRECTIONS, () => {
  test.each([
    [0, 1],
    [0, 2],
    [0, 4],
    [1, 3],
    [4, 5],
  ])("of batch %d after batch %d stops the move, and the next one doubles nothing", async (saved, lost) => {
    // Each list is a batch: the scheduler, each child, the scheduler's job, and the parent.
    await source.a.upsertJobScheduler("s", { pattern: "0 9 1 1 *" });
    const children = [{}, { priority: 1 }].map((opts) => ({ name: "child", queueName: "a", opts }));
    await source.flows.add({ name: "parent", queueName: "b", children });
    let restore = await snapshot();
    let batch = 0;
    const onProgress = async () => {
      if (++batch === saved) restore = await snapshot();
      if (batch === lost) await restore();
    };
    expect(await refusalOf(move({ onProgress }))).toContain("Redis has lost writes");
    expect((await move()).left).toEqual([]);
    if (source.kind !== "redis") return;
    for (const _ of children) await (await target.take()).moveToCompleted(1, "t", false);
    expect([await target.a.count(), await namesIn(target.a, "delayed"), await namesIn(target.b)]).toEqual([
      1,
      ["s"],
      ["parent"],
    ]);
  });

  test.each(["job", "scheduler"])("while the move is dead never loses a %s unreported", async (kind) => {
    for (let last = 1, isWhole = false; !isWhole; last++) {
      if (kind === "job") await source.a.add("only", {});
      else await source.a.upsertJobScheduler("only", { pattern: "0 9 1 1 *" });
      const restore = await snapshot();
      await moveUntil(source.pairsTo(target), (writes) => {
        isWhole = DROP.test(writes.at(-1)!);
        return isWhole || writes.length === last;
      });
      await restore();
      const refusal = await refusalOf(move());
      expect((await move()).left).toEqual([]);
      const counts = [await target.a.count(), await target.a.getJobSchedulersCount()];
      if (target.kind !== "redis" || !refusal.includes("Redis has lost writes"))
        expect([last, ...counts]).toEqual([last, 1, kind === "job" ? 0 : 1]);
      await target.a.removeJobScheduler("only");
      await target.a.drain(true);
    }
  });

  test("is named with each queue that has lost writes", async () => {
    await Promise.all([source.a.add("one", {}), source.b.add("two", {})]);
    const restore = await snapshot();
    const onProgress: MoveOptions["onProgress"] = async ({ queue }) => (queue.endsWith(":b") ? restore() : undefined);
    expect(await refusalOf(move({ onProgress }))).toMatch(/lost writes to \S+:a, \S+:b /);
  });

  test.each([1, 2, 3, Infinity])(
    "%d writes old, before any write, leaves no queue paused and no loss unreported",
    async (age) => {
      const side = source.kind === "redis" ? "from" : "to";
      for (let lostAt = 1, wasReached = true; wasReached; lostAt++) {
        await Promise.all([source.a.add("only", {}), source.a.setGlobalConcurrency(2)]);
        const pairs = [{ from: source.a, to: target.a }];
        let restore = await snapshot();
        let count = 0;
        const loseWrites = async (writes: string[]) => {
          if (!writes.at(-1)!.startsWith(side)) return;
          if (++count === lostAt - age) restore = await snapshot();
          if (count === lostAt) await restore();
        };
        const refusal = await refusalOf(moveUntil(pairs, () => false, loseWrites));
        wasReached = count >= lostAt;
        expect(refusal).toMatch(/no refusal|Redis has lost writes/);
        if (refusal !== "no refusal") await moveJobs(pairs);
        const found = [source.a.isPaused(), target.a.isPaused(), source.a.count(), target.a.getGlobalConcurrency()];
        expect([lostAt, ...(await Promise.all(found))]).toEqual([lostAt, false, false, 0, 2]);
        if (side === "from" || refusal === "no refusal") expect(await namesIn(target.a)).toEqual(["only"]);
        await Promise.all([source.a.obliterate(), target.a.obliterate()]);
      }
    },
  );

  test("gets no further job before its loss is reported", async () => {
    await Promise.all([source.a.add("one", {}), source.b.add("two", {})]);
    const restore = await snapshot();
    await moveUntil(source.pairsTo(target), (writes) => DROP.test(writes.at(-1)!));
    await restore();
    await refusalOf(move());
    expect(await namesIn(source.b)).toEqual(target.kind === "redis" ? ["two"] : []);
  });

  test("while the queues are resumed is noticed if it is the target", async () => {
    await source.a.add("only", {});
    const restore = await snapshot();
    const resumesTarget = (writes: string[]) =>
      writes.some((kind) => DROP.test(kind)) && /^to .*(pause|changeMeta)/.test(writes.at(-1)!);
    await moveUntil(source.pairsTo(target), resumesTarget);
    await restore();
    expect(await refusalOf(move())).toContain(target.kind === "redis" ? "Redis has lost writes" : "no refusal");
  });

  test("is noticed although writes that were under way refill its count", async () => {
    const { a } = source.kind === "redis" ? source : target;
    const store = new RedisStore(a.getBackend() as RedisQueueBackend);
    await store.prepare();
    const client = await store.backend.client;
    // One connection sends these in order, so Redis forgets the first write before it gets the second.
    const forget = async () => (await store.backend.client).hdel(a.toKey("meta"), WRITE_COUNT);
    await Promise.all([store.dropScheduler("lost"), forget(), store.dropScheduler("kept")]);
    expect(await client.hget(a.toKey("meta"), WRITE_COUNT)).toBe("1");
    expect(await refusalOf(store.read(["any"]))).toContain("Redis has lost writes");
  });

  test("after the move has ended is told that its job was probably copied", async () => {
    await source.a.add("only", {});
    const restore = await snapshot();
    await move();
    await restore();
    const copied = { reason: "id_taken", message: expect.stringContaining("probably a copy") };
    expect((await move()).left).toMatchObject(source.kind === "redis" ? [copied] : []);
  });
});

describeMoves("queues", DIRECTIONS, () => {
  test("hand their settings over once, and get the present ones on a move back", async () => {
    const settingsOf = ({ a }: Site) => Promise.all([a.isPaused(), a.getGlobalConcurrency(), a.getGlobalRateLimit()]);
    await Promise.all([source.a.pause(), source.a.setGlobalConcurrency(2), source.a.setGlobalRateLimit(5, 60)]);
    await Promise.all([source.a.add("old", {}), target.a.add("new", {}), target.a.setGlobalConcurrency(9)]);
    await move();
    expect(await settingsOf(target)).toEqual([true, 9, { max: 5, duration: 60 }]);
    await Promise.all([target.a.resume(), target.a.removeGlobalRateLimit()]);
    await move();
    await moveJobs(target.pairsTo(source));
    expect(await settingsOf(source)).toEqual([false, 9, null]);
    expect(await source.a.getWaiting()).toMatchObject([{ id: `${target.kind}-1` }, { id: `${source.kind}-1` }]);
  });

  test("are told from an empty queue if they never had a job, as under a wrong prefix", async () => {
    await source.a.add("only", {});
    await move();
    const reports = [{ wasUsed: true }, { wasUsed: false }];
    expect(await moveJobs(source.pairsTo(target))).toMatchObject(reports);
    expect(await moveJobs(target.pairsTo(source))).toMatchObject(reports);
  });

  test("move under an empty prefix", async () => {
    await using own = await Sites.start();
    await using from = own.open(source.bullmq, source.kind, "");
    await using to = own.open(source.bullmq, target.kind, "");
    await addStartedFlow(from);
    const before = await pictureOf(from);
    await moveJobs(from.pairsTo(to));
    expect(await pictureOf(to)).toEqual(before);
  });

  test("move within one store, but not onto themselves", async () => {
    await using same = sites.open(source.bullmq, source.kind, source.options.prefix);
    await source.a.add("only", {});
    expect(await refusalOf(moveJobs(source.pairsTo(same)))).toContain("is both `from` and `to`");
    expect(await source.a.isPaused()).toBe(false);
    await moveJobs([{ from: source.a, to: same.b }]);
    expect(await namesIn(source.b)).toEqual(["only"]);
  });

  test("refuse another move until an interrupted one is finished", async () => {
    await source.a.add("only", {});
    await moveUntil(source.pairsTo(target), (writes) => COPY.test(writes.at(-1)!));
    expect(await refusalOf(moveJobs(target.pairsTo(source)))).toContain("unfinished move");
    expect(await refusalOf(move({ idPrefix: "other-" }))).toContain("unfinished move");
    await moveJobs(source.pairsTo(target).toReversed());
    expect(await namesIn(target.a)).toEqual(["only"]);
  });

  test("stop their move if something resumes them", async () => {
    for (const { a } of [source, target]) {
      await Promise.all([source.a.add("now", {}), source.a.add("later", {}, { delay: HOUR_MS })]);
      expect(await refusalOf(move({ onProgress: () => a.resume() }))).toContain("was resumed during its move");
      expect(await move()).toMatchObject({ moved: 1, remaining: 0 });
    }
  });
});

describeMoves("odd data", [["redis", "mufakat"]], () => {
  test("that is too large stays, with its flow or its scheduler", async () => {
    const data = "x".repeat(limits.maxJobBytes);
    await source.a.add("data", data);
    await source.a.add("id", {}, { jobId: "x".repeat(limits.maxJobIdBytes + 1) });
    await (await source.a.add("log", {})).log(data);
    await source.a.upsertJobScheduler("s", { every: HOUR_MS }, { data });
    await source.flows.add({ name: "parent", queueName: "b", data, children: [{ name: "child", queueName: "a" }] });
    await source.a.add("fits", data.slice(100));
    const { left } = await move();
    expect(left.map(({ reason }) => reason)).toEqual(Array(6).fill("refused"));
    expect(left[0]).toMatchObject({ type: "scheduler", message: expect.stringContaining("750000 bytes") });
    expect(await namesIn(target.a)).toEqual(["fits"]);
  });

  test.each(["job", "log"])("stays, without a copy, if a full target refuses its %s", async (type) => {
    const backend = target.a.getBackend() as unknown as JobBackend;
    const transfer = backend.transfer.bind(backend);
    spyOn(backend, "transfer").mockImplementation(async (step) =>
      step.type === type ? { type: "limit", limit: "maxKeptJobBytes" } : transfer(step),
    );
    await (await source.a.add("only", {})).log("row");
    expect(await move()).toMatchObject({ left: [{ reason: "refused", message: expect.stringContaining("is full") }] });
    expect([await target.a.count(), await target.a.isPaused()]).toEqual([0, false]);
  });

  test("in a new copy stops the move before the original is removed", async () => {
    const backend = target.a.getBackend() as unknown as JobBackend;
    const transfer = backend.transfer.bind(backend);
    const damage = spyOn(backend, "transfer").mockImplementation(async (step) => {
      const result = await transfer(step);
      if (step.type === "job") await (await target.a.getJob(step.job.id))!.updateData("new");
      return result;
    });
    await source.a.add("only", "old");
    expect(await refusalOf(move())).toContain("has changed during its move");
    expect([await source.a.count(), await source.a.isPaused()]).toEqual([1, true]);
    damage.mockRestore();
    await move();
    expect(await target.a.getJobs()).toMatchObject([{ data: "old" }]);
  });

  test("of BullMQ 5 moves from its list of paused jobs, and its repeatable jobs are reported", async () => {
    const { redis } = sites;
    await source.a.addBulk(["one", "evicted", "two"].map((name) => ({ name, data: {} })));
    await source.a.pause();
    await redis.rename(source.a.toKey("wait"), source.a.toKey("paused"));
    await redis.del(source.a.toKey("2"));
    await source.a.add("three", {});
    await source.a.upsertJobScheduler("legacy", { pattern: "0 9 1 1 *" });
    await redis.hdel(source.a.toKey("repeat:legacy"), "ic");
    const left = ["scheduler", "job"].map((type) => ({ type, reason: "legacy_repeat" }));
    expect(await move()).toMatchObject({ moved: 3, remaining: 2, left });
    expect(await namesIn(target.a)).toEqual(["one", "two", "three"]);
  });

  test("that stays in BullMQ 5's list of paused jobs runs first afterwards", async () => {
    const data = "x".repeat(limits.maxJobBytes);
    await source.a.addBulk(["one", "two"].map((name) => ({ name, data })));
    await sites.redis.rename(source.a.toKey("wait"), source.a.toKey("paused"));
    await source.a.add("three", data);
    await move();
    for (const name of ["one", "two", "three"]) expect((await source.take()).name).toBe(name);
  });

  test("in the arguments is refused before any effect", async () => {
    const pair = { from: source.a, to: target.a };
    const mistakes: [pairs: unknown, options: unknown, message: string][] = [
      [pair, {}, "takes a list"],
      [source.a, target.a, "takes a list"],
      [[], {}, "takes a list"],
      [[pair, null], {}, "`from` must be a Queue"],
      [[{ from: source.a, to: "a" }], {}, "`to` must be a Queue"],
      [[{ from: source.flows, to: target.a }], {}, "`from` must be a Queue"],
      [[pair, { from: source.b, to: target.a }], {}, "`to` in two pairs"],
      [[pair, { from: target.a, to: target.b }], {}, "both `from` and `to`"],
      [[pair], 5_000, "must be an object"],
      [[pair], { dryRun: true }, 'no option "dryRun"'],
      [[pair], { activeTimeoutMs: "5" }, "activeTimeoutMs must"],
      [[pair], { idPrefix: "1" }, "idPrefix must"],
      [[pair], { onProgress: true }, "onProgress must"],
    ];
    for (const [pairs, options, message] of mistakes) {
      expect(await refusalOf(moveJobs(pairs as never, options as never))).toContain(message);
    }
    expect([await source.a.isPaused(), await target.a.isPaused()]).toEqual([false, false]);
  });
});

describeMoves("a job", [["mufakat", "redis"]], () => {
  test("stays if its id names one of the queue's keys", async () => {
    // The newest BullMQ refuses these ids itself, but an older one may have added the jobs.
    const { Job } = source.a as unknown as { Job: { prototype: { validateOptions(): void } } };
    using _unchecked = spyOn(Job.prototype, "validateOptions").mockImplementation(() => {});
    for (const jobId of ["wait", "meta", "fine"]) await source.a.add(jobId, {}, { jobId });
    expect(await move()).toMatchObject({ moved: 1, left: [{ reason: "refused" }, { reason: "refused" }] });
  });
});

describeMoves("a loss in both stores", [["redis", "redis"]], () => {
  test("while the sources are resumed names the target too", async () => {
    await source.a.add("only", {});
    const loseWrites = async (writes: string[]) => {
      if (!DROP.test(writes.at(-2) ?? "")) return;
      for (const { a } of [source, target]) await sites.redis.hdel(a.toKey("meta"), WRITE_COUNT);
    };
    const refusal = await refusalOf(moveUntil(source.pairsTo(target), () => false, loseWrites));
    expect(refusal).toContain(`${source.a.qualifiedName}, ${target.a.qualifiedName}`);
  });
});
