/** A node's pushers and a shard's state machine in virtual time, with an endpoint that a test scripts. */
import { Heap } from "../../../../../src/core/kernel/heap.ts";
import { FEATURE_LEVEL } from "../../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../../src/core/kernel/prng.ts";
import type { ShardCommand } from "../../../../../src/core/shard/commands.ts";
import type { PushHealth } from "../../../../../src/core/queue/push-fields.ts";
import type { ShardResult } from "../../../../../src/core/shard/results.ts";
import type { QueueView } from "../../../../../src/core/queue/views.ts";
import type { PushReply, PushRequest } from "../../../../../src/node/server/features/push/endpoints.ts";
import type { PushedShard, PusherDependencies } from "../../../../../src/node/server/features/push/pusher.ts";
import { Pushers } from "../../../../../src/node/server/features/push/pushers.ts";
import { bodyOf, Harness, message } from "../../../core/queue/harness.ts";

/** A status, a status with the seconds of `Retry-After`, a refused connection, a broken one, or no answer at all. */
export type Ending = number | readonly [status: number, retryAfter: number] | "unsent" | "cut" | "late";
export type Script = (data: string, world: World) => { readonly ending: Ending; readonly afterMs?: number };

export interface Seen {
  readonly data: string;
  readonly fromMs: number;
  toMs: number;
  ending: Ending | undefined;
}

export interface Settings {
  readonly concurrency?: number;
  readonly timeoutMs?: number;
  readonly maxDeliveries?: number;
  readonly freeMisses?: number;
  readonly maxInFlight?: number;
  /** The queue's deliveries per second; 0 is no limit. */
  readonly rateLimit?: number;
  readonly seed?: number;
}

const COMMIT_MS = 1;
const TICK_MS = 1_000;

export class World {
  nowMs = 0;
  readonly seen: Seen[] = [];
  readonly open = new Map<Seen, (ending: Ending) => void>();
  readonly shard: Harness;
  pushers: Pushers;
  private readonly newPushers: () => Pushers;
  private serial = 0;
  private readonly timers = new Heap<{ atMs: number; serial: number; run(): void; heapIndex: number }>(
    (a, b) => (a.atMs - b.atMs || a.serial - b.serial) < 0,
  );

  constructor(
    private readonly script: Script,
    {
      concurrency = 10,
      timeoutMs = 30_000,
      maxDeliveries = 2,
      freeMisses,
      maxInFlight = 0,
      rateLimit = 0,
      seed = 1,
    }: Settings = {},
  ) {
    const prng = new Prng(seed);
    const harness = (this.shard = new Harness(limits, 1, FEATURE_LEVEL));
    harness.nowMs = 0;
    const secret = `whsec_${btoa("the only secret of this world")}`;
    const target = {
      url: "https://shop.example/",
      secret,
      previousSecret: undefined,
      headers: [],
      concurrency,
      timeoutMs,
    };
    const changes = { maxDeliveries, maxInFlight, backoffMs: 1_000, rateLimit, rateIntervalMs: 1_000 };
    this.apply({ type: "configure", queue: "q", changes });
    this.apply({ type: "setPush", queue: "q", wallMs: 0, target, freeMisses });
    const submit = (command: ShardCommand) =>
      new Promise<ShardResult>((resolve) => this.after(COMMIT_MS, () => resolve(this.apply(command))));
    const shard: PushedShard = {
      group: 1,
      machine: harness.machine,
      client: { submit, close() {} },
      read: () => Promise.reject(new Error("a pusher reads only its replica")),
      hasLevel: async (wanted) => wanted <= harness.machine.featureLevel,
      isOutside: () => false,
      isElsewhere: () => false,
      leads: () => true,
      leaseTimeMs: () => this.nowMs,
    };
    const host: PusherDependencies = {
      clock: {
        monotonicMs: () => this.nowMs,
        wallMs: () => this.nowMs,
        after: (delayMs, run) => this.after(delayMs, run),
        defer: (run) => void this.after(0, run),
        random: () => prng.next(),
      },
      endpoints: { refusalOf: async () => undefined, post: (request) => this.post(request), close() {} },
      tracer: undefined,
      log: { info() {}, warn() {} },
      use: { requests: 0, bytes: 0 },
      results: { acked: 0, failed: 0, throttled: 0, unanswered: 0, unsent: 0 },
      realTimeMs: Date.now,
      isStopping: false,
    };
    this.newPushers = () => new Pushers([{ ...shard, machine: harness.machine }], { ...host });
    this.pushers = this.newPushers();
    this.every(TICK_MS, () => this.pushers.tick());
  }

  get stats(): QueueView {
    return this.shard.machine.queues.view("q");
  }

  get health(): PushHealth {
    return this.shard.machine.queues.describePush("q")!.health;
  }

  get dead(): string[] {
    return this.shard.bodies("q", "dead");
  }

  runsOf(data: string): Seen[] {
    return this.seen.filter((each) => each.data === data);
  }

  publish(...all: string[]): void {
    this.publishWith({}, ...all);
  }

  publishWith(options: Parameters<typeof message>[1], ...all: string[]): void {
    this.apply({
      type: "publish",
      queue: "q",
      wallMs: Math.floor(this.nowMs),
      messages: all.map((data) => message(data, options)),
    });
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + Math.max(0, Math.ceil(delayMs)), serial: this.serial++, run, heapIndex: -1 };
    this.timers.push(timer);
    return () => void (timer.heapIndex !== -1 && this.timers.remove(timer));
  }

  /** @returns the function that ends the repetition */
  every(periodMs: number, run: () => void): () => void {
    const again = (): void => {
      stop = this.after(periodMs, again);
      run();
    };
    let stop = this.after(periodMs, again);
    return () => stop();
  }

  /** Hands the shard to a leader that has only its snapshot. */
  failOver(): void {
    this.pushers.close();
    this.shard.machine = this.shard.restored();
    this.pushers = this.newPushers();
  }

  /** Ends all open requests, as a crash does. */
  crash(ending: Ending): void {
    for (const end of this.open.values()) end(ending);
  }

  /** Runs for this long, or until the condition holds. */
  async run(ms: number, isDone: () => boolean = () => false): Promise<void> {
    const untilMs = this.nowMs + ms;
    while (!isDone()) {
      const deadlineMs = this.shard.machine.nextDeadlineMs() ?? Infinity;
      const timerMs = this.timers.peek()!.atMs;
      this.nowMs = this.shard.nowMs = Math.max(this.nowMs, Math.min(deadlineMs, timerMs, untilMs));
      if (deadlineMs <= this.nowMs) this.shard.pass(0);
      else if (timerMs <= this.nowMs) this.timers.pop()!.run();
      else return;
      // The promises that the event has resolved run before the next event.
      await new Promise((resolve) => process.nextTick(resolve));
    }
  }

  private apply(command: ShardCommand): ShardResult {
    const { shard } = this;
    const sequence = ++shard.sequence;
    const outcomes = shard.entry({
      ingress: shard.ingress,
      sequence,
      floor: sequence,
      idempotencyKey: undefined,
      command,
    });
    return outcomes.findLast((outcome) => outcome.sequence === sequence)!.result!;
  }

  private post(request: PushRequest): Promise<PushReply> {
    const { promise, resolve } = Promise.withResolvers<PushReply>();
    const seen: Seen = { data: bodyOf(request), fromMs: this.nowMs, toMs: Infinity, ending: undefined };
    const { ending, afterMs = 1 } = this.script(seen.data, this);
    const end = (actual: Ending): void => {
      stop();
      this.open.delete(seen);
      Object.assign(seen, { toMs: this.nowMs, ending: actual });
      if (typeof actual === "string") return resolve({ status: actual, why: actual });
      const [status, retryAfter] = typeof actual === "number" ? [actual] : actual;
      resolve({ status, header: (name) => (name === "retry-after" ? retryAfter?.toString() : undefined), body: "" });
    };
    const isLate = ending === "late" || afterMs > request.timeoutMs;
    const stop = this.after(isLate ? request.timeoutMs : afterMs, () => end(isLate ? "late" : ending));
    this.seen.push(seen);
    this.open.set(seen, end);
    return promise;
  }
}

export function named(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix} ${at}`);
}
