import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { batchLeaf } from "../../../../src/core/ledger/entries.ts";
import { completedSubtrees, placeInTree } from "../../../../src/core/ledger/history-path.ts";
import { LogVerifier, type LoggedBatch } from "../../../../src/core/ledger/log-verifier.ts";
import { type EntryProof, proveEntry } from "../../../../src/core/ledger/proof.ts";
import { type Genesis, type Verification, Verifier } from "../../../../src/core/ledger/verify.ts";
import type { ExecutedCertificate } from "../../../../src/core/pbft/types.ts";
import { simSha256 as sha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, testRealm } from "../../../support/ledger/pbft-cluster.ts";
import { merkleLevels, pathIn } from "../../../../src/core/pbft/merkle.ts";

/** Builds the whole tree, which the product avoids. */
function placeInHistory(summaries: readonly Parameters<typeof batchLeaf>[1][], batch: number) {
  const leaves = summaries.map((summary) => batchLeaf(sha256, summary));
  return { index: batch - 1, size: leaves.length, path: pathIn(merkleLevels(sha256, leaves), batch - 1) };
}

const cluster = new PbftCluster(4);
for (let i = 0; i < 24; i++) {
  cluster.submit(i % 4, ...Array.from({ length: 1 + (i % 5) }, (_, j) => `entry ${i}.${j}`));
  cluster.settle();
}
const { executions, settled, certified } = cluster.node(1);

/** Keys for simulated signatures. Each key encodes its replica id. */
const genesis: Genesis = { ...testRealm, keys: [0, 1, 2, 3].map((replica) => new Uint8Array(32).fill(replica)) };
const verification: Verification = {
  sha256,
  isSigned: (key, bytes, signature) => cluster.keys.holds({ signer: key[0] ?? 0, bytes, signature }),
};
const verifier = new Verifier(genesis, verification);

function proofOf(batch: number, certificate: ExecutedCertificate, place: number): EntryProof {
  const execution = executions[batch - 1]!;
  const commit = settled[batch - 1]!.certificate;
  const inHistory =
    certificate.batch === batch
      ? { index: batch - 1, size: batch, path: execution.historyPath }
      : placeInHistory(executions.slice(0, certificate.batch), batch);
  const sequence = execution.firstSequence + place;
  return proveEntry(sha256, execution, sequence, { commit, executed: certificate, inHistory });
}

const certificateOf = (batch: number): ExecutedCertificate => certified.find((each) => each.batch === batch)!;

describe("a proof of an entry", () => {
  test("verifies for every entry, against its own batch and a later checkpoint", () => {
    for (let batch = 1; batch <= 20; batch++) {
      const { entries } = executions[batch - 1]!;
      for (let place = 0; place < entries; place++) {
        expect(verifier.flawOf(proofOf(batch, certificateOf(batch), place))).toBeUndefined();
        expect(verifier.flawOf(proofOf(batch, certificateOf(24), place))).toBeUndefined();
      }
    }
  });

  test("can be built from the subtrees that each batch completed", () => {
    const subtrees = executions.map((execution, index) => {
      return completedSubtrees(sha256, index, batchLeaf(sha256, execution), execution.historyPath);
    });
    for (let size = 1; size <= executions.length; size++) {
      for (let batch = 1; batch <= size; batch++) {
        const place = placeInTree(sha256, batch, size, (index, level) => subtrees[index]![level]!);
        expect(place).toEqual(placeInHistory(executions.slice(0, size), batch));
      }
    }
  });

  const right = proofOf(5, certificateOf(8), 2);

  test("that is invalid yields the specific flaw", () => {
    const flaws = (proof: EntryProof) => verifier.flawOf(proof);
    const operation = new Uint8Array([1]);
    expect(flaws({ ...right, request: { ...right.request, operation } })).toBe("other_request");
    expect(flaws({ ...right, timeMs: right.timeMs + 1 })).toBe("other_request");
    expect(flaws({ ...right, node: (right.node + 1) % 4 })).toBe("other_request");
    expect(flaws({ ...right, result: operation })).toBe("other_result");
    expect(flaws({ ...right, sequence: right.sequence + 1 })).toBe("other_result");
    const [one] = right.commit.commits;
    expect(flaws({ ...right, commit: { ...right.commit, commits: [one!, one!, one!] } })).toBe("not_committed");
    expect(flaws({ ...right, commit: { ...right.commit, view: 7 } })).toBe("not_committed");
    const [witness] = right.executed.executed;
    expect(flaws({ ...right, executed: { ...right.executed, executed: [witness!] } })).toBe("not_executed");
  });

  test("with a false result under a genuine certificate is refused (rule P7)", () => {
    const other = proofOf(6, certificateOf(8), 0);
    expect(verifier.flawOf({ ...right, result: other.result, inResults: other.inResults })).toBe("other_result");
    expect(verifier.flawOf({ ...right, executed: certificateOf(7) })).toBe("other_result");
  });

  // Rule P7.
  test("fails if any byte changes", async () => {
    const text = JSON.stringify(right, (_key, value: unknown) => (value instanceof Uint8Array ? value.toHex() : value));
    const bytes = [...text.matchAll(/"([0-9a-f]{2,})"/g)];
    await fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.nat(), (which, place) => {
        const found = bytes[which]!;
        const at = found.index + 1 + (place % found[1]!.length);
        const digit = text[at] === "0" ? "1" : "0";
        const changed = JSON.parse(text.slice(0, at) + digit + text.slice(at + 1), revive) as EntryProof;
        expect(verifier.flawOf(changed)).toBeDefined();
      }),
      { numRuns: 300 },
    );
  });

  // Rule P6.
  test("fails for another cluster or validator set", () => {
    const elsewhere = { ...genesis, clusterId: sha256(new Uint8Array(5)).toHex() };
    expect(new Verifier(elsewhere, verification).flawOf(right)).toBe("not_committed");
    expect(new Verifier({ ...genesis, validatorSet: 2 }, verification).flawOf(right)).toBe("not_committed");
  });
});

/** Restores byte fields by name. Digests stay hex strings. */
function revive(key: string, value: unknown): unknown {
  const isBytes = ["signature", "publicKey", "operation", "result"].includes(key) || /^\d+$/.test(key);
  return isBytes && typeof value === "string" ? Uint8Array.fromHex(value) : value;
}

describe("a whole log", () => {
  const log: LoggedBatch[] = settled.map(({ certificate: commit, body, batch }) => {
    const executed = batch % 4 === 0 ? certificateOf(batch) : undefined;
    return { commit, body, results: executions[batch - 1]!.results, executed };
  });
  const check = (batches: readonly LoggedBatch[]) => {
    const checker = new LogVerifier(verifier, verification);
    for (const batch of batches) {
      const flaw = checker.add(batch);
      if (flaw !== undefined) return flaw;
    }
    return checker.finish();
  };
  const changed = (place: number, change: (batch: LoggedBatch) => Partial<LoggedBatch>): LoggedBatch[] => {
    return log.map((batch, i) => (i === place ? { ...batch, ...change(batch) } : batch));
  };

  test("verifies from end to end", () => {
    expect(log.length).toBeGreaterThan(15);
    expect(check(log)).toBeUndefined();
  });

  test("fails if a batch is missing, two are swapped, or the last is uncertified", () => {
    expect(check(log.toSpliced(3, 1))).toBe("other_batch");
    expect(check([log[1]!, log[0]!, ...log.slice(2)])).toBe("other_batch");
    expect(check(log.slice(0, -1))).toBe("no_certificate");
  });

  test("fails if a result, body or certificate was replaced", () => {
    const falsified = changed(2, ({ results }) => ({
      results: results.map((each) => ({ ...each, result: new Uint8Array(8) })),
    }));
    expect(check(falsified)).toBe("other_result");
    expect(check(changed(2, () => ({ body: log[3]!.body })))).toBe("other_batch");
    expect(check(changed(2, ({ commit }) => ({ commit: { ...commit, commits: commit.commits.slice(1) } })))).toBe(
      "not_committed",
    );
    expect(check(changed(3, () => ({ executed: certificateOf(8) })))).toBe("not_executed");
  });
});

describe("evidence", () => {
  test("can be verified with only the validators' public keys", () => {
    const vote = cluster.sent.map(({ message }) => message).find(({ type }) => type === "prepare");
    if (vote?.type !== "prepare") throw new Error("expected a prepare vote");
    expect(verifier.isProven({ first: vote, second: vote })).toBe(false);
    expect(verifier.isProven({ first: vote, second: { ...vote, digest: "00".repeat(32) } })).toBe(false);
  });
});
