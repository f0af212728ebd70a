import { limits } from "../../../../core/kernel/limits.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import { deliverEffects, settleEffects } from "../../../../core/stores/commands.ts";
import { BUSY, effectBytes } from "../../../../core/stores/effects.ts";
import {
  allLanes,
  effectsAfter,
  type Lane,
  laneId,
  laneInSlot,
  type NumberedEffect,
} from "../../../../core/stores/outbox.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { DeliveryTurns, MAX_PAUSE_MS, type NextStep, paused } from "../../plumbing/shards/delivery-turns.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { submit } from "../../plumbing/shards/shard-client.ts";
import type { StoreShards } from "./store-shards.ts";

/** Delivered effects are removed this long after a delivery, so that one log entry records many deliveries. */
const SETTLE_MS = 50;
/** A refused effect still takes space in the target's log, so a large one is offered less often. */
const REFUSED_BYTES_PER_MS = 100;
const WARN_EVERY_MS = 60_000;
/** What a lane is blocked by while its deliveries fail. */
export const UNREACHABLE = "unreachable";

export interface ForwarderDependencies {
  readonly shards: StoreShards;
  readonly clock: NodeClock;
  readonly log: Logger;
  readonly termOf: (shard: HostedShard) => number;
  /** Whether the nodes have memory and disk space for further data. */
  readonly hasRoom: () => boolean;
  readonly settleMs?: number | undefined;
}

/** The leader's progress with one lane. It is not replicated, so a new leader starts at the lane's first effect. */
interface Progress {
  readonly source: Source;
  readonly lane: Lane;
  /** The target has the lane's effects up to this position. */
  sent: number;
  /** The most effects in the next delivery. It follows what a full target has taken. */
  batchLength: number;
  blockedBy: string | undefined;
  /** Whether a step is queued, running or backing off. */
  isBusy: boolean;
  pauseMs: number;
}

/** A shard whose effects this node forwards while it is the leader. */
interface Source {
  readonly shard: HostedShard;
  /** By slot. */
  readonly lanes: Map<number, Progress>;
  /** The slots with new effects. */
  readonly woken: Set<number>;
  /** The lanes whose progress the shard's log lacks. */
  readonly unsettled: Set<Progress>;
  isSettling: boolean;
  /** The Raft term in which this node last scanned all lanes. */
  scannedTerm: number;
}

/** Forwards the effects of transactions to their targets, for the shards that this node leads (rule S4). */
export class EffectForwarder {
  private readonly sources: ReadonlyMap<HostedShard, Source>;
  private readonly turns: DeliveryTurns<Progress>;
  private warnedAtMs = -Infinity;
  private isClosed = false;

  constructor(private readonly deps: ForwarderDependencies) {
    this.sources = new Map(
      deps.shards.all.map((shard) => [
        shard,
        { shard, lanes: new Map(), woken: new Set(), unsettled: new Set(), isSettling: false, scannedTerm: 0 },
      ]),
    );
    this.turns = new DeliveryTurns(deps.clock, (progress) =>
      this.step(progress).catch((error: unknown) => this.failed(progress, error)),
    );
  }

  /** Call this while the shard reports a log entry's changes. Forwarding starts after the current event loop turn. */
  wake(shard: HostedShard): void {
    const { filledSlots } = shard.machine.stores;
    if (filledSlots.size === 0 || !shard.leads()) return;
    const source = this.sources.get(shard) as Source;
    if (source.woken.size === 0) this.deps.clock.defer(() => this.startWoken(source));
    for (const slot of filledSlots) source.woken.add(slot);
  }

  /** Takes over the lanes of a shard that this node has begun to lead. */
  tick(): void {
    for (const source of this.sources.values()) {
      const { shard } = source;
      if (shard.machine.stores.tables.lanes.size === 0 || !shard.leads()) continue;
      const term = this.deps.termOf(shard);
      if (source.scannedTerm === term) continue;
      source.scannedTerm = term;
      for (const lane of allLanes(shard.machine.stores)) this.start(source, lane);
    }
  }

  close(): void {
    this.isClosed = true;
  }

  private startWoken(source: Source): void {
    for (const slot of source.woken) {
      const lane = laneInSlot(source.shard.machine.stores, slot);
      if (lane !== undefined) this.start(source, lane);
    }
    source.woken.clear();
  }

  private start(source: Source, lane: Lane): void {
    let progress = source.lanes.get(lane.slot);
    // A recovered shard can issue a serial again, for another target.
    if (progress?.lane.serial !== lane.serial || laneId(progress.lane) !== laneId(lane)) {
      const { blockedBy } = lane;
      progress = { source, lane, sent: 0, batchLength: limits.maxStoreStep, blockedBy, isBusy: false, pauseMs: 0 };
      source.lanes.set(lane.slot, progress);
    }
    if (progress.isBusy) return;
    progress.isBusy = true;
    this.turns.add(this.deps.shards.ofTarget(lane), progress);
  }

  /** It clears `isBusy` synchronously when it finds no work, so that no wake-up can be lost in between. */
  private async step(progress: Progress): Promise<NextStep> {
    const { source, lane, sent, batchLength } = progress;
    const { shard } = source;
    const isLeader = !this.isClosed && shard.leads();
    const effects = isLeader ? effectsAfter(shard.machine.stores, lane, sent, batchLength) : [];
    if (effects.length > 0) return this.deliver(progress, effects);
    progress.isBusy = false;
    this.settleSoon(progress);
    return "rest";
  }

  private async deliver(progress: Progress, effects: readonly NumberedEffect[]): Promise<NextStep> {
    const { shards, clock, hasRoom } = this.deps;
    const { source, lane } = progress;
    const delivery = {
      source: source.shard.group,
      slot: lane.slot,
      target: lane.target,
      wallMs: clock.wallMs(),
      effects,
    };
    const { mark, blockedBy } = await submit(shards.ofTarget(lane), deliverEffects, delivery);
    const entered = effects.filter(({ position }) => position <= mark);
    progress.sent = entered.at(-1)?.position ?? progress.sent;
    const fitting = blockedBy === undefined ? progress.batchLength : entered.length;
    progress.batchLength = Math.min(limits.maxStoreStep, Math.max(1, 2 * fitting));
    progress.blockedBy = blockedBy === BUSY ? undefined : blockedBy;
    this.settleSoon(progress);
    if (entered.length === 0) {
      paused(progress);
      const refusedBytes = effectBytes((effects[0] as NumberedEffect).effect);
      progress.pauseMs = Math.max(progress.pauseMs, Math.ceil(refusedBytes / REFUSED_BYTES_PER_MS));
      return "pause";
    }
    // While space is short, effects only trickle. They must not stop, because they may be what takes the space (rule D12).
    progress.pauseMs = hasRoom() ? 0 : MAX_PAUSE_MS;
    return progress.pauseMs === 0 ? "again" : "pause";
  }

  private failed(progress: Progress, error: unknown): "pause" {
    const { clock, log } = this.deps;
    // An election makes a step or two fail, so report only once the backoff has reached its maximum.
    if (progress.pauseMs < MAX_PAUSE_MS) return paused(progress);
    progress.blockedBy = UNREACHABLE;
    this.settleSoon(progress);
    if (clock.monotonicMs() >= this.warnedAtMs + WARN_EVERY_MS) {
      this.warnedAtMs = clock.monotonicMs();
      const { store, target } = progress.lane;
      log.warn({ store, target, error: messageOf(error) }, "effects cannot reach their target; the store keeps them");
    }
    return paused(progress);
  }

  private settleSoon(progress: Progress): void {
    progress.source.unsettled.add(progress);
    this.scheduleSettling(progress.source);
  }

  private scheduleSettling(source: Source): void {
    if (source.isSettling || source.unsettled.size === 0 || this.isClosed) return;
    source.isSettling = true;
    this.deps.clock.after(this.deps.settleMs ?? SETTLE_MS, () => void this.settle(source));
  }

  /** Records the lanes' progress in their shard's log. A lane stays unsettled until the shard's state shows its progress. */
  private async settle(source: Source): Promise<void> {
    const { shard, unsettled } = source;
    const isLeader = !this.isClosed && shard.leads();
    for (const progress of unsettled) if (!isLeader || isSettled(progress)) unsettled.delete(progress);
    const lanes = [...unsettled]
      .slice(0, limits.maxStoreStep)
      .map(({ lane: { slot, serial }, sent, blockedBy }) => ({ slot, serial, through: sent, blockedBy }));
    // A failure is ignored, because the next round submits the same lanes again.
    if (lanes.length > 0) await submit(shard, settleEffects, { lanes }).catch(() => {});
    source.isSettling = false;
    this.scheduleSettling(source);
  }
}

function isSettled({ source, lane, sent, blockedBy }: Progress): boolean {
  const { stores } = source.shard.machine;
  const current = laneInSlot(stores, lane.slot);
  if (current?.serial !== lane.serial) return true;
  const first = stores.tables.effects.firstScore({ scope: lane.serial }) ?? Infinity;
  return first > sent && current.blockedBy === blockedBy;
}
