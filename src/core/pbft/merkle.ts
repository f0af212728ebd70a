import { assert } from "../kernel/assert.ts";
import { DIGEST_BYTES, type Sha256 } from "../kernel/digest.ts";

/*
 * The Merkle tree of RFC 9162 §2.1. Leaves and nodes have different hash prefixes, so a node cannot pass for a leaf.
 * A node without a sibling is promoted unchanged; duplicating it would give two lists one root (Bitcoin, CVE-2012-2459).
 */

const LEAF = 0;
const NODE = 1;

export function merkleLeaf(sha256: Sha256, content: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + content.length);
  bytes[0] = LEAF;
  bytes.set(content, 1);
  return sha256(bytes);
}

export function merkleNode(sha256: Sha256, left: Uint8Array, right: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + 2 * DIGEST_BYTES);
  bytes[0] = NODE;
  bytes.set(left, 1);
  bytes.set(right, 1 + DIGEST_BYTES);
  return sha256(bytes);
}

/** @param leaves from {@link merkleLeaf}; the root of an empty list is the hash of the empty string */
export function merkleRoot(sha256: Sha256, leaves: readonly Uint8Array[]): Uint8Array {
  let level = leaves;
  while (level.length > 1) level = parentsOf(sha256, level);
  return level[0] ?? sha256(new Uint8Array(0));
}

/** All nodes of a tree, level by level from the leaves to the root. */
export type MerkleLevels = readonly (readonly Uint8Array[])[];

export function merkleLevels(sha256: Sha256, leaves: readonly Uint8Array[]): MerkleLevels {
  const levels = [leaves];
  for (let level = leaves; level.length > 1;) {
    level = parentsOf(sha256, level);
    levels.push(level);
  }
  return levels;
}

/** A leaf's inclusion path: the sibling hashes from the leaf up to the root. */
export function pathIn(levels: MerkleLevels, index: number): Uint8Array[] {
  assert(index >= 0 && index < (levels[0]?.length ?? 0), "leaf index is out of range");
  const path: Uint8Array[] = [];
  let at = index;
  for (const level of levels) {
    const neighbour = level[at ^ 1];
    if (neighbour !== undefined) path.push(neighbour);
    at >>= 1;
  }
  return path;
}

/**
 * The root to which the path leads from leaf `index` of `size` (RFC 9162 §2.1.3.2).
 *
 * @returns undefined when the path is too long or too short for that index
 */
export function rootOfPath(
  sha256: Sha256,
  leaf: Uint8Array,
  { index, size }: { readonly index: number; readonly size: number },
  path: readonly Uint8Array[],
): Uint8Array | undefined {
  if (index < 0 || index >= size || size > 2 ** 31) return undefined;
  let root = leaf;
  let at = index;
  let last = size - 1;
  let used = 0;
  for (; last > 0; at >>= 1, last >>= 1) {
    // A node without a right sibling is promoted unchanged.
    if (at === last && (at & 1) === 0) continue;
    const neighbour = path[used++];
    if (neighbour === undefined) return undefined;
    root = (at & 1) === 1 ? merkleNode(sha256, neighbour, root) : merkleNode(sha256, root, neighbour);
  }
  return used === path.length ? root : undefined;
}

function parentsOf(sha256: Sha256, level: readonly Uint8Array[]): Uint8Array[] {
  const parents: Uint8Array[] = [];
  for (let i = 0; i < level.length; i += 2) {
    const left = level[i] as Uint8Array;
    const right = level[i + 1];
    parents.push(right === undefined ? left : merkleNode(sha256, left, right));
  }
  return parents;
}
