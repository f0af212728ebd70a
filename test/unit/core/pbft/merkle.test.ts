import { describe, expect, test } from "bun:test";
import { merkleLeaf, merkleLevels, merkleRoot, pathIn, rootOfPath } from "../../../../src/core/pbft/merkle.ts";
import { HistoryTree } from "../../../../src/core/ledger/history-tree.ts";
import { simSha256 as sha256 } from "../../../../src/sim/ledger/sim-keys.ts";

/** Test vectors from the Certificate Transparency reference implementation. */
const contents = [
  "",
  "00",
  "10",
  "2021",
  "3031",
  "40414243",
  "5051525354555657",
  "606162636465666768696a6b6c6d6e6f",
].map((hex) => Uint8Array.fromHex(hex));
const roots = [
  "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
  "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d",
  "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125",
  "aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77",
  "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
  "4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4",
  "76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef",
  "ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c",
  "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
];

const leavesOf = (count: number): Uint8Array[] => {
  return Array.from({ length: count }, (_, i) => merkleLeaf(sha256, contents[i] ?? Uint8Array.of(i)));
};

describe("a Merkle tree", () => {
  test("has the RFC 9162 roots, including when built leaf by leaf", () => {
    const history = new HistoryTree(sha256);
    expect(history.root.toHex()).toBe(roots[0]!);
    for (const [count, root] of roots.entries()) {
      expect(merkleRoot(sha256, leavesOf(count)).toHex()).toBe(root);
      if (count === 0) continue;
      const leaf = leavesOf(count).at(-1)!;
      const path = history.append(leaf);
      expect(history.root.toHex()).toBe(root);
      expect(rootOfPath(sha256, leaf, { index: count - 1, size: count }, path)?.toHex()).toBe(root);
    }
  });

  test("proves each leaf only at its own index", () => {
    for (let size = 1; size <= 40; size++) {
      const leaves = leavesOf(size);
      const root = merkleRoot(sha256, leaves).toHex();
      for (const [index, leaf] of leaves.entries()) {
        const path = pathIn(merkleLevels(sha256, leaves), index);
        expect(rootOfPath(sha256, leaf, { index, size }, path)?.toHex()).toBe(root);
        expect(rootOfPath(sha256, leaves[(index + 1) % size]!, { index, size }, path)?.toHex() === root).toBe(
          size === 1,
        );
        for (const other of [index - 1, index + 1]) {
          expect(rootOfPath(sha256, leaf, { index: other, size }, path)?.toHex()).not.toBe(root);
        }
        expect(rootOfPath(sha256, leaf, { index, size }, [...path, leaf])).toBeUndefined();
        if (size > 1) expect(rootOfPath(sha256, leaf, { index, size }, path.slice(1))).toBeUndefined();
      }
    }
  });
});
