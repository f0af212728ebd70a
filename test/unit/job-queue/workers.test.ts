// The node does for a worker that speaks JSON what a BullMQ Worker does itself (rule J13).
import { describe, expect, test } from "bun:test";
import { once } from "node:events";
import type { Worker } from "bullmq";
import type { JobCommand } from "../../../src/core/jobs/commands.ts";
import { encodeJson } from "../../../src/node/server/features/jobs/json/options.ts";
import { commands } from "../../support/jobs/sample-jobs.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { failure } from "../../support/jobs/bullmq-app.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

describe("a batch of completions", () => {
  test("gives each job its own result and outcome", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addBatch", { jobs: [{}, {}, {}, { remove_on_complete: true }] });
    const [first, lost, parent, last] = [await jobs.take(), await jobs.take(), await jobs.take(), await jobs.take()];
    await jobs.bullmq.queue("pages").add("child", {}, { parent: { id: parent.id, queue: "bull:mail" } });
    const batch = [{ ...first, result: { pages: 2 } }, { ...lost, token: "other" }, first, parent, last];
    const { results } = await jobs.call("completeBatch", { jobs: batch });
    expect(results).toEqual(["completed", "stale_attempt", "stale_attempt", "wrong_job_state", "completed"]);
    expect((await jobs.call("get", { id: first.id })).result).toEqual({ pages: 2 });
    expect(await jobs.call("stats")).toMatchObject({ active: 2, completed: 1 });
  });

  test("leaves the jobs beyond one entry's work held, for the next request", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addBatch", { jobs: Array.from({ length: limits.maxCompletedJobs }, () => ({})) });
    let held: object[] = [];
    while (held.length < limits.maxCompletedJobs) {
      const claim = await jobs.call("claim", { max: limits.maxClaimedJobs });
      held.push(...claim.jobs.map(({ id, token }: { id: string; token: string }) => ({ id, token })));
    }
    let requests = 0;
    for (; held.length > 0; requests++) {
      const { results } = await jobs.call("completeBatch", {
        jobs: held.map((job) => ({ ...job, result: "x".repeat(900) })),
      });
      expect(results).not.toContain("stale_attempt");
      held = held.filter((_, at) => results[at] === "limit");
    }
    expect(requests).toBeGreaterThan(1);
    expect((await jobs.call("stats")).completed).toBe(limits.maxCompletedJobs);
  });

  test("is refused whole if a result is too large", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addBatch", { jobs: [{}, {}] });
    const batch = [await jobs.take(), { ...(await jobs.take()), result: "x".repeat(limits.maxJobBytes) }];
    expect((await failure(jobs.call("completeBatch", { jobs: batch }))).message).toContain("jobs.1.result");
    expect((await jobs.call("stats")).active).toBe(2);
  });
});

describe("a failed attempt", () => {
  test("is followed by another, whose result reaches a BullMQ program", async () => {
    await using jobs = new JsonJobs();
    const events = jobs.bullmq.events();
    await events.waitUntilReady();
    const queue = jobs.bullmq.queue();
    const job = await queue.add("render", { order: 7 }, { attempts: 2 });
    const finished = job.waitUntilFinished(events);
    await jobs.call("fail", { ...(await jobs.take()), reason: "no font", stack: "line 1" });
    await jobs.call("complete", { ...(await jobs.take({ worker: "py-1" })), result: { pages: 2 } });
    expect(await finished).toEqual({ pages: 2 });
    expect(await queue.getJob(job.id!)).toMatchObject({
      attemptsMade: 2,
      failedReason: "no font",
      stacktrace: ["line 1"],
      processedBy: "py-1",
    });
  });

  test.each([
    ["fixed", [60_000, 60_000, 60_000]],
    ["exponential", [60_000, 120_000, 240_000]],
  ])("waits for a %s backoff, until the attempts are used up", async (type, expected) => {
    await using jobs = new JsonJobs();
    const queue = jobs.bullmq.queue();
    const { id } = await queue.add("", {}, { attempts: 4, backoff: { type, delay: 60_000 } });
    for (const delay of expected) {
      expect((await jobs.call("fail", await jobs.take())).state).toBe("delayed");
      expect((await queue.getJob(id!))!.delay).toBe(delay);
      await jobs.call("promote", { id });
    }
    expect((await jobs.call("fail", await jobs.take())).state).toBe("failed");
  });

  test("ends the job if the worker says so", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { attempts: 5 });
    expect((await jobs.call("fail", { ...(await jobs.take()), retry: false })).state).toBe("failed");
  });

  test("needs a delay if the job has a custom backoff", async () => {
    await using jobs = new JsonJobs();
    await jobs.bullmq.queue().add("", {}, { attempts: 2, backoff: { type: "mine" } });
    const held = await jobs.take();
    expect((await failure(jobs.call("fail", held))).details).toMatchObject({ fields: [{ field: "delay" }] });
    expect((await jobs.call("fail", { ...held, delay: 5 })).state).toBe("delayed");
  });

  test("keeps the latest stack traces, however long they are", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add", { attempts: 10 });
    const long = "é".repeat(limits.maxJobNoteBytes / 2);
    for (let attempt = 1; attempt <= 10; attempt++) {
      await jobs.call("fail", { ...(await jobs.take()), reason: long, stack: `${attempt} ${long}` });
    }
    expect((await jobs.call("get", { id })).stack.at(-1)).toStartWith("10 é");
  });

  test("obeys the job's retention", async () => {
    await using jobs = new JsonJobs();
    for (let count = 0; count < 4; count++) {
      await jobs.call("add", { remove_on_fail: 2 });
      await jobs.call("fail", await jobs.take());
    }
    expect((await jobs.call("browse")).jobs).toMatchObject([{ id: "4" }, { id: "3" }]);
  });
});

describe.each(["complete", "fail", "release", "extend"])("jobs.%s", (verb) => {
  test("refuses a forged token, and that of another job of the same claim", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addBatch", { jobs: [{}, {}] });
    const [first, second] = (await jobs.call("claim", { max: 2 })).jobs;
    for (const token of [second.token, `${first.token}x`, "1"]) {
      expect((await failure(jobs.call(verb, { id: first.id, token }))).code).toBe("stale_attempt");
    }
    expect(await jobs.stateOf(first.id)).toBe("active");
  });

  test("refuses a token whose visibility has run out, before and after the next claim", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add");
    const old = await jobs.take({ visibility: 1 });
    await jobs.cluster.advance(2_000);
    expect((await failure(jobs.call(verb, old))).code).toBe("stale_attempt");
    const current = await jobs.take();
    expect((await failure(jobs.call(verb, old))).code).toBe("stale_attempt");
    expect((await jobs.call("complete", current)).state).toBe("completed");
  });
});

describe("a claimed job", () => {
  test("stays with a worker that extends it, and shows its progress", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add");
    const held = await jobs.take({ visibility: 10 });
    await jobs.call("extend", { ...held, visibility: 60, progress: { done: 3 } });
    await jobs.cluster.advance(30_000);
    expect((await jobs.call("claim")).jobs).toEqual([]);
    expect((await jobs.bullmq.queue().getJob(held.id))!.progress).toEqual({ done: 3 });
  });

  test("goes to a waiting worker when its own falls silent, and fails after the second time", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add");
    await jobs.take({ visibility: 2 });
    const second = jobs.call("claim", { wait: 60, visibility: 2 });
    await jobs.cluster.advance(2_500);
    expect((await second).jobs).toMatchObject([{ id, stalls: 1 }]);
    await jobs.call("add", { id: "next" });
    await jobs.cluster.advance(2_500);
    expect((await jobs.take()).id).toBe("next");
    expect(await jobs.call("get", { id })).toMatchObject({
      state: "failed",
      reason: expect.stringContaining("stalled"),
    });
  });

  test("keeps its attempt if it is released", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add");
    await jobs.call("release", await jobs.take());
    await jobs.call("release", { ...(await jobs.take()), delay: 60 });
    expect(await jobs.call("get", { id })).toMatchObject({ state: "delayed", attempts_made: 0 });
  });

  test("learns of its cancellation, and is then not retried", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add", { attempts: 3 });
    const held = await jobs.take();
    await jobs.call("cancel", { id, reason: "gone" });
    expect(await jobs.call("extend", held)).toMatchObject({ cancelled: true, reason: "gone" });
    expect((await jobs.call("fail", held)).state).toBe("failed");
  });

  test("does not run again if it is cancelled and then released with a delay", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add");
    const held = await jobs.take();
    await jobs.call("cancel", { id });
    await jobs.call("release", { ...held, delay: 1 });
    await jobs.cluster.advance(1_000);
    expect((await jobs.call("claim")).jobs).toEqual([]);
    expect(await jobs.stateOf(id)).toBe("failed");
  });
});

describe("a waiting claim", () => {
  test.each([
    ["a delay ends", { delay: 7 }, {}],
    ["the rate limit allows it", {}, { limiter: { max: 1, duration: 7 } }],
    ["its group's rate limit allows it", { group: { id: "g" } }, { group: { limit: { max: 1, duration: 7 } } }],
  ])("gets a job when %s", async (_, job, terms) => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { ...job, delay: 0 });
    await jobs.take(terms);
    const { id } = await jobs.call("add", job);
    const startMs = jobs.cluster.now();
    const waiting = jobs.call("claim", { ...terms, wait: 20 });
    await jobs.cluster.advance(8_000);
    const [claimed] = (await waiting).jobs;
    expect(claimed.id).toBe(id);
    expect(claimed.started_at_ms - startMs).toBeGreaterThan(6_000);
  });

  test("gets no job from a paused queue, and one when it resumes", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("pause");
    await jobs.call("add");
    expect((await jobs.call("claim")).jobs).toEqual([]);
    const waiting = jobs.call("claim", { wait: 20 });
    await jobs.call("resume");
    expect((await waiting).jobs).toHaveLength(1);
  });

  test("returns empty when it runs out", async () => {
    await using jobs = new JsonJobs();
    const waiting = jobs.call("claim", { wait: 12 });
    await jobs.cluster.advance(12_100);
    expect((await waiting).jobs).toEqual([]);
  });
});

test("a worker is listed while it claims or extends, and not long after", async () => {
  await using jobs = new JsonJobs();
  const hasNoWorker = async () => (await jobs.cluster.call("jobs.list", {})).queues[0]!.no_worker;
  await jobs.call("add");
  const held = await jobs.take({ worker: "py 1", visibility: 600 });
  expect(await jobs.bullmq.queue().getWorkers()).toMatchObject([{ rawname: expect.stringContaining(":w:py_1") }]);
  await jobs.cluster.advance(50_000);
  await jobs.call("extend", { ...held, visibility: 600 });
  await jobs.cluster.advance(50_000);
  expect(await hasNoWorker()).toBeUndefined();
  await jobs.cluster.advance(11_000);
  expect(await hasNoWorker()).toBe(true);
});

describe("the parent of a flow", () => {
  const flow = (opts: object) => ({
    name: "parent",
    queueName: "mail",
    children: [{ name: "child", queueName: "parts", opts }],
  });

  test("runs after its child, and can read its result", async () => {
    await using jobs = new JsonJobs();
    await jobs.bullmq.flows().add(flow({}));
    expect((await jobs.call("claim")).jobs).toEqual([]);
    const child = await jobs.take({ queue: "parts" });
    await jobs.call("complete", { ...child, queue: "parts", result: [1] });
    const { id } = await jobs.take();
    expect((await jobs.call("children", { id })).children).toEqual([
      { queue: "bull:parts", id: child.id, result: [1] },
    ]);
  });

  test("fails without running if its child has failed it", async () => {
    await using jobs = new JsonJobs();
    const { job } = await jobs.bullmq.flows().add(flow({ failParentOnFailure: true }));
    await jobs.call("fail", { ...(await jobs.take({ queue: "parts" })), queue: "parts" });
    expect((await jobs.call("claim")).jobs).toEqual([]);
    expect(await jobs.stateOf(job.id!)).toBe("failed");
  });
});

describe("a scheduler", () => {
  const nextOf = async (jobs: JsonJobs): Promise<number> => (await jobs.call("schedulers")).schedulers[0].next_at_ms;
  const promoteNext = async (jobs: JsonJobs) => jobs.call("promote", { id: `repeat:s:${await nextOf(jobs)}` });

  test("goes on with each claim, with its data and options, until its limit", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("setScheduler", { scheduler: "s", every: 60, limit: 3, name: "tick", data: [7], attempts: 2 });
    for (let run = 0; run < 3; run++) {
      expect((await jobs.call("claim", { visibility: 600 })).jobs).toMatchObject([
        { name: "tick", data: [7], attempts: 2, scheduler: "s" },
      ]);
      await jobs.cluster.advance(60_000);
    }
    expect((await jobs.call("claim")).jobs).toEqual([]);
  });

  test("adds one next job although its job is claimed twice", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("setScheduler", { scheduler: "s", every: 60 });
    await jobs.call("release", await jobs.take());
    await jobs.take();
    expect((await jobs.call("browse", { state: "delayed" })).jobs).toHaveLength(1);
  });

  test("is shown to BullMQ, and ends when it is removed", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("setScheduler", { scheduler: "s", cron: "0 6 * * *", data: { a: 1 }, attempts: 2 });
    expect(await jobs.bullmq.queue().getJobScheduler("s")).toMatchObject({
      pattern: "0 6 * * *",
      tz: "UTC",
      template: { data: { a: 1 }, opts: { attempts: 2 } },
    });
    await jobs.call("removeScheduler", { scheduler: "s" });
    expect((await jobs.call("browse")).jobs).toEqual([]);
  });

  // Each series crosses a change of daylight saving time.
  test.each([
    ["30 2 * * *", "2031-03-28"],
    ["30 2 * * *", "2031-10-24"],
    ["0 */1 * * *", "2031-10-25T22:00Z"],
    ["0 0 L * *", "2031-01-01"],
    ["0 9 1 * 1", "2031-03-20"],
  ])("with %s fires at the same times from %s, whoever sets it and claims its jobs", async (pattern, start) => {
    const timesOf = async (isSetAsJson: boolean, isClaimedAsJson: boolean): Promise<number[]> => {
      await using jobs = new JsonJobs();
      const [tz, startDate] = ["Europe/Berlin", Date.parse(start)];
      if (isSetAsJson)
        await jobs.call("setScheduler", { scheduler: "s", cron: pattern, zone: tz, start_at_ms: startDate });
      else await jobs.bullmq.queue().upsertJobScheduler("s", { pattern, tz, startDate });
      const worker = isClaimedAsJson ? undefined : jobs.bullmq.worker(async () => {});
      const times: number[] = [];
      while (times.push(await nextOf(jobs)) < 6) {
        await Promise.all([promoteNext(jobs), worker ? once(worker, "completed") : jobs.take({ wait: 20 })]);
      }
      return times;
    };
    const expected = await timesOf(false, false);
    expect(new Set(expected).size).toBe(6);
    expect(await timesOf(false, true)).toEqual(expected);
    expect(await timesOf(true, false)).toEqual(expected);
    expect(await timesOf(true, true)).toEqual(expected);
  });

  /** Promotes and claims each of the scheduler's next jobs. @returns their due times, and that of the one after them */
  async function dueTimes(jobs: JsonJobs, runs: number, worker?: Worker): Promise<string[]> {
    const times: number[] = [];
    while (times.push(await nextOf(jobs)) <= runs) {
      await Promise.all([promoteNext(jobs), worker ? once(worker, "completed") : jobs.take({ wait: 20 })]);
    }
    return times.map((atMs) => new Date(atMs).toISOString());
  }

  async function inZone<Result>(zone: string, run: () => Promise<Result>): Promise<Result> {
    const before = process.env["TZ"];
    process.env["TZ"] = zone;
    try {
      return await run();
    } finally {
      process.env["TZ"] = before ?? "UTC";
    }
  }

  /** Makes the backend store a scheduler's job as 0.7.0's did, without saying how its time was computed. */
  async function setUnmarked(jobs: JsonJobs, repeat: object, dueMs: number): Promise<void> {
    const options = encodeJson({ repeat: { ...repeat, count: 1 }, prevMillis: dueMs, repeatJobKey: "s" });
    const times = { wallMs: Date.now(), nextMs: dueMs, everyMs: undefined, offsetMs: undefined, startMs: undefined };
    const job = { name: "s", data: encodeJson({}), options, priority: 0, lifo: false, group: undefined };
    const command = { type: "setScheduler", queue: "mail", id: "s", details: encodeJson(repeat), ...job, ...times };
    await jobs.cluster.call("jobs.execute", commands(command as JobCommand));
  }

  const startDate = Date.parse("2031-04-04T00:00Z");

  test("without tz keeps the time zone of its author when a node claims its jobs", async () => {
    await using jobs = new JsonJobs();
    await inZone("Asia/Jakarta", () =>
      jobs.bullmq.queue().upsertJobScheduler("s", { pattern: "0 6 * * *", startDate }),
    );
    expect(await dueTimes(jobs, 2)).toEqual([4, 5, 6].map((day) => `2031-04-0${day}T23:00:00.000Z`));
  });

  test.each(["a node", "BullMQ"])("goes on across a change of the clocks by half an hour with %s", async (claimer) => {
    await using jobs = new JsonJobs();
    const fields = { cron: "0 3 * * *", zone: "Australia/Lord_Howe", start_at_ms: startDate };
    await jobs.call("setScheduler", { scheduler: "s", ...fields });
    const worker = claimer === "BullMQ" ? jobs.bullmq.worker(async () => {}) : undefined;
    expect(await dueTimes(jobs, 2, worker)).toEqual([
      "2031-04-04T16:00:00.000Z",
      "2031-04-05T16:30:00.000Z",
      "2031-04-06T16:30:00.000Z",
    ]);
  });

  test("ends after its last time before end_at_ms", async () => {
    await using jobs = new JsonJobs();
    const span = { start_at_ms: startDate, end_at_ms: startDate + 12 * 3_600_000 };
    await jobs.call("setScheduler", { scheduler: "s", cron: "0 3 * * *", ...span });
    await promoteNext(jobs);
    await jobs.take();
    expect((await jobs.call("browse", { state: "delayed" })).jobs).toEqual([]);
  });

  test.each([
    ["JSON", "a node"],
    ["JSON", "BullMQ"],
    ["BullMQ", "a node"],
    ["BullMQ", "BullMQ"],
  ])("with H, set through %s, keeps one time of day when %s claims its jobs", async (author, claimer) => {
    await using jobs = new JsonJobs();
    if (author === "JSON") await jobs.call("setScheduler", { scheduler: "s", cron: "H H * * *" });
    else await jobs.bullmq.queue().upsertJobScheduler("s", { pattern: "H H * * *" });
    const worker = claimer === "BullMQ" ? jobs.bullmq.worker(async () => {}) : undefined;
    const times = await dueTimes(jobs, 5, worker);
    expect(new Set(times.map((time) => time.slice(11))).size).toBe(1);
  });

  test.each(["FREQ=DAILY", "0 6 * * *"])(
    "with a repeatStrategy and the pattern %s is left to BullMQ's Workers, and holds up no other job",
    async (pattern) => {
      await using jobs = new JsonJobs();
      const settings = { repeatStrategy: (afterMs: number) => afterMs + 7_000_000 };
      await jobs.bullmq.queue("mail", "bull", { settings }).upsertJobScheduler("s", { pattern });
      const firstMs = await nextOf(jobs);
      await promoteNext(jobs);
      await jobs.call("add", { name: "other" });

      expect(await jobs.call("claim")).toMatchObject({
        jobs: [],
        warnings: [expect.stringContaining("repeatStrategy")],
      });
      expect((await jobs.call("claim")).jobs).toMatchObject([{ name: "other" }]);

      const worker = jobs.bullmq.worker(async () => {}, { settings });
      await Promise.all([once(worker, "completed"), promoteNext(jobs).catch(() => {})]);
      expect(await nextOf(jobs)).toBe(firstMs + 7_000_000);
    },
  );

  test("with a repeatStrategy has its job run by any worker once it is removed", async () => {
    await using jobs = new JsonJobs();
    const settings = { repeatStrategy: (afterMs: number) => afterMs + 7_000_000 };
    await jobs.bullmq.queue("mail", "bull", { settings }).upsertJobScheduler("s", { pattern: "FREQ=DAILY" });
    await promoteNext(jobs);
    await jobs.call("removeScheduler", { scheduler: "s" });
    expect((await jobs.call("claim")).jobs).toHaveLength(1);
  });

  test("of an earlier client goes on if the node finds the same due time", async () => {
    await using jobs = new JsonJobs();
    await setUnmarked(jobs, { pattern: "0 6 * * *" }, Date.parse("2031-04-04T06:00Z"));
    expect(await inZone("UTC", () => dueTimes(jobs, 1))).toEqual([4, 5].map((day) => `2031-04-0${day}T06:00:00.000Z`));
  });

  test.each(["0 6 * * *", "FREQ=DAILY"])(
    "of an earlier client is left to BullMQ's Workers if %s gives the node another time",
    async (pattern) => {
      await using jobs = new JsonJobs();
      const dueMs = Date.parse("2031-04-04T23:00Z");
      await setUnmarked(jobs, { pattern }, dueMs);
      await promoteNext(jobs);
      const claim = await inZone("UTC", () => jobs.call("claim", { request_id: "1:1:1" }));
      expect(claim).toMatchObject({ jobs: [], warnings: [expect.stringContaining("BullMQ")] });
      expect(await nextOf(jobs)).toBe(dueMs);
    },
  );
});

describe("a repeated claim", () => {
  const keyed = { idempotencyKey: "k" };

  test("returns the same jobs with their data and tokens", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addBatch", { jobs: [{ data: "a" }, { data: "b" }] });
    const claim = async () => JSON.stringify(await jobs.cluster.call("jobs.claim", { queue: "mail", max: 9 }, keyed));
    const first = await claim();
    expect(JSON.parse(first).jobs).toMatchObject([{ data: "a" }, { data: "b" }]);
    expect(await claim()).toBe(first);
  });

  test("leaves out a job that another worker has by now, and takes no further job", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add");
    const claim = () => jobs.cluster.call("jobs.claim", { queue: "mail", visibility: 1 }, keyed);
    await claim();
    await jobs.cluster.advance(2_000);
    await jobs.take();
    await jobs.call("add");
    expect((await claim()).jobs).toEqual([]);
    expect((await jobs.call("stats")).waiting).toBe(1);
  });
});
