import { nodeLimits } from "../../../limits.ts";
import { type PushedShard, Pusher, type PusherDependencies } from "./pusher.ts";

const POLL_MS = 5;

/** Keeps a pusher for each queue that has messages to push or failures to count, in the shards that this node leads. */
export class Pushers {
  /** All pushers, including those of replaced targets until their requests have ended. */
  private readonly all = new Set<Pusher>();
  private readonly byQueue = new Map<string, Pusher>();

  constructor(
    private readonly shards: readonly PushedShard[],
    private readonly deps: PusherDependencies,
  ) {
    for (const shard of shards) shard.machine.onChanged("queues", (queue) => this.wake(shard, queue));
  }

  /** The time until the next pusher must be woken. */
  get dueInMs(): number {
    let atMs = Number.POSITIVE_INFINITY;
    for (const { wakeAtMs } of this.all) atMs = Math.min(atMs, wakeAtMs);
    return atMs - this.deps.clock.monotonicMs();
  }

  /** Whether a message of the queue is still waiting out a retry delay that the queue's pusher has set. */
  isDelaying(queue: string): boolean {
    return (this.byQueue.get(queue)?.delaysUntilMs ?? 0) > this.deps.clock.monotonicMs();
  }

  /**
   * Discards idle pushers, and finds work that no log entry announces: after a change of leader, or when other queues
   * have freed some of the node's request quota.
   */
  tick(): void {
    for (const pusher of this.all) {
      if (!pusher.isIdle) continue;
      pusher.close();
      this.all.delete(pusher);
      if (this.byQueue.get(pusher.queue) === pusher) this.byQueue.delete(pusher.queue);
    }
    for (const shard of this.shards) {
      if (shard.leads()) for (const queue of shard.machine.queues.readyPushes()) this.wakeIfStuck(shard, queue);
    }
  }

  /**
   * Stops taking messages, and briefly waits for the open requests. Messages whose requests do not end in time are
   * delivered again later.
   */
  async stop(): Promise<void> {
    const { clock } = this.deps;
    const untilMs = clock.monotonicMs() + nodeLimits.maxPushStopMs;
    this.deps.isStopping = true;
    while (clock.monotonicMs() < untilMs && [...this.all].some(({ isBusy }) => isBusy)) {
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
  }

  close(): void {
    this.deps.isStopping = true;
    for (const pusher of this.all) pusher.close();
    this.deps.endpoints.close();
  }

  /** Wakes the queue's pusher, unless it has a pending request, command or timer that will wake it anyway. */
  private wakeIfStuck(shard: PushedShard, queue: string): void {
    const known = this.byQueue.get(queue);
    if (known === undefined || !known.isInCharge || (!known.isBusy && known.wakeAtMs === Infinity))
      this.wake(shard, queue);
  }

  private wake(shard: PushedShard, queue: string): void {
    const view = this.deps.isStopping || !shard.leads() ? undefined : shard.machine.queues.pushView(queue);
    if (view === undefined || view.available <= 0) return;
    let pusher = this.byQueue.get(queue);
    if (pusher?.version !== view.version) {
      pusher = new Pusher(this.deps, shard, queue, view);
      this.byQueue.set(queue, pusher);
      this.all.add(pusher);
    }
    pusher.wake();
  }
}
