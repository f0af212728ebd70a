import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { DueMove } from "../../../../../core/queue/reader.ts";
import { type MovedShard, type MoveDependencies, MoveSteps } from "./move-steps.ts";

/** How many queues may move messages at the same time. Each holds a few MiB of messages at most. */
const MAX_MOVES = 16;
/** After a failed move, a queue waits this many ticks before its next attempt. */
const PAUSE_TICKS = 20;

/**
 * Moves messages into dead-letter queues and out of them, for the shards that this node leads. The queues take turns.
 */
export class DeadLetterMover {
  private readonly steps: MoveSteps;
  /** The queues whose move step is running, each with the tick in which the step began. */
  private readonly moving = new Map<string, number>();
  /** The queues that have already had their turn to move messages in this round. */
  private readonly served = new Set<string>();
  /** The tick at which each paused queue is tried again. */
  private readonly paused = new Map<string, number>();
  private ticks = 0;

  constructor(
    private readonly shards: readonly MovedShard[],
    private readonly deps: MoveDependencies,
    private readonly log: Pick<Logger, "warn">,
  ) {
    this.steps = new MoveSteps(deps);
  }

  tick(): void {
    this.ticks += 1;
    for (const [queue, until] of this.paused) if (until <= this.ticks) this.paused.delete(queue);
    this.steps.keepOnly(new Set(Array.from(this.dueMoves(), ({ due }) => due.queue)));
    this.startSteps();
  }

  /**
   * Whether no further step may start. When memory or disk is short, steps run one at a time (rule D12). Only a step
   * that began in this tick counts towards that limit of one, so a step that is stuck on a shard does not block the
   * other queues.
   */
  private get isBusy(): boolean {
    if (this.moving.size >= MAX_MOVES) return true;
    return [...this.moving.values()].includes(this.ticks) && !this.deps.hasRoom();
  }

  private *dueMoves(): Generator<{ shard: MovedShard; due: DueMove }> {
    for (const shard of this.shards)
      if (shard.leads()) for (const due of shard.machine.queues.dueMoves()) yield { shard, due };
  }

  private startSteps(): void {
    this.continueRound();
    if (this.isBusy || this.steps.isTickUsed || this.served.size === 0) return;
    this.served.clear();
    this.continueRound();
  }

  private continueRound(): void {
    for (const { shard, due } of this.dueMoves()) {
      if (this.isBusy) return;
      if (this.moving.has(due.queue) || this.paused.has(due.queue)) continue;
      // A move that has already begun does not wait for its turn, because its messages are hidden from receivers until
      // it finishes, and it occupies a slot meanwhile.
      if ("move" in due || (!this.served.has(due.queue) && !this.steps.isTickUsed)) void this.step(shard, due);
    }
  }

  private async step(shard: MovedShard, due: DueMove): Promise<void> {
    const { queue } = due;
    this.moving.set(queue, this.ticks);
    this.served.add(queue);
    try {
      if (!(await this.steps.take(shard, due))) this.paused.set(queue, this.ticks + 1);
    } catch (error) {
      const target = "move" in due ? due.move.target : "task" in due ? due.task.destination : due.target;
      this.log.warn({ queue, target, error: String(error) }, "dead letters could not be moved; retrying");
      this.paused.set(queue, this.ticks + PAUSE_TICKS);
    }
    this.moving.delete(queue);
    this.startSteps();
  }
}
