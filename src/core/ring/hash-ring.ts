import { assert } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import { hash64 } from "./hash64.ts";

export interface RingMember {
  readonly id: string;
  /** The member's relative capacity: an integer in 1…`limits.maxRingWeight`. */
  readonly weight: number;
}

/**
 * Virtual nodes per unit of weight. With v virtual nodes, a member's fraction of the keys has a relative standard
 * deviation of 1/√v, here 3%. The fractions are therefore usually within 10% of the mean; about one member in a
 * thousand deviates further.
 */
export const VIRTUAL_NODES = 1024;
/**
 * Virtual nodes in the ring that assigns cache keys to their home nodes. Fewer than `VIRTUAL_NODES` suffice, because
 * cached values need not be spread as evenly as stored data. Nodes and clients must use the same number.
 */
export const CACHE_VIRTUAL_NODES = 256;

const TWO_53 = 0x20_0000_0000_0000;

/**
 * Consistent hashing (Karger et al., STOC 1997). Each member owns the arcs of a circle that end at its points, and a
 * key belongs to the owner of the arc that it hashes to. When a member joins or leaves, no key moves between the
 * others.
 *
 * The ring depends only on the set of members, not their order, so every node computes the same ring.
 */
export class HashRing {
  /** Sorted by id. */
  readonly members: readonly RingMember[];
  /** The virtual nodes' positions on the ring, in ascending order. */
  private readonly points: Float64Array;
  /** `owners[i]` is the index in `members` of the owner of `points[i]`. */
  private readonly owners: Uint16Array;

  constructor(members: readonly RingMember[], virtualNodes = VIRTUAL_NODES) {
    assert(members.length > 0 && members.length <= limits.maxRingMembers, "number of ring members is out of range");
    assert(Number.isSafeInteger(virtualNodes) && virtualNodes >= 1, "virtualNodes must be a positive integer");
    this.members = [...members].sort(byId);
    const points: { readonly hash: number; readonly owner: number }[] = [];
    for (const [owner, { id, weight }] of this.members.entries()) {
      assert(id !== this.members[owner + 1]?.id, "duplicate ring member");
      assert(Number.isSafeInteger(weight) && weight >= 1 && weight <= limits.maxRingWeight, "weight is out of range");
      for (let i = 0; i < virtualNodes * weight; i++) points.push({ hash: hash64(`${i}/${id}`), owner });
    }
    // If two points collide, the lower id wins.
    points.sort((a, b) => a.hash - b.hash || a.owner - b.owner);
    this.points = Float64Array.from(points, ({ hash }) => hash);
    this.owners = Uint16Array.from(points, ({ owner }) => owner);
  }

  /** The id of the member that a key belongs to. */
  owner(key: string): string {
    return this.ownerOf(hash64(key));
  }

  /** Like {@link owner}, for callers that query several rings. @param hash `hash64` of the key */
  ownerOf(hash: number): string {
    return this.idAt(this.firstFrom(hash));
  }

  /** All members in ring order, starting with the key's owner. */
  walk(key: string): string[] {
    const found = new Set<string>();
    const first = this.firstFrom(hash64(key));
    for (let step = 0; step < this.points.length && found.size < this.members.length; step++) {
      found.add(this.idAt((first + step) % this.points.length));
    }
    return [...found];
  }

  /** The fraction of the key space that each member owns, by id. */
  fractions(): Map<string, number> {
    const lengths = new Map<string, number>(this.members.map(({ id }) => [id, 0]));
    let previous = (this.points.at(-1) ?? 0) - TWO_53;
    for (const [i, point] of this.points.entries()) {
      const id = this.idAt(i);
      lengths.set(id, (lengths.get(id) ?? 0) + (point - previous));
      previous = point;
    }
    for (const [id, length] of lengths) lengths.set(id, length / TWO_53);
    return lengths;
  }

  /** The index of the first point at or after `hash`, wrapping around at the end. */
  private firstFrom(hash: number): number {
    let low = 0;
    let high = this.points.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.points[middle] ?? 0) < hash) low = middle + 1;
      else high = middle;
    }
    return low === this.points.length ? 0 : low;
  }

  private idAt(place: number): string {
    const member = this.members[this.owners[place] ?? 0];
    assert(member !== undefined, "ring point has no owner");
    return member.id;
  }
}

function byId(a: RingMember, b: RingMember): number {
  if (a.id === b.id) return 0;
  return a.id < b.id ? -1 : 1;
}
