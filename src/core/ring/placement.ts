import { assert } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import { HashRing } from "./hash-ring.ts";

export interface PlacementRequest {
  /** Node ids in any order, excluding nodes that are leaving. */
  readonly nodes: readonly string[];
  readonly shards: number;
  /** Replicas per shard: at least 1, and capped at the number of nodes. */
  readonly replicas: number;
}

/**
 * Whether a candidate node gets a replica of a shard. `taken`: it does. `full`: it does not, because it already has the
 * maximum number of replicas. `kept`: it does not, although it has room. That room is kept for later shards, which
 * could otherwise not find enough distinct nodes.
 */
export interface Offer {
  readonly node: string;
  readonly verdict: "taken" | "full" | "kept";
}

/** A shard's desired placement. The shard's own log records its actual replicas (rule R6). */
export interface ShardPlacement {
  readonly shard: number;
  /** Distinct nodes, in ring order. */
  readonly replicas: readonly string[];
  /**
   * The preferred leader, one of `replicas`. Each node listed before the leader already leads exactly `leaderCap`
   * shards.
   */
  readonly leader: string;
  /** Every candidate that was considered, in ring order. Explains the placement. */
  readonly offers: readonly Offer[];
}

export interface Placement {
  /** Sorted by shard number, starting with shard 1. */
  readonly shards: readonly ShardPlacement[];
  /** Replicas per shard: the requested number, capped at the number of nodes. */
  readonly replicas: number;
  /** The maximum number of replicas per node: ⌈shards · replicas / nodes⌉. */
  readonly replicaCap: number;
  /** The maximum number of shards with the same preferred leader: ⌈shards / nodes⌉. */
  readonly leaderCap: number;
}

/**
 * Places R replicas of each of S shards on n nodes by consistent hashing with bounded loads (Mirrokni, Thorup &
 * Zadimoghaddam, SODA 2018), using the tightest bound. Each shard walks the ring from its own hash and skips full
 * nodes. The result depends only on the set of nodes, S and R, so every node computes the same placement.
 *
 * A purely greedy walk can leave a shard with fewer than R available nodes. With n = 4, R = 3 and S = 4, each node has
 * room for 3. If the first three shards all took A, B and C, the last would have only D. The walk therefore also skips
 * a node when a later node must get the replica (`kept`).
 *
 * Proof that placement always succeeds. Let T shards remain, including this one, and let cⱼ be the remaining capacity
 * of node j. They can be placed if and only if Σ min(cⱼ, k) ≥ k·R for every k ≤ T (max-flow = min-cut). The left side
 * is concave in k and 0 at 0, so it suffices to check k = T:
 *
 *     slack = Σ min(cⱼ, T) − T·R ≥ 0.
 *
 * Call j *needed* if cⱼ ≥ T. Placing one shard reduces the sum by 1 for each needed node, taken or not, and by 1 for
 * each other node taken, while T·R decreases by R. So the slack stays ≥ 0 if and only if at least `needed − slack`
 * needed nodes are taken. That is at most R, because Σ min(cⱼ, T) ≥ needed·T gives slack ≥ (needed − R)·T ≥ needed − R.
 * The case k = 1 shows that R nodes have capacity. Initially cⱼ = ⌈S·R/n⌉ ≤ S because R ≤ n, so Σ min(cⱼ, S) =
 * n·⌈S·R/n⌉ ≥ S·R.
 */
export function placeShards({ nodes, shards, replicas }: PlacementRequest): Placement {
  assert(nodes.length > 0 && nodes.length <= limits.maxNodes, "the number of nodes is out of range");
  assert(isCount(shards) && shards <= limits.maxShards, "the number of shards is out of range");
  assert(isCount(replicas), "the number of replicas must be a positive integer");
  const ring = new HashRing(nodes.map((id) => ({ id, weight: 1 })));
  const each = Math.min(replicas, nodes.length);
  const replicaCap = Math.ceil((shards * each) / nodes.length);
  const leaderCap = Math.ceil(shards / nodes.length);
  const room = new Map(ring.members.map(({ id }) => [id, replicaCap]));
  const placed: Omit<ShardPlacement, "leader">[] = [];
  for (let shard = 1; shard <= shards; shard++) {
    const offers = placeOne(ring.walk(`shard/${shard}`), room, each, shards - shard + 1);
    const taken = offers.filter(({ verdict }) => verdict === "taken").map(({ node }) => node);
    assert(taken.length === each, "not enough nodes have capacity for a shard");
    for (const node of taken) room.set(node, (room.get(node) ?? 0) - 1);
    placed.push({ shard, replicas: taken, offers });
  }
  const leaders = preferredLeaders(placed, leaderCap);
  return {
    shards: placed.map((shard, i) => ({ ...shard, leader: leaders[i] ?? "" })),
    replicas: each,
    replicaCap,
    leaderCap,
  };
}

/** @param left the number of shards still to place, including the one that this call places */
function placeOne(walk: readonly string[], room: ReadonlyMap<string, number>, replicas: number, left: number): Offer[] {
  const roomOf = (node: string): number => room.get(node) ?? 0;
  const isNeeded = (node: string): boolean => roomOf(node) >= left;
  const slack = walk.reduce((sum, node) => sum + Math.min(roomOf(node), left), 0) - left * replicas;
  let mustTake = Math.max(0, walk.filter(isNeeded).length - slack);
  let places = replicas;
  const offers: Offer[] = [];
  for (const node of walk) {
    if (places === 0) break;
    if (roomOf(node) === 0) offers.push({ node, verdict: "full" });
    else if (!isNeeded(node) && mustTake >= places) offers.push({ node, verdict: "kept" });
    else {
      offers.push({ node, verdict: "taken" });
      places -= 1;
      if (isNeeded(node)) mustTake -= 1;
    }
  }
  return offers;
}

function isCount(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 1;
}

interface Placed {
  /** In ring order. */
  readonly replicas: readonly string[];
}

/**
 * Chooses each shard's preferred leader: its first replica in ring order that does not lead `cap` other shards.
 *
 * A greedy choice may leave a later shard without a leader, so this is a matching by augmenting paths (Kuhn 1955) that
 * can reassign earlier shards. A node's count never decreases, so a skipped node still leads `cap` shards at the end.
 *
 * A matching exists by Hall's theorem. A set A of shards has R·|A| replicas, at most ⌈S·R/n⌉ per node, so they span a
 * set N of |N| ≥ R·|A| / ⌈S·R/n⌉ nodes. ⌈S/n⌉·R is an integer and at least S·R/n, so ⌈S/n⌉·|N| ≥ |A|.
 *
 * @param cap ⌈S/n⌉, for S shards with R replicas each on n nodes
 */
function preferredLeaders(shards: readonly Placed[], cap: number): string[] {
  const leaders: (string | undefined)[] = shards.map(() => undefined);
  const leads = (node: string): number[] => [...leaders.keys()].filter((shard) => leaders[shard] === node);

  /** Finds a leader for `shard`, reassigning other shards if necessary. @param seen nodes already tried */
  function place(shard: number, seen: Set<string>): boolean {
    for (const node of shards[shard]?.replicas ?? []) {
      if (seen.has(node)) continue;
      seen.add(node);
      const led = leads(node);
      const movable = led.length < cap ? undefined : led.find((other) => place(other, seen));
      if (led.length >= cap && movable === undefined) continue;
      leaders[shard] = node;
      return true;
    }
    return false;
  }

  for (const shard of shards.keys()) assert(place(shard, new Set()), "no leader found for a shard");
  return leaders.map((leader) => leader ?? "");
}

/**
 * The shards that each node would have to copy for a placement with this many replicas. A node that gains no shard is
 * left out.
 *
 * @param holders the nodes that have each shard now, from shard 1 on
 */
export function gainedShards(
  nodes: readonly string[],
  holders: readonly (readonly string[])[],
  replicas: number,
): Map<string, number[]> {
  const gained = new Map<string, number[]>();
  if (holders.length === 0) return gained;
  for (const { shard, replicas: wanted } of placeShards({ nodes, shards: holders.length, replicas }).shards) {
    for (const node of wanted) {
      if (holders[shard - 1]?.includes(node) !== true) gained.set(node, [...(gained.get(node) ?? []), shard]);
    }
  }
  return gained;
}
