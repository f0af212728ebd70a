import type { ByteReader, ByteWriter } from "../kernel/bytes.ts";
import { DIGEST_BYTES, type Sha256 } from "../kernel/digest.ts";
import { merkleNode } from "../pbft/merkle.ts";

/**
 * The Merkle tree over all executed batches (RFC 9162 §2.1). It keeps only the O(log n) roots of its full subtrees.
 * Replicas sign the root as `chainHash`: equal roots imply equal histories, and O(log n) hashes prove any batch.
 */
export class HistoryTree {
  size = 0;
  /** The roots of the full subtrees, largest first: one for each set bit of `size`. */
  private subtrees: readonly Uint8Array[] = [];

  constructor(private readonly sha256: Sha256) {}

  /** @returns the inclusion path of the new leaf, which consists of the subtrees to its left */
  append(leaf: Uint8Array): Uint8Array[] {
    const path = this.subtrees.toReversed();
    const subtrees = [...this.subtrees];
    let subtree = leaf;
    for (let rest = this.size; rest % 2 === 1; rest = Math.floor(rest / 2)) {
      const left = subtrees.pop();
      if (left !== undefined) subtree = merkleNode(this.sha256, left, subtree);
    }
    this.subtrees = [...subtrees, subtree];
    this.size++;
    return path;
  }

  write(writer: ByteWriter): void {
    writer.varint(this.size);
    for (const subtree of this.subtrees) writer.raw(subtree);
  }

  /** Restores into an empty tree. @throws {DecodeError} */
  read(reader: ByteReader): void {
    this.size = reader.varint();
    const subtrees: Uint8Array[] = [];
    for (let rest = this.size; rest > 0; rest = Math.floor(rest / 2)) {
      if (rest % 2 === 1) subtrees.push(new Uint8Array(reader.raw(DIGEST_BYTES)));
    }
    this.subtrees = subtrees;
  }

  get root(): Uint8Array {
    let root: Uint8Array | undefined;
    for (const subtree of this.subtrees.toReversed()) {
      root = root === undefined ? subtree : merkleNode(this.sha256, subtree, root);
    }
    return root ?? this.sha256(new Uint8Array(0));
  }
}
