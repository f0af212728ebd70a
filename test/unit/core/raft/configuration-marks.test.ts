import { describe, expect, test } from "bun:test";
import { decodeConfiguration, encodeConfiguration, isOneStep } from "../../../../src/core/raft/configuration.ts";

describe("a configuration", () => {
  test("encodes leaving replicas and asOf, and keeps the plain encoding without them", () => {
    const node = { nodeId: "a", incarnation: 7, peerAddress: { host: "h", port: 1 }, clientAddress: undefined };
    const facts = {
      nextReplica: 3,
      nodes: new Map([
        [1, node],
        [2, { ...node, nodeId: "b" }],
      ]),
    };
    const plain = { voters: [1, 2], learners: [], facts };
    for (const marked of [
      { ...plain, facts: { ...facts, leaving: [2] } },
      { voters: [1], learners: [2], asOf: 300 },
      { ...plain, facts: { ...facts, revived: [{ group: 3, generation: 1, replica: 2 }] } },
      { ...plain, facts: { ...facts, leaving: [1], revived: [{ group: 8, generation: 2, replica: 1 }] } },
      { ...plain, facts: { ...facts, replicaCount: 5 } },
      {
        ...plain,
        facts: { ...facts, replicaCount: "all" as const, revived: [{ group: 8, generation: 2, replica: 1 }] },
      },
    ]) {
      expect(decodeConfiguration(encodeConfiguration(marked))).toEqual(marked);
    }
    expect(encodeConfiguration({ ...plain, facts: { ...facts, leaving: [] } })).toEqual(encodeConfiguration(plain));
    // A leaving non-member, empty marks, and marks without facts.
    for (const bytes of [
      [0, 0, 1, 3, 1, 1, 0, 0],
      [0, 0, 0, 1, 1, 0, 0],
      [0, 0, 1, 1, 1, 1, 0, 0],
      [0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0],
    ]) {
      expect(() => decodeConfiguration(new Uint8Array(bytes))).toThrow();
    }
  });

  test("cannot follow one with a higher asOf (rule R6)", () => {
    const before = { voters: [1, 2], learners: [], asOf: 10 };
    expect(isOneStep(before, { voters: [1, 2, 3], learners: [], asOf: 10 })).toBe(true);
    expect(isOneStep(before, { voters: [1, 2, 3], learners: [], asOf: 9 })).toBe(false);
    expect(isOneStep(before, { voters: [1, 2, 3], learners: [] })).toBe(false);
    expect([isOneStep(before, { ...before, asOf: 11 }), isOneStep(before, { ...before })]).toEqual([true, false]);
  });
});
