import { setClock } from "../../../../core/shard/commands.ts";
import { submit } from "./shard-client.ts";
import type { HostedShard } from "./hosted-shard.ts";

/** How far a shard's wall time may drift before it is corrected. A dead letter's timestamp may be off by this much. */
const MAX_DRIFT_MS = 2_000;
/**
 * The minimum time between two corrections of a shard. Without it, publishes through a node with a wrong clock would
 * cause a correcting log entry in every tick.
 */
const PAUSE_MS = 5_000;

/** Corrects the wall time of the shards that this node leads: see `core/queue/wall-clock.ts`. */
export class ClockSetter {
  /** When each shard's clock was last corrected, in lease time. */
  private readonly lastSetMs = new Map<number, number>();

  constructor(private readonly shards: readonly HostedShard[]) {}

  tick(wallMs: number): void {
    for (const shard of this.shards) {
      if (!shard.leads()) continue;
      const nowMs = shard.leaseTimeMs();
      const driftMs = Math.abs(wallMs - (shard.machine.queues.wallTimeAt(nowMs) ?? wallMs));
      if (driftMs <= MAX_DRIFT_MS || nowMs < (this.lastSetMs.get(shard.group) ?? -Infinity) + PAUSE_MS) continue;
      this.lastSetMs.set(shard.group, nowMs);
      // Ignore a failure: the drift then remains, so a later tick tries again.
      submit(shard, setClock, { wallMs }).catch(() => {});
    }
  }
}
