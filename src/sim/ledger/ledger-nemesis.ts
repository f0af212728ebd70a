import type { Prng } from "../../core/kernel/prng.ts";
import type { FaultKind } from "../profile.ts";
import type { LedgerNode } from "./ledger-node.ts";
import type { LedgerWorld } from "./ledger-world.ts";
import { FaultSchedule } from "../faults/fault-schedule.ts";

/** The fault kinds that ledger runs use. */
export const ledgerFaults = ["crash", "rackPower", "pause", "partition", "disconnect", "clog", "clockJump"] as const;
export type LedgerFault = Extract<FaultKind, (typeof ledgerFaults)[number]>;

/** Injects random machine and network faults, and heals each after a while. */
export class LedgerNemesis {
  readonly counts = Object.fromEntries(ledgerFaults.map((kind) => [kind, 0])) as Record<LedgerFault, number>;
  private readonly schedule: FaultSchedule;

  constructor(
    private readonly world: LedgerWorld,
    private readonly nodes: readonly LedgerNode[],
    private readonly random: Prng,
  ) {
    this.schedule = new FaultSchedule(world.scheduler, random);
    if (world.profile.isCalm) return;
    for (const kind of ledgerFaults) this.schedule.every(world.profile.base.everyMs[kind], () => this.strike(kind));
  }

  heal(): void {
    this.schedule.stop();
    this.world.network.isBad = false;
    this.world.network.heal();
    for (const node of this.nodes) {
      if (node.paused) node.resume();
      node.start();
    }
  }

  private strike(kind: LedgerFault): void {
    this.counts[kind]++;
    const node = this.random.pick(this.nodes);
    const other = this.random.pick(this.nodes);
    const { network } = this.world;
    switch (kind) {
      case "crash":
        this.crash(node);
        return;
      case "rackPower":
        for (const each of this.nodes) this.crash(each, "power");
        return;
      case "pause":
        if (node.paused || node.process === undefined) return;
        this.world.trace.add(node.id, "is paused");
        node.pause();
        this.schedule.after(1_000 * this.random.next(), () => node.paused && node.resume());
        return;
      case "partition":
        this.partition();
        return;
      case "disconnect":
        network.disconnect(node.id, other.id);
        return;
      case "clog":
        this.schedule.after(1_000 * this.random.next(), network.clog(node.id, other.id, 400 * this.random.next()));
        return;
      case "clockJump":
        node.clock.jump(1_000 * this.random.next(), 4_000 * (this.random.next() - 0.5));
        return;
    }
  }

  private crash(node: LedgerNode, kind?: "power"): void {
    node.crash(kind ?? (this.random.chance(this.world.profile.base.powerLossFraction) ? "power" : "process"));
    this.schedule.after(this.random.chance(0.2) ? 2_000 * this.random.next() : 200 * this.random.next(), () =>
      node.start(),
    );
  }

  private partition(): void {
    const { network, profile } = this.world;
    const cut = new Set(this.nodes.filter(() => this.random.chance(0.4)).map(({ id }) => id));
    const oneWay = this.random.chance(0.4);
    this.world.trace.add(0, "partition", { cut: [...cut], oneWay });
    const blocks: (() => void)[] = [];
    for (const { id: a } of this.nodes) {
      for (const { id: b } of this.nodes) {
        const crosses = (cut.has(a) && !cut.has(b)) || (!oneWay && !cut.has(a) && cut.has(b));
        if (crosses) blocks.push(network.block(a, b));
      }
    }
    this.schedule.after(profile.base.partitionMs * this.random.next(), () => {
      this.world.trace.add(0, "partition heals");
      for (const unblock of blocks) unblock();
    });
  }
}
