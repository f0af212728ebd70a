import { type JobCommand, jobCommand } from "../../../src/core/jobs/commands.ts";
import {
  CHILD_KINDS,
  type Claim,
  type GroupLimits,
  JOB_STATES,
  type JobState,
  MAX_MS,
  type NewJob,
} from "../../../src/core/jobs/fields.ts";
import type { ListSubject } from "../../../src/core/jobs/listing-fields.ts";
import type { JobQuery, QueryOf } from "../../../src/core/jobs/queries.ts";
import type { TransferStep } from "../../../src/core/jobs/transfer-fields.ts";
import { DecodeError } from "../../../src/core/kernel/bytes.ts";
import type { JobPlace, SearchPosition } from "../../../src/core/jobs/search-fields.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { decode, encode } from "../../../src/core/machine/variants.ts";
import { bytes, newJob, NO_CONDITIONS, type TestTable } from "./test-table.ts";

const HUGE = Number.MAX_SAFE_INTEGER;
/** Texts that a decoder might change, or that resemble the table's own keys. */
const ODD_TEXTS = ["\uFEFF", "\uFEFF\uFEFFa", "\0", "\uD800", "日本", "__proto__", "grace", "1"];

/** Well-formed commands and queries that no BullMQ would send: cycles of parents, reused ids and extreme numbers. */
export class RandomJobs {
  constructor(
    private readonly prng: Prng,
    private readonly jobs: TestTable,
  ) {}

  /** A command that the table's feature level allows. Some have a changed byte, to reach values that no list here has. */
  command(): JobCommand {
    const drawn = this.draw();
    const command = this.prng.chance(0.15) ? this.changeByte(drawn) : drawn;
    return jobCommand.variantOf(command).since <= this.jobs.host.featureLevel ? command : this.command();
  }

  private changeByte(command: JobCommand): JobCommand {
    const encoded = encode(jobCommand, command);
    encoded[this.prng.int(encoded.length)] = this.prng.int(this.flag() ? 8 : 256);
    try {
      return decode(jobCommand, encoded);
    } catch (error) {
      if (error instanceof DecodeError) return command;
      throw error;
    }
  }

  private draw(): JobCommand {
    const { prng } = this;
    const queue = this.queue();
    const wallMs = this.ms();
    const roll = prng.int(100);
    const isPaused = this.jobs.table.tables.queues.get(0, `bull:${queue}`)?.head.isPaused;
    if (prng.chance(isPaused ? 0.4 : 0.02)) return { type: "transfer", queue, step: this.transferStep(queue) };
    if (roll < 6) return this.ofFlow(queue, wallMs);
    if (roll < 22) return { type: "add", wallMs, jobs: Array.from({ length: prng.int(4) }, () => this.job()) };
    if (roll < 28) {
      const slots = 1 + prng.int(4);
      return {
        type: "claimBatch",
        queue,
        wallMs,
        terms: this.claim(),
        tokenStem: "t",
        firstToken: 0,
        slots,
        seen: this.count(),
      };
    }
    if (roll < 40) return { type: "claim", queue, wallMs, claim: this.claim() };
    if (roll < 68) return this.ofHolder(queue, wallMs);
    return roll < 84 ? this.ofJob(queue, wallMs) : this.ofQueue(queue, wallMs);
  }

  query(): JobQuery {
    const { prng } = this;
    const queue = this.queue();
    const id = this.id();
    const wallMs = this.ms();
    const rank = (): number => prng.pick([0, 1, 3, -1, -3, 2 ** 52 - 1, -(2 ** 52)]);
    const ranks = { start: rank(), end: rank(), ascending: this.flag() };
    const of = prng.pick<ListSubject>([
      { type: "jobs", states: [prng.pick(JOB_STATES), "waiting"] },
      { type: "logs", id },
      { type: "children", id, kinds: CHILD_KINDS, after: this.ms() },
      { type: "schedulers" },
    ]);
    const place = () => this.maybe({ score: this.count(), sequence: rank() });
    const spans = [{ first: place(), last: place() }];
    const cursor = this.maybe({
      spans,
      list: this.count(),
      next: place(),
      arrival: this.count(),
      serial: this.count(),
    });
    return prng.pick<JobQuery>([
      { type: "list", queue, of, ...ranks, cursor },
      this.search(queue),
      { type: "job", queue, id },
      { type: "awaited", queue, ids: [id, this.id()], filter: this.search(queue).filter, arrival: this.count() },
      { type: "attempt", queue, id, token: "t" },
      { type: "upkeep", queue, client: id },
      { type: "export", queue, ids: [id, this.id()], scheduler: "s" },
      { type: "clientEntries", queue, id: this.maybe(id) },
      { type: "queues", startsWith: "", after: "", limit: prng.int(3), wallMs },
      { type: "failures", queue, limit: prng.int(3) },
      { type: "counts", queue, dueBeforeMs: this.maybe(wallMs), priorities: [0, 2 ** 31] },
      { type: "settings", queue, max: this.maybe(this.count()) },
      { type: "jobs", queue, ids: [id, this.id()] },
      { type: "state", queue, id },
      { type: "range", queue, state: prng.pick(JOB_STATES), ...ranks },
      { type: "logs", queue, id, ...ranks },
      { type: "children", queue, id, kind: prng.pick(CHILD_KINDS), ...ranks },
      { type: "deduplication", queue, id },
      { type: "schedulers", queue, id: this.maybe("s"), ...ranks },
      { type: "metrics", queue, state: "completed" },
      { type: "clients", queue },
      { type: "work", queue, wallMs, knownDueMs: this.ms() },
      { type: "backlog", queue, wallMs },
      { type: "events", queue, after: this.maybe(this.count()) },
      { type: "cancellations", queue, after: this.count() },
    ]);
  }

  private transferStep(queue: string): TransferStep {
    const { prng } = this;
    const id = this.idIn(queue, prng.pick(JOB_STATES));
    const original = this.jobs.job(id, queue);
    const { name, data, group, parent } = this.job();
    if (original !== undefined && this.flag()) {
      const state = prng.pick(JOB_STATES.filter((each) => each !== "active"));
      const counts = { attemptsStarted: this.ms(), attemptsMade: this.ms(), stalls: this.ms() };
      const job = { ...original, ...counts, id: this.id() || "copy", state, parent, finishedOn: this.maybe(HUGE) };
      return { type: "job", job, group, atMs: this.ms() };
    }
    const timing = { everyMs: this.maybe(this.ms() || 1), offsetMs: this.maybe(this.ms()), startMs: undefined };
    return prng.pick<TransferStep>([
      { type: "log", id, index: prng.int(2), row: data },
      { type: "child", id, child: { queue: this.queue(), id: this.id() }, kind: prng.pick(CHILD_KINDS), value: data },
      { type: "hold", id, ttlMs: this.ms(), successor: this.maybe(this.job()) },
      { type: "scheduler", id: "s", nextMs: this.ms(), iterations: this.ms(), name, data, details: data, ...timing },
      { type: "dropJob", id, timestamp: original?.timestamp ?? 0, maxPending: this.count() },
      { type: "dropScheduler", id: "s" },
    ]);
  }

  private ofFlow(queue: string, wallMs: number): JobCommand {
    const part = { queue, flow: this.prng.pick(["f", "f", "g"]), index: this.prng.pick([0, 0, 1, 1, 2]) };
    if (this.prng.chance(0.2)) return { type: "collect", ...part };
    return { type: "stage", ...part, isLast: this.flag(), wallMs, jobs: [this.job(), this.job()] };
  }

  private ofHolder(queue: string, wallMs: number): JobCommand {
    const lock = { id: this.idIn(queue, "active"), token: this.prng.pick(["t", "t", "t", "t0", "t1", "0", "other"]) };
    const failure = { failedReason: this.maybe(bytes("no")), stacktrace: this.maybe(bytes("[]")) };
    const next = this.maybe(this.claim());
    const finish: JobCommand = {
      type: "finish",
      queue,
      ...lock,
      wallMs,
      state: this.flag() ? "completed" : "failed",
      value: bytes("1"),
      stacktrace: failure.stacktrace,
      attempts: this.count(),
      keepCount: this.maybe(this.count()),
      keepMs: this.maybe(this.ms()),
      keepLimit: this.maybe(this.count()),
      metricsPoints: this.prng.int(3),
      next,
    };
    if (this.flag()) return finish;
    return this.prng.pick<JobCommand>([
      { type: "extend", queue, locks: [lock, lock], lockMs: this.ms() },
      { type: "postpone", queue, ...lock, ...failure, wallMs, delayMs: this.ms(), countsAttempt: this.flag(), next },
      { type: "requeue", queue, ...lock, ...failure, wallMs, lifo: this.flag() },
      { type: "giveBack", queue, ...lock },
      { type: "unclaim", queue, locks: [lock, lock] },
      { type: "awaitChildren", queue, ...lock, wallMs, child: this.maybe({ queue, id: this.id() }) },
      { type: "recoverStalled", queue, maxStalls: this.count(), intervalMs: this.prng.int(20) },
      { type: "cancel", queue, id: lock.id, reason: "" },
    ]);
  }

  private ofJob(queue: string, wallMs: number): JobCommand {
    const { prng } = this;
    const id = this.idIn(queue, prng.pick(JOB_STATES));
    const state = this.flag() ? "completed" : "failed";
    const lifo = this.flag();
    const resets = this.flag();
    return prng.pick<JobCommand>([
      { type: "setData", queue, id, data: bytes("[1]") },
      { type: "setProgress", queue, id, progress: bytes("50") },
      { type: "setDelay", queue, id, wallMs, delayMs: this.ms() },
      { type: "setPriority", queue, id, priority: prng.pick([0, 1, 2 ** 31]), lifo },
      { type: "promote", queue, id: this.idIn(queue, "delayed") },
      { type: "log", queue, id, row: bytes("row"), keep: this.maybe(this.count()) },
      { type: "retry", queue, id: this.idIn(queue, state), state, lifo, resetsMade: resets, resetsStarted: resets },
      { type: "remove", queue, id, what: "tree" },
      { type: "remove", queue, id, what: this.flag() ? "job" : "unprocessedChildren" },
      { type: "removeJob", queue, id, letsParentRun: this.flag() },
      { type: "expectVersion", queue, id, version: this.count() },
      { type: "detach", queue, id, parent: this.jobs.job(id, queue)?.parent ?? { queue, id } },
    ]);
  }

  private search(queue: string): QueryOf<"search"> {
    const { prng } = this;
    const content = {
      ...NO_CONDITIONS,
      text: this.maybe(prng.pick(["", "{", "\0"])),
      error: this.maybe(""),
      anywhere: this.maybe(this.id()),
    };
    const position = prng.pick<SearchPosition>([
      { type: "list", index: prng.int(8), next: this.maybe({ score: this.count(), sequence: -1 }) },
      { type: "page", after: this.count(), partial: this.count(), serial: this.count() },
      {
        type: "pageBack",
        newest: this.count(),
        current: this.count(),
        serial: this.maybe(this.count()),
        rest: this.count(),
        left: this.count(),
        hasLostPage: this.flag(),
      },
    ]);
    return {
      type: "search",
      queue,
      filter: { states: JOB_STATES, id: this.maybe(this.id()), name: undefined, content },
      wanted: prng.pick(["jobs", "places", "groups"] as const),
      isNewestFirst: this.flag(),
      limit: 1 + prng.int(5),
      cursor: this.maybe({ arrival: this.count(), position }),
    };
  }

  private ofQueue(queue: string, wallMs: number): JobCommand {
    const { prng } = this;
    const { options, priority, lifo, group, name, data } = this.job();
    const iteration = { queue, id: "s", wallMs, nextMs: this.ms(), options, priority, lifo, group };
    const timing = {
      everyMs: this.maybe(this.ms() || 1),
      offsetMs: this.maybe(this.ms()),
      startMs: this.maybe(this.ms()),
    };
    const [scheduler] = this.jobs.ask({
      type: "schedulers",
      queue,
      id: "s",
      start: 0,
      end: 0,
      ascending: true,
    }).schedulers;
    const field = prng.pick(["concurrency", "max", "duration", "opts.maxLenEvents"]);
    const sweep: JobCommand = {
      type: "sweep",
      queue,
      action: prng.pick(["clean", "drain", "retry"] as const),
      state: prng.pick(JOB_STATES),
      untilMs: this.maybe(wallMs),
      limit: this.maybe(this.count()),
      cursor: this.maybe({ key: this.count(), order: -(2 ** 52), lastOrder: HUGE, count: this.ms() }),
    };
    return prng.pick<JobCommand>([
      sweep,
      sweep,
      {
        type: "actOnMatches",
        queue,
        action: prng.pick(["retry", "retryAfresh", "remove"] as const),
        places: this.placesIn(queue),
      },
      { type: "removeMatches", queue, places: this.placesIn(queue), letsParentRun: this.flag() },
      { type: "obliterate", queue, force: this.flag() },
      { type: "pause", queue, paused: prng.chance(0.5) },
      {
        type: "setMeta",
        queue,
        fields: [{ name: field, value: this.maybe(prng.pick(["3", "2.5", "x", "1e99", "-0"])) }],
      },
      { type: "throttle", queue, forMs: this.ms() },
      { type: "forgetDeduplication", queue, id: "d", jobId: this.maybe(this.id()) },
      { type: "publishEvent", queue, fields: ["event"], keep: this.count() },
      { type: "beginMove", queue },
      { type: "trimEvents", queue, keep: this.count() },
      { type: "announce", queue, id: this.id(), name: "worker", forMs: this.ms() },
      { type: "setScheduler", ...iteration, ...timing, name, data, details: data },
      { type: "restartScheduler", ...iteration, lastMs: scheduler?.nextMs ?? 0 },
      { type: "advanceScheduler", ...iteration, producer: `repeat:s:${scheduler?.nextMs}` },
      { type: "removeScheduler", queue, id: "s" },
    ]);
  }

  private job(): NewJob {
    const { prng } = this;
    const queue = this.queue();
    const onFailure = prng.pick(["wait", "fail", "continue", "ignore", "remove"] as const);
    const rule = { extend: this.flag(), replace: this.flag(), reschedule: this.flag(), keepLastIfActive: this.flag() };
    return newJob(this.id(), {
      queue,
      timestamp: this.ms(),
      delayMs: prng.chance(0.2) ? this.ms() : 0,
      priority: prng.pick([0, 0, 1, 2 ** 31]),
      lifo: this.flag(),
      waitsForChildren: prng.chance(0.25),
      parent: this.maybe({ queue: this.queue(), id: this.idIn(queue, prng.pick(JOB_STATES)), onFailure }),
      group: this.maybe({
        id: prng.pick(prng.chance(0.05) ? ODD_TEXTS : ["g", "h"]),
        limits: this.maybe(this.groupLimits()),
      }),
      scheduler: this.maybe("s"),
      deduplication: this.maybe({ id: "d", ttlMs: this.ms(), ...rule }),
    });
  }

  private claim(): Claim {
    const { rate } = this.groupLimits();
    const lockMs = this.prng.pick([0, 100, 100, MAX_MS]);
    return {
      tokens: ["t", "t"],
      lockMs,
      worker: this.maybe("w"),
      limiter: rate,
      groups: this.maybe(this.groupLimits()),
    };
  }

  private groupLimits(): GroupLimits {
    const rate = { max: this.count() || 1, durationMs: this.prng.int(50) };
    return { concurrency: this.maybe(this.count() || 1), rate: this.maybe(rate) };
  }

  /** Some places come twice. */
  private placesIn(queue: string): JobPlace[] {
    const { queues, jobs } = this.jobs.table.tables;
    const rows = jobs.range(
      { scope: queues.get(0, `bull:${queue}`)?.head.serial ?? 0 },
      { limit: 8, reverse: this.flag() },
    );
    return [...rows, ...rows.slice(0, 2)].map(({ id, sequence }) => ({ id, sequence }));
  }

  private idIn(queue: string, state: JobState): string {
    const { ids } = this.jobs.ask({ type: "range", queue, state, start: 0, end: 1, ascending: this.flag() });
    return ids.length > 0 ? this.prng.pick(ids) : this.id();
  }

  private id(): string {
    if (this.prng.chance(0.05)) return this.prng.pick([...ODD_TEXTS, "x".repeat(limits.maxJobIdBytes)]);
    return this.prng.pick(["", "", "a", "b", "c", "d", "e:f", "7", `repeat:s:${MAX_MS}`]);
  }

  private queue(): string {
    if (this.prng.chance(0.01)) return this.prng.pick(ODD_TEXTS);
    return this.prng.chance(0.75) ? "q" : this.prng.pick(["r", "r", "s"]);
  }

  private ms(): number {
    return this.prng.chance(0.05) ? MAX_MS : this.prng.pick([0, 1, 20, 50, 120_000]);
  }

  private count(): number {
    return this.prng.pick([0, 1, 2, 5, HUGE]);
  }

  private flag(): boolean {
    return this.prng.chance(0.5);
  }

  private maybe<Value>(value: Value): Value | undefined {
    return this.prng.chance(0.4) ? value : undefined;
  }
}
