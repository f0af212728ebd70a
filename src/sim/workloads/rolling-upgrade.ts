import { BASE_LEVEL } from "../../core/kernel/feature-level.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { Upgrade, World } from "../world.ts";

/** The longest pause between two restarts. It gives upgraded nodes time to lead nodes of the old release. */
const PAUSE_MS = 1_500;
/** A run with queues is shorter. It pauses less, so that its shard's feature level rises while faults still occur. */
const PAUSE_WITH_QUEUES_MS = 200;

/**
 * The operator who takes a cluster from the last release to this version (rule R7). A node of the last release is the
 * current code, limited to the base level.
 */
export class RollingUpgrade implements Upgrade {
  stage: Upgrade["stage"] = "planned";

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
  ) {}

  /** Restarts the present nodes one after another, regardless of other faults. */
  begin(): void {
    this.stage = "rolling";
    const leaders = this.nodes.filter(({ process }) => process?.host.raft.role === "leader");
    const others = this.nodes.filter((node) => !leaders.includes(node));
    const pauseMs = this.world.shardChecks === undefined ? PAUSE_MS : PAUSE_WITH_QUEUES_MS;
    let delayMs = 0;
    for (const node of this.world.profile.upgradesLeaderFirst ? [...leaders, ...others] : [...others, ...leaders]) {
      this.world.scheduler.after(delayMs, 0, () => this.restart(node));
      delayMs += pauseMs * this.random.next();
    }
  }

  /** Restarts all nodes that still run the old release. */
  finish(): void {
    this.stage = "finished";
    for (const node of this.nodes) this.restart(node);
  }

  private restart(node: SimNode): void {
    if (node.knownLevel !== BASE_LEVEL) return;
    node.crash("process");
    node.start();
  }
}
