import type { Prng } from "../../core/kernel/prng.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { Administrator } from "../workloads/administrator.ts";
import { Duel } from "./duel.ts";
import { DISK_CORRUPTION, type FaultKind, faultKinds, membershipFaults } from "../profile.ts";
import type { CrashKind, SimNode } from "../nodes/sim-node.ts";
import type { World } from "../world.ts";
import { FaultSchedule } from "./fault-schedule.ts";

/** The probability of killing a new leader, in runs that include attacks on leaders (see `Duel`). */
const EARLY_FALLS = 0.2;
/** No joins are requested at this cluster size. */
const MAX_NODES = 7;

/**
 * Injects faults until `heal` is called. Each kind arrives as a Poisson process with the profile's mean interval, and
 * most end after a random time. Data loss is limited to what the protocols promise to survive.
 */
export class Nemesis {
  readonly counts: Record<FaultKind, number>;
  /** Successful leadership transfers. */
  handovers = 0;
  private readonly schedule: FaultSchedule;
  readonly duel: Duel;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly administrator: Administrator,
    private readonly random: Prng,
  ) {
    this.schedule = new FaultSchedule(world.scheduler, random);
    this.duel = new Duel(
      world,
      nodes,
      random,
      Number.isFinite(world.profile.everyMs.duel) ? EARLY_FALLS : 0,
      () => this.schedule.isStopped,
    );
    this.counts = Object.fromEntries(faultKinds.map((kind) => [kind, 0])) as Record<FaultKind, number>;
    for (const kind of faultKinds) {
      // Membership cannot change once every node has stopped at the poison entry.
      if (world.hooks.poisonIndex !== undefined && membershipFaults.includes(kind)) continue;
      this.schedule.every(world.profile.everyMs[kind], () => this.strike(kind));
    }
  }

  /** Stops injecting faults and ends the active ones. */
  heal(): void {
    this.schedule.stop();
    this.world.network.isBad = false;
    this.world.network.heal();
    for (const node of this.nodes) node.mend();
  }

  /** Restarts a crashed node after a random delay. */
  restartLater(node: SimNode): void {
    const delayMs = this.random.chance(0.2) ? 2000 * this.random.next() : 200 * this.random.next();
    this.world.scheduler.after(delayMs, 0, () => node.start());
  }

  private strike(kind: FaultKind): void {
    this.counts[kind]++;
    const leader = this.nodes.find(({ process }) => process?.host.raft.established === true);
    // Favour the leader, since most bugs need a leader change.
    const node = leader !== undefined && this.random.chance(0.4) ? leader : this.random.pick(this.nodes);
    const { network } = this.world;
    switch (kind) {
      case "crash":
        if (this.world.cacheBounds !== undefined && this.random.chance(0.3)) node.stop(500 * this.random.next());
        else this.crash(node);
        return;
      case "rackPower":
        this.world.trace.add(0, "power cut of the whole rack");
        for (const each of this.nodes) each.crash("power");
        return;
      case "pause":
        this.pause(node);
        return;
      case "partition":
        this.partition(node);
        return;
      case "disconnect":
        network.disconnect(node.id, this.random.pick(this.nodes).id);
        return;
      case "clog":
        this.schedule.after(
          1000 * this.random.next(),
          network.clog(node.id, this.random.pick(this.nodes).id, 400 * this.random.next()),
        );
        return;
      case "clockJump":
        this.world.trace.add(node.id, "clock jumps");
        node.clock.jump(5000 * this.random.next(), 100_000 * (this.random.next() - 0.5));
        return;
      case "diskStall":
        node.slowDisk(5 + 50 * this.random.next());
        // Most stalls are short. Some last long enough that the leader should hand over.
        this.schedule.after((this.random.chance(0.2) ? 8_000 : 500) * this.random.next(), () => node.slowDisk(1));
        return;
      case "diskError":
        node.failDisk();
        return;
      case "misread":
        node.misdirectRead();
        return;
      case "diskFull":
        this.fillDisks(node);
        return;
      case "transfer":
        this.transfer();
        return;
      case DISK_CORRUPTION:
        this.corrupt(node);
        return;
      case "duel":
        this.duel.begin();
        return;
      case "join":
        if (this.nodes.length < MAX_NODES) this.administrator.join();
        return;
      case "leave":
        if (this.nodes.length > 1) this.administrator.leave(node);
        return;
      case "replace":
        this.replace(node);
        return;
    }
  }

  private crash(node: SimNode): void {
    const kind: CrashKind = this.random.chance(this.world.profile.powerLossFraction) ? "power" : "process";
    if (this.random.chance(0.5)) node.crashSoon(kind);
    else node.crash(kind);
  }

  /** Asks a node, usually a leader, to transfer leadership. The target may be down, partitioned or lagging. */
  private transfer(): void {
    const leading = this.nodes.filter(({ process }) => process?.host.raft.role === "leader");
    const asked =
      leading.length > 0 && this.random.chance(0.8) ? this.random.pick(leading) : this.random.pick(this.nodes);
    const to = this.random.chance(0.3) ? 0 : this.random.pick(this.nodes).id;
    if (asked.process === undefined || asked.paused) return;
    const { host, engine } = asked.process;
    this.world.trace.add(asked.id, "receives a transfer request", { to });
    host.transferLeadership(to, engine.nowMs(), (end) => {
      if (end === "transferred") this.handovers++;
      this.world.trace.add(asked.id, `transfer: ${end}`);
    });
    engine.wake();
  }

  /** Fills one disk, or all of them, as when nodes share a volume or have equally sized disks. */
  private fillDisks(node: SimNode): void {
    const full = this.random.chance(0.5) ? this.nodes : [node];
    this.world.trace.add(0, "disk fills up", { nodes: full.map(({ id }) => id) });
    const { segmentBytes } = this.world.profile;
    for (const each of full) each.setRoom(this.random.pick([0, segmentBytes]));
    const longMs = this.random.chance(0.5) ? 4000 : 1000;
    this.schedule.after(longMs * this.random.next(), () => {
      this.world.trace.add(0, "disk has space again", { nodes: full.map(({ id }) => id) });
      for (const each of full) each.setRoom(Number.POSITIVE_INFINITY);
    });
  }

  /** Crashes the node and corrupts its disk. Only a minority is damaged at a time, or data would be lost. */
  private corrupt(node: SimNode): void {
    const voters = this.fewestVoters(node);
    const damaged = this.nodes.filter((each) => each !== node && !each.isSound).length;
    // A membership change may shrink the quorum, and a paused leader may not have heard of the damage.
    if (!node.isSound || damaged >= Math.floor((voters.length - 1) / 2) || this.administrator.pending > 0) return;
    this.crash(node);
    node.crash("process");
    node.corrupt(this.random);
  }

  /** Loses a whole disk, or its log and votes. One node at a time, and only if the other voters form a majority. */
  private replace(node: SimNode): void {
    const voters = this.fewestVoters(node);
    const isCalm = this.administrator.pending === 0 && this.nodes.every(({ isSound }) => isSound);
    if (!isCalm || voters.length <= 2 || !voters.includes(node.id)) return;
    // A node that has lost its votes must be replaced too. It detects the loss at its next start.
    if (node.hasMet && this.random.chance(0.5)) {
      node.crash("power");
      node.forget(this.random);
    } else this.administrator.replace(node);
  }

  /** The voters of the node's smallest group, where its loss matters most. */
  private fewestVoters({ id }: SimNode): readonly ReplicaId[] {
    const { checks, shardChecks } = this.world;
    const { voters } = checks.raft.members.committed;
    const ofShard = shardChecks?.raft.members.committed.voters ?? voters;
    return ofShard.length < voters.length && ofShard.includes(id) ? ofShard : voters;
  }

  private pause(node: SimNode): void {
    if (node.paused || !node.running) return;
    this.world.trace.add(node.id, "is paused");
    const { cacheBounds } = this.world;
    node.pause(cacheBounds !== undefined && this.random.chance(0.5));
    const longMs = this.random.chance(0.3) ? 2000 : 300;
    this.schedule.after(longMs * this.random.next(), () => {
      if (!node.paused) return;
      this.world.trace.add(node.id, "resumes");
      node.resume();
    });
  }

  /** Cuts off one node or a random half, in one or both directions, or blocks a single link. */
  private partition(node: SimNode): void {
    const { network } = this.world;
    const shape = this.random.pick(["isolate", "halves", "link"]);
    const oneWay = this.random.chance(0.4);
    const cut = new Set<number>();
    if (shape === "halves") for (const { id } of this.nodes) if (this.random.chance(0.5)) cut.add(id);
    if (shape === "isolate") cut.add(node.id);
    const from = this.random.chance(0.5) ? node.id : this.random.pick(this.nodes).id;
    const to = this.random.pick(this.nodes).id;
    this.world.trace.add(0, "partition", { shape, oneWay, cut: [...cut], from, to });
    const blocks: (() => void)[] = [];
    for (const a of this.nodes) {
      for (const b of this.nodes) {
        if (a === b) continue;
        const crosses = shape === "link" ? a.id === from && b.id === to : cut.has(a.id) && !cut.has(b.id);
        const back = shape !== "link" && !oneWay && !cut.has(a.id) && cut.has(b.id);
        if (crosses || back) blocks.push(network.block(a.id, b.id));
      }
    }
    this.schedule.after(this.world.profile.partitionMs * this.random.next(), () => {
      this.world.trace.add(0, "partition heals");
      for (const unblock of blocks) unblock();
    });
  }
}
