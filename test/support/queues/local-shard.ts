import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { encodeCommand, type ShardCommand } from "../../../src/core/shard/commands.ts";
import type { ShardResult } from "../../../src/core/shard/results.ts";
import { type ShardAnswer, type ShardQuery } from "../../../src/core/shard/queries.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { GroupError, type SubmitOptions } from "../../../src/node/server/plumbing/groups/control-group.ts";
import type { QueueShard } from "../../../src/node/server/plumbing/shards/shard-client.ts";

const INGRESS = 1;

/** The lease time of an unreplicated shard. */
export interface LeaseClock {
  nowMs(): number;
  /** Calls `ring` at `atMs`. Replaces any earlier alarm. */
  ringAt(atMs: number, ring: () => void): void;
  stop(): void;
}

/** Follows real time. */
export class RunningClock implements LeaseClock {
  private readonly startMs = performance.now();
  private timer: ReturnType<typeof setTimeout> | undefined;

  nowMs(): number {
    return Math.floor(performance.now() - this.startMs) + 1_000;
  }

  ringAt(atMs: number, ring: () => void): void {
    this.stop();
    this.timer = setTimeout(ring, Math.max(1, atMs - this.nowMs()));
    this.timer.unref();
  }

  stop(): void {
    clearTimeout(this.timer);
  }
}

/** A single-replica shard without log or disk. It applies every command to the real state machine at once. */
export class LocalShard implements QueueShard {
  readonly machine = new ShardMachine();
  readonly client: QueueShard["client"] = {
    submit: (command, options) => this.submit(command, options),
    close: () => this.clock.stop(),
  };
  private readonly waiting = new Map<number, (result: ShardResult) => void>();
  private index = 0;
  private sequence = 0;

  constructor(
    readonly group: number,
    private readonly clock: LeaseClock = new RunningClock(),
    level = FEATURE_LEVEL,
  ) {
    this.apply("feature", encodeFeatureLevel(level));
    void this.submit({ type: "registerIngress", node: "node1" });
  }

  async read(query: ShardQuery): Promise<ShardAnswer> {
    return this.machine.query(query, this.leaseTimeMs());
  }

  async hasLevel(level: number): Promise<boolean> {
    return this.machine.featureLevel >= level;
  }

  isOutside(): boolean {
    return false;
  }

  isElsewhere(): boolean {
    return false;
  }

  leads(): boolean {
    return true;
  }

  leaseTimeMs(): number {
    return this.clock.nowMs();
  }

  private submit(command: ShardCommand, options: SubmitOptions = {}): Promise<ShardResult> {
    const { idempotencyKey, signal } = options;
    if (signal?.aborted === true) return Promise.reject(new GroupError("aborted"));
    const sequence = ++this.sequence;
    const { promise, resolve, reject } = Promise.withResolvers<ShardResult>();
    this.waiting.set(sequence, resolve);
    signal?.addEventListener("abort", () => {
      if (!this.waiting.delete(sequence)) return;
      void this.submit({ type: "cancel", ingress: INGRESS, sequence });
      reject(new GroupError("aborted"));
    });
    const floor = Math.min(...this.waiting.keys());
    this.apply("command", encodeCommand({ ingress: INGRESS, sequence, floor, idempotencyKey, command }));
    if (this.waiting.has(sequence)) options.onWaiting?.();
    return promise;
  }

  private apply(kind: "command" | "time" | "feature", payload: Uint8Array): void {
    const entry = { index: ++this.index, kind, leaseTimeMs: this.leaseTimeMs(), payload };
    this.machine.apply(entry, ({ sequence, result }) => {
      if (result === undefined) return;
      this.waiting.get(sequence)?.(result);
      this.waiting.delete(sequence);
    });
    const deadlineMs = this.machine.nextDeadlineMs();
    if (deadlineMs === undefined) this.clock.stop();
    else this.clock.ringAt(deadlineMs, () => this.apply("time", new Uint8Array(0)));
  }
}
