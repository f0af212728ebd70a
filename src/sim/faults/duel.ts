import type { Prng } from "../../core/kernel/prng.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { World } from "../world.ts";

/** Maximum length of a duel: a period of repeated attacks on whichever node leads. */
const DUEL_MS = 3_000;
/** Maximum interval between two attempts to attack the leader. */
const LOOK_MS = 8;

/**
 * Forces rapid leader changes by partitioning or killing leaders, especially new ones. Their entries then reach few
 * disks, and the next leader overwrites them, commits them or fails too (Raft §5.4.2, figure 8).
 */
export class Duel {
  private untilMs = 0;
  /** The highest term in which a leader has committed. */
  private lastTerm = 0;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
    /** The probability of killing a new leader between the periods of repeated attacks. */
    private readonly earlyFalls: number,
    private readonly isOver: () => boolean,
  ) {}

  begin(): void {
    this.untilMs = this.world.scheduler.nowMs + DUEL_MS * this.random.next();
    this.lookLater();
  }

  /** May kill the leader while only its own disk has the term's no-op. */
  elected(leader: SimNode): void {
    this.fall(leader, this.isLasting ? 0.4 : this.earlyFalls);
  }

  /** May kill the leader right after a commit, especially its first, before any follower learns of it. */
  committed(leader: SimNode): void {
    const term = leader.process?.host.raft.term ?? 0;
    const isFirst = term > this.lastTerm;
    this.lastTerm = Math.max(this.lastTerm, term);
    this.fall(leader, this.isLasting ? 0.5 : isFirst ? this.earlyFalls : 0);
  }

  private fall(leader: SimNode, chance: number): void {
    if (!this.isOver() && this.random.chance(chance)) leader.later(0, () => leader.crash("process"));
  }

  private get isLasting(): boolean {
    return this.world.scheduler.nowMs < this.untilMs && !this.isOver();
  }

  private lookLater(): void {
    this.world.scheduler.after(LOOK_MS * this.random.next(), 0, () => {
      if (!this.isLasting) return;
      const leaders = this.nodes.filter(({ process }) => process?.host.raft.role === "leader");
      if (leaders.length > 0) this.strike(this.random.pick(leaders));
      this.lookLater();
    });
  }

  private strike(leader: SimNode): void {
    const { random } = this;
    // Make one follower lag; it may become the next leader.
    if (random.chance(0.05)) this.cut(leader, [random.pick(this.nodes)], [], 300 * random.next());
    const log = leader.process?.host.raft.log;
    if (log === undefined || log.commitIndex === log.lastIndex || random.chance(0.85)) return;
    if (random.chance(0.6)) leader.crash("process");
    else this.cut(leader, this.nodes, this.nodes, 500 * random.next());
  }

  /**
   * @param deaf nodes that receive nothing from the leader
   * @param mute nodes from which the leader receives nothing
   */
  private cut(leader: SimNode, deaf: readonly SimNode[], mute: readonly SimNode[], forMs: number): void {
    const { network, scheduler, trace } = this.world;
    trace.add(leader.id, "is cut off", { from: deaf.map(({ id }) => id), bothWays: mute.length > 0 });
    const blocks = deaf.map(({ id }) => network.block(leader.id, id));
    for (const { id } of mute) blocks.push(network.block(id, leader.id));
    scheduler.after(forMs, 0, () => {
      for (const unblock of blocks) unblock();
    });
  }
}
