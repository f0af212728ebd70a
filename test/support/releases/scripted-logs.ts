/**
 * Short logs of a shard, for cases that a random log reaches only by chance. The release's own machine runs them. The
 * assertions state what that release does, and so prove that a script reaches its case.
 */
import { expect } from "bun:test";
import type { JobCommand } from "../../../src/core/jobs/commands.ts";
import type { JobState, NewJob } from "../../../src/core/jobs/fields.ts";
import type { MachineEntry } from "../../../src/core/machine/types.ts";
import type { ShardCommand } from "../../../src/core/shard/commands.ts";
import type * as MachineLogs from "../../fuzz/machine-logs.ts";
import type * as QueueHarness from "../../unit/core/queue/harness.ts";
import type * as TestTable from "../jobs/test-table.ts";
import { importFrom, releases } from "./releases.ts";

const release = releases.at(-1)!;
const { QUEUE_LIMITS } = await importFrom<typeof MachineLogs>(release, "test/fuzz/machine-logs.ts");
const { Harness, message, subscribing } = await importFrom<typeof QueueHarness>(
  release,
  "test/unit/core/queue/harness.ts",
);
const { bytes, claimOf, finishOf, many, newJob, NO_CONDITIONS, under, WALL_MS } = await importFrom<typeof TestTable>(
  release,
  "test/support/jobs/test-table.ts",
);

/** A shard with shortcuts for the job queue `bull:q`. */
class Shard extends Harness {
  run(command: JobCommand, idempotencyKey?: string) {
    return this.ask({ type: "jobs", prefix: "bull", commands: [command] }, idempotencyKey);
  }

  add(...jobs: NewJob[]): void {
    this.run({ type: "add", wallMs: WALL_MS, jobs });
  }

  /** Claims the next job, which must be `id`, and finishes it. */
  finish(id: string, state: "completed" | "failed"): void {
    this.run({ type: "claim", queue: "q", wallMs: WALL_MS, claim: claimOf(1) });
    this.run(finishOf(id, { state }));
    expect(this.stateOf(id)).toBe(state);
  }

  job(id: string) {
    return this.machine.jobs.query("bull", { type: "jobs", queue: "q", ids: [id] }).jobs[0];
  }

  stateOf(id: string): JobState | undefined {
    return this.job(id)?.state;
  }

  /** Acts on one job as if a search had found it. */
  actOnMatch(action: "retry" | "retryAfresh" | "remove", id: string): void {
    const filter = { states: [this.stateOf(id)!], id, name: undefined, content: NO_CONDITIONS };
    const search = { queue: "q", filter, wanted: "places", isNewestFirst: false, limit: 1, cursor: undefined } as const;
    const { places } = this.machine.jobs.query("bull", { type: "search", ...search });
    expect(places).toHaveLength(1);
    this.run({ type: "actOnMatches", queue: "q", action, places });
  }

  /** Turns the next ready message into a dead letter. @returns its number */
  kill(queue: string): number {
    const taken = this.take(queue);
    this.settle(queue, { type: "deadLetter", reason: "hopeless" }, taken);
    return taken.message;
  }

  /** Acts on messages as if a search had found them. */
  changeFound(queue: string, action: "redrive" | "drop", state: "ready" | "delayed" | "dead", number: number) {
    const dead = { fromPlace: 0, toIndex: 100 };
    return this.ask({ type: "changeFound", queue, action, messages: [{ message: number, state }], dead });
  }

  setRetention(queue: string, retentionMs: number, content = "{}"): void {
    const record = { content, retentionMs, deadLetterQueue: undefined };
    this.ask({ type: "setRecord", queue, version: 0, record, changes: {} });
  }
}

/**
 * Ends with bounds, a released SQS message, an SQS delivery and a waiting SQS receiver. The last snapshot of a random log
 * has these only by chance.
 */
function releasedMessages(shard: Shard): void {
  const request = {
    type: "receiveSqs",
    max: 1,
    waitMs: 20_000,
    visibilityMs: 30_000,
    nonce: 1,
    takesRuns: false,
  } as const;
  shard.ask({ type: "setDefaultBounds", maxMessages: 20, maxBytes: 9_000 });
  shard.ask({ type: "configure", queue: "a", changes: { maxMessages: 12, maxBytes: 5_000 } });
  shard.publish("a", ..."12345678".split(""));
  for (let i = 0; i < 12; i++) {
    shard.ask({ ...request, queue: "a", visibilityMs: 100 });
    shard.pass(200);
  }
  for (const queue of ["a", "empty"]) shard.ask({ ...request, queue });
}

/**
 * Fills a job queue with completed jobs until it refuses one, and lets some of them expire. The last snapshot has the bound
 * and a pending maintenance task `expiry`, which no random log reaches.
 */
function fullJobQueue(shard: Shard): void {
  const jobs = many(20, { data: bytes("x".repeat(1_000)) });
  shard.ask({ type: "setJobBound", maxBytes: 10_000 });
  shard.add(...jobs);
  shard.add(newJob("refused"));
  for (const [i, { id }] of jobs.entries()) {
    const wallMs = WALL_MS + 100 * i;
    shard.run({ type: "claim", queue: "q", wallMs, claim: claimOf(1) });
    shard.run(finishOf(id, { wallMs, keepMs: 60_000 }));
    shard.pass(100);
  }
  // The first job expires now, and one more with each step.
  shard.pass(60_000 - 100 * jobs.length);
  for (let i = 0; i < 4; i++) shard.pass(100);
}

/** Redrives in all three ways: a dead letter that has outlived the retention, and then one that has not. */
function redrivesUnderRetention(shard: Shard): void {
  const redrives: Record<string, (queue: string, number: number) => unknown> = {
    oldest: (queue) => shard.ask({ type: "redrive", queue, max: 1 }),
    single: (queue, number) => shard.ask({ type: "redriveMessage", queue, message: number }),
    found: (queue, number) => shard.changeFound(queue, "redrive", "dead", number),
  };
  for (const [queue, redrive] of Object.entries(redrives)) {
    shard.setRetention(queue, 60_000);
    shard.publish(queue, "old");
    const old = shard.kill(queue);
    shard.pass(30_000);
    shard.publish(queue, "young", "kept");
    const young = shard.kill(queue);
    shard.kill(queue);
    shard.pass(40_000);
    redrive(queue, old);
    redrive(queue, young);
    expect(shard.bodies(queue, "ready")).toEqual(["young"]);
    shard.pass(21_000);
    expect(shard.bodies(queue, "ready")).toEqual([]);
    expect(shard.bodies(queue, "dead")).toEqual(["kept"]);
  }
}

function missingQueues(shard: Shard): void {
  const commands: ShardCommand[] = [
    { type: "purge", queue: "purged", part: "live" },
    { type: "purge", queue: "purged-dead", part: "dead" },
    { type: "pause", queue: "paused", paused: true },
    { type: "pause", queue: "resumed", paused: false },
    { type: "redrive", queue: "redriven", max: 1 },
  ];
  for (const command of commands) shard.ask(command);
  expect(shard.machine.queues.counts.queues).toBe(commands.length);
  shard.ask({ type: "purgeAll", queue: "purged-by-sqs" });
  shard.ask({ type: "deleteQueue", queue: "purged" });
  shard.ask({ type: "purge", queue: "purged", part: "live" });
  shard.run({ type: "pause", queue: "paused", paused: true });
  shard.run({ type: "pause", queue: "resumed", paused: false });
  const whole = { untilMs: undefined, limit: undefined, cursor: undefined };
  shard.run({ type: "sweep", queue: "purged", action: "clean", state: "waiting", ...whole });
}

/** Removes a flow's failed child in every way, and then parents that still have children. */
function removalsInFlows(shard: Shard): void {
  const whole = { untilMs: undefined, limit: undefined, cursor: undefined };
  const removals: Record<string, (id: string) => unknown> = {
    job: (id) => shard.run({ type: "remove", queue: "q", id, what: "job" }),
    tree: (id) => shard.run({ type: "remove", queue: "q", id, what: "tree" }),
    match: (id) => shard.actOnMatch("remove", id),
  };
  for (const [way, remove] of Object.entries(removals)) {
    shard.add(newJob(`${way}-parent`, { waitsForChildren: true }), newJob(way, under(`${way}-parent`)));
    shard.finish(way, "failed");
    remove(way);
    shard.finish(`${way}-parent`, "completed");
  }
  // A sweep also removes a parent in the child's own queue, so this parent has another.
  const parent = { queue: "parents", id: "swept-parent", onFailure: "wait" } as const;
  shard.add(newJob(parent.id, { queue: parent.queue, waitsForChildren: true }), newJob("swept", { parent }));
  shard.finish("swept", "failed");
  shard.run({ type: "sweep", queue: "q", action: "clean", state: "failed", ...whole });
  expect(shard.stateOf("swept")).toBeUndefined();

  for (const [way, remove] of Object.entries(removals)) {
    shard.add(newJob(`${way}-root`, { waitsForChildren: true }), newJob(`${way}-leaf`, under(`${way}-root`)));
    remove(`${way}-root`);
    expect(shard.stateOf(`${way}-leaf`)).toBe(way === "tree" ? undefined : "waiting");
  }
}

/** Edits a job in each state twice, and then retries and cancels jobs. */
function editsOfJobs(shard: Shard): void {
  for (const state of ["completed", "failed"] as const) {
    shard.add(newJob(state, { priority: 3 }));
    shard.finish(state, state);
  }
  shard.add(newJob("active"), newJob("waiting"), newJob("delayed", { delayMs: 60_000 }));
  shard.add(newJob("prioritized", { priority: 1 }), newJob("waiting-children", { waitsForChildren: true }));
  shard.run({ type: "claim", queue: "q", wallMs: WALL_MS, claim: claimOf(1) });
  for (const id of [
    "completed",
    "failed",
    "active",
    "waiting",
    "delayed",
    "prioritized",
    "waiting-children",
  ] as const) {
    const edit = (data: string) => ({ type: "setData", queue: "q", id, data: bytes(data) }) as const;
    shard.run(edit('"first"'));
    shard.ask(
      { type: "jobs", prefix: "bull", commands: [edit('"second"')], request: { fingerprint: 1, memo: "" } },
      id,
    );
    expect(shard.job(id)).toMatchObject({ state: id, data: bytes('"second"') });
  }
  shard.run({ type: "setData", queue: "q", id: "missing", data: bytes("1") });
  shard.actOnMatch("retry", "failed");
  shard.actOnMatch("retryAfresh", "completed");
  shard.run({ type: "cancel", queue: "q", id: "active", reason: "no longer needed" });
  const failure = { failedReason: bytes("cancelled"), stacktrace: undefined };
  shard.run({ type: "requeue", queue: "q", id: "active", token: "t", wallMs: WALL_MS, lifo: false, ...failure });
}

/**
 * Ends with replies that hold the data of jobs and messages: under idempotency keys, under request ids, and in the window
 * of the node that proposed them. Each claim is repeated while its job is active, and again after the job is gone.
 */
function rememberedReplies(shard: Shard): void {
  const claim = { type: "claim", queue: "q", wallMs: WALL_MS, claim: claimOf(1) } as const;
  const ofBullmq = { type: "jobs", prefix: "bull", commands: [claim] } as const;
  const ofJsonApi = { ...ofBullmq, request: { fingerprint: 7, memo: "t" } };
  const claims = [ofBullmq, ofJsonApi].flatMap((command, at) => [
    () => shard.ask(command, `claim-${at}`),
    () => shard.ask({ type: "numbered", id: { client: 9, sequence: 1 + at, floor: 1 }, command }),
  ]);
  // An empty claim of the JSON API is not remembered, so the key is still free afterwards.
  expect(shard.ask(ofJsonApi, "claim-1")).toMatchObject({ type: "jobsUnchanged" });
  shard.add(...many(2 * claims.length, { data: bytes(JSON.stringify("job ".repeat(2_000))) }));
  for (const [at, send] of claims.entries()) {
    const first = send();
    expect(send()).toEqual(first!);
    shard.run(finishOf(`j${at}`, { keepCount: 0 }));
    expect(shard.stateOf(`j${at}`)).toBeUndefined();
    expect(send()).toEqual(first!);
  }
  expect(shard.ask({ ...ofJsonApi, request: { fingerprint: 8, memo: "t" } }, "claim-1")).toMatchObject({
    code: "idempotency_key_reused",
  });
  shard.run(claim, "active");
  shard.run(finishOf(`j${claims.length}`, { next: claimOf(1) }), "finish-and-claim");
  const terms = claimOf(0);
  shard.run({ ...claim, type: "claimBatch", terms, tokenStem: "t", firstToken: 0, slots: 2, seen: 0 }, "batch");

  shard.publish("q", ...["received", "subscribed", "for SQS"].map((text) => text.repeat(500)));
  const receive = { queue: "q", max: 1, waitMs: 0, visibilityMs: 60_000, nonce: 1 };
  shard.ask({ type: "receive", ...receive }, "receive");
  shard.ask(subscribing(), "subscribe");
  shard.ask({ type: "receiveSqs", ...receive, takesRuns: false });
  expect(shard.machine.queues.counts.inFlight).toBe(3);
}

/** Ends with a free miss, a miss that was a failure, and dead letters with and without a page. */
function missesAndDeadLetters(shard: Shard): void {
  const secrets = { secret: "s", previousSecret: undefined };
  const target = { url: "https://shop.example/hook", headers: [], ...secrets, concurrency: 4, timeoutMs: 1_000 };
  shard.ask({ type: "setPush", queue: "pushed", wallMs: WALL_MS, target, freeMisses: 2 }, "push");
  shard.publish("pushed", "free", "failed");
  const { version } = shard.machine.queues.pushView("pushed")!;
  const taken = shard.ask({ type: "takePush", queue: "pushed", version, max: 2, nonce: 1, tried: [] });
  if (taken?.type !== "received") throw new Error(JSON.stringify(taken));
  for (const [at, receipt] of taken.messages.entries()) {
    const reason = at === 0 ? undefined : "answered 502";
    shard.ask({ type: "missPush", queue: "pushed", receipt, misses: 2 + at, delayMs: 60_000 * at, reason });
  }

  shard.publish("q", ..."0123456789".split(""));
  const dead = Array.from({ length: 10 }, (_, at) => {
    shard.ask({ type: "setClock", wallMs: WALL_MS + 1_000 * at });
    return shard.kill("q");
  });
  const [ready, delayed] = shard.publish("q", "ready", message("delayed", { delayMs: 60_000 }));
  const changed = [
    shard.changeFound("q", "drop", "ready", ready!),
    shard.changeFound("q", "drop", "delayed", delayed!),
    shard.changeFound("q", "drop", "dead", dead[3]!),
    shard.changeFound("q", "redrive", "dead", dead[5]!),
  ];
  for (const result of changed) expect(result).toEqual({ type: "counted", count: 1 });
}

/** Sends the commands of topics under idempotency keys, and delivers events to a plain, a full and a FIFO queue. */
function subscribedQueues(shard: Shard): void {
  const topic = "orders";
  const twice = (command: ShardCommand, key: string) => {
    const first = shard.ask(command, key);
    expect(shard.ask(command, key)).toEqual(first!);
    return first;
  };
  twice({ type: "configureTopic", topic, retentionMs: 3_600_000, maxBytes: 1 << 20 }, "configure");
  shard.ask({ type: "configure", queue: "full", changes: { maxMessages: 1 } });
  shard.setRetention("sqs.fifo", 3_600_000, '{"attributes":{"FifoQueue":true,"DelaySeconds":30}}');
  const inboxes = ["plain", "full", "sqs.fifo"].map((queue) => {
    const opened = shard.ask({ type: "openInbox", topic, queue, wallMs: WALL_MS });
    if (opened?.type !== "inbox") throw new Error(JSON.stringify(opened));
    const subscription = { topic, queue, inbox: opened.id };
    twice({ type: "subscribeQueue", ...subscription, version: opened.version, keys: ["*"] }, queue);
    return subscription;
  });
  const published = ["placed", "", "cancelled"].map((key) => ({ key, body: bytes(JSON.stringify(key)) }));
  const first = twice({ type: "publishEvents", topic, wallMs: WALL_MS, events: published }, "publish");
  if (first?.type !== "counted") throw new Error(JSON.stringify(first));
  const events = published.map(({ body }, at) => ({ position: first.count + at, body }));
  for (const inbox of inboxes) shard.ask({ type: "deliverEvents", ...inbox, wallMs: WALL_MS, events });
  expect(inboxes.map(({ queue }) => shard.bodies(queue, "ready").length)).toEqual([3, 1, 3]);
  twice({ type: "unsubscribeQueue", topic, queue: "full", dropsBacklog: false }, "unsubscribe");
}

const scripts = {
  "released SQS messages": releasedMessages,
  "a full job queue": fullJobQueue,
  "redrives under an SQS retention": redrivesUnderRetention,
  "commands on missing queues": missingQueues,
  "removals in flows": removalsInFlows,
  "edits of jobs": editsOfJobs,
  "remembered replies": rememberedReplies,
  "misses and dead letters": missesAndDeadLetters,
  "subscribed queues": subscribedQueues,
};

export function scriptedLogs(): [name: string, log: MachineEntry[]][] {
  return Object.entries(scripts).map(([name, script]) => {
    const shard = new Shard(QUEUE_LIMITS);
    script(shard);
    return [name, shard.log];
  });
}
