import type { Sha256 } from "../kernel/digest.ts";
import { merkleNode } from "../pbft/merkle.ts";
import type { InclusionProof } from "./proof.ts";

/**
 * Returns the roots of the full subtrees that a new leaf completes, with 1, 2, 4, … leaves. Exactly one leaf completes
 * each full subtree, so storing these roots with each batch is enough to build any inclusion path.
 *
 * @param index the leaf's index, from 0
 * @param toTheLeft the path that `HistoryTree.append` returned for the leaf
 */
export function completedSubtrees(
  sha256: Sha256,
  index: number,
  leaf: Uint8Array,
  toTheLeft: readonly Uint8Array[],
): Uint8Array[] {
  const roots = [leaf];
  let root = leaf;
  for (let rest = index, level = 0; rest % 2 === 1; rest = Math.floor(rest / 2), level++) {
    root = merkleNode(sha256, toTheLeft[level] as Uint8Array, root);
    roots.push(root);
  }
  return roots;
}

/** Looks up the root of the full subtree of 2^level leaves that ends at `index`. */
export type SubtreeAt = (index: number, level: number) => Uint8Array;

/** A batch's inclusion path in a history of `size` batches (RFC 9162 §2.1.3.1). Reads O(log² size) subtrees. */
export function placeInTree(sha256: Sha256, batch: number, size: number, subtreeAt: SubtreeAt): InclusionProof {
  const rootOf = (level: number, place: number): Uint8Array => {
    const end = (place + 1) * 2 ** level;
    if (end <= size) return subtreeAt(end - 1, level);
    const left = rootOf(level - 1, 2 * place);
    const hasRight = (2 * place + 1) * 2 ** (level - 1) < size;
    return hasRight ? merkleNode(sha256, left, rootOf(level - 1, 2 * place + 1)) : left;
  };
  const path: Uint8Array[] = [];
  const index = batch - 1;
  for (let level = 0, at = index; 2 ** level < size; level++, at = Math.floor(at / 2)) {
    const neighbour = at % 2 === 0 ? at + 1 : at - 1;
    if (neighbour * 2 ** level < size) path.push(rootOf(level, neighbour));
  }
  return { index, size, path };
}
