import type { ChooseHome } from "../../../core/cache/homes.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

/**
 * The most sets of homes that are remembered. Restarts only repeat the same few sets, so it takes many changes of the
 * cluster's membership to reach this bound.
 */
const MAX_SETS = 64;

/**
 * Tells whether this node has been a key's home continuously since some epoch, which decides whether its rate-limit
 * count for the key is still valid (rule C9). It stores each distinct set of home nodes once, so an epoch change costs
 * no work per key.
 */
export class PastHomes {
  /** Each set of home nodes, with the last epoch in which it was in force, oldest first. */
  private readonly sets = new Map<string, { readonly nodes: readonly ReplicaId[]; readonly lastEpoch: number }>();
  /** Nothing is known about the epochs before this one. */
  private firstEpoch = Number.POSITIVE_INFINITY;

  constructor(
    private readonly self: ReplicaId,
    private readonly place: ChooseHome,
  ) {}

  /** Call for each epoch in which this node is a member. */
  enter(epoch: number, homes: readonly ReplicaId[]): void {
    const { sets } = this;
    const name = homes.toSorted((a, b) => a - b).join();
    // `place` keeps a ring for each array, so reusing the array saves building it again.
    const nodes = sets.get(name)?.nodes ?? homes;
    sets.delete(name);
    sets.set(name, { nodes, lastEpoch: epoch });
    this.firstEpoch = Math.min(this.firstEpoch, epoch);
    for (const [oldest, { lastEpoch }] of sets) {
      if (sets.size <= MAX_SETS) break;
      sets.delete(oldest);
      this.firstEpoch = lastEpoch + 1;
    }
  }

  /** Call when this node's membership ends. */
  leave(): void {
    this.sets.clear();
    this.firstEpoch = Number.POSITIVE_INFINITY;
  }

  /** Whether this node was the key's home in `epoch` and in every later one. */
  isHomeSince(key: string, epoch: number): boolean {
    if (epoch < this.firstEpoch) return false;
    for (const { nodes, lastEpoch } of this.sets.values()) {
      if (lastEpoch >= epoch && this.place(key, nodes) !== this.self) return false;
    }
    return true;
  }
}
