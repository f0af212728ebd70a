import { setClock } from "../../../../../core/queue/wall-clock.ts";
import type { ReportedShard } from "../metrics/queue-sources.ts";
import { submit } from "./shard-client.ts";
import type { HostedShard } from "./shard-machines.ts";

/** The time of a dead letter may be wrong by this much. */
const MAX_DRIFT_MS = 2_000;
/** Publishes through a node with a wrong clock would otherwise cause an entry in every tick. */
const PAUSE_MS = 5_000;

/** Corrects the wall time of the shards that this node leads: see `core/queue/wall-clock.ts`. */
export class ClockSetter {
  /** By shard, in lease time. */
  private readonly lastSetMs = new Map<number, number>();

  constructor(private readonly shards: readonly (HostedShard & ReportedShard)[]) {}

  tick(wallMs: number): void {
    for (const shard of this.shards) {
      if (!shard.leads()) continue;
      const nowMs = shard.leaseTimeMs();
      const driftMs = Math.abs(wallMs - (shard.machine.wallTimeAt(nowMs) ?? wallMs));
      if (driftMs <= MAX_DRIFT_MS || nowMs < (this.lastSetMs.get(shard.group) ?? -Infinity) + PAUSE_MS) continue;
      this.lastSetMs.set(shard.group, nowMs);
      // A failure leaves the drift, so a later tick tries again.
      submit(shard, setClock, { wallMs }).catch(() => {});
    }
  }
}
