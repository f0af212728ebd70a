import type { NodeClock } from "../../../io/clocks.ts";
import type { HostedShard } from "./hosted-shard.ts";

/**
 * The most concurrent deliveries to one shard. The limit is per shard, so that a shard that is down does not hold up
 * the others.
 */
const MAX_DELIVERIES = 8;
/** The minimum and maximum of the exponential backoff for a target that is full or unreachable. */
const MIN_PAUSE_MS = 20;
export const MAX_PAUSE_MS = 1_000;

/** What follows a step: another one, a pause of `pauseMs`, or nothing until the next call of `add`. */
export type NextStep = "again" | "pause" | "rest";

interface Sender {
  pauseMs: number;
}

/** Lets the senders whose targets are in one shard take turns to deliver. */
export class DeliveryTurns<Each extends Sender> {
  private readonly targets = new Map<HostedShard, { readonly waiting: Set<Each>; running: number }>();

  /** @param step must not reject */
  constructor(
    private readonly clock: NodeClock,
    private readonly step: (sender: Each) => Promise<NextStep>,
  ) {}

  /** Runs the sender's steps until one returns `rest`. Do not add it again before then. */
  add(target: HostedShard, sender: Each): void {
    const turns = this.targets.get(target) ?? { waiting: new Set<Each>(), running: 0 };
    this.targets.set(target, turns);
    turns.waiting.add(sender);
    if (turns.running < MAX_DELIVERIES) void this.serve(target, turns);
  }

  private async serve(target: HostedShard, turns: { readonly waiting: Set<Each>; running: number }): Promise<void> {
    turns.running++;
    // The loop also visits the senders that are added to the set while it runs.
    for (const sender of turns.waiting) {
      turns.waiting.delete(sender);
      const next = await this.step(sender);
      if (next === "again") turns.waiting.add(sender);
      if (next === "pause") this.clock.after(sender.pauseMs, () => this.add(target, sender));
    }
    turns.running--;
  }
}

/** Doubles the sender's pause. */
export function paused(sender: Sender): "pause" {
  sender.pauseMs = Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, 2 * sender.pauseMs));
  return "pause";
}
