import { describe, expect, test } from "bun:test";
import { statementBytes } from "../../../../src/core/pbft/statement.ts";
import type { Message, Vote } from "../../../../src/core/pbft/types.ts";
import { simSha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, type PbftMessage, testRealm } from "../../../support/ledger/pbft-cluster.ts";

/** Replicas 0 to 2 have executed a batch. Replica 3's votes to replica 1 are still in flight. */
function agreedWithoutTheLast(): { cluster: PbftCluster; late: readonly PbftMessage[] } {
  const cluster = new PbftCluster(4);
  const late: PbftMessage[] = [];
  cluster.passes = (sent) => {
    const isHeld = sent.from === 3 && sent.to === 1;
    if (isHeld) late.push(sent);
    return !isHeld;
  };
  cluster.submit(0, "one");
  cluster.settle();
  expect(cluster.executed(1)).toEqual(["one"]);
  return { cluster, late };
}

function isVote(message: Message): message is Vote {
  return message.type === "prepare" || message.type === "commit";
}

function otherVote(cluster: PbftCluster, vote: Vote): Vote {
  const { type, view, batch: number } = vote;
  const digest = simSha256(Uint8Array.of(1)).toHex();
  const signature = cluster.keys.signerOf(3)(statementBytes(testRealm, { type, view, number, digest }));
  return { ...vote, digest, signature };
}

describe("a vote that arrives after its quorum", () => {
  test("skips verification only if it matches the quorum", () => {
    const { cluster, late } = agreedWithoutTheLast();
    const { replica } = cluster.node(1);
    const types = late
      .filter(({ message }) => replica.skipsVerification(3, message))
      .map(({ message }) => message.type);
    expect(types).toEqual(["prepare", "commit", "executed"]);
    for (const { message } of late) {
      if (!isVote(message)) continue;
      expect(replica.skipsVerification(3, { ...message, signature: new Uint8Array(64) })).toBe(true);
      expect(replica.skipsVerification(3, otherVote(cluster, message))).toBe(false);
      expect(replica.skipsVerification(2, message)).toBe(false);
      expect(replica.skipsVerification(3, { ...message, view: 1 })).toBe(false);
    }
  });

  test("still becomes evidence if its signer equivocated (rule P4)", () => {
    for (const type of ["prepare", "commit"]) {
      const { cluster, late } = agreedWithoutTheLast();
      for (const held of late) cluster.deliver(held);
      const { replica } = cluster.node(1);
      const vote = late.map(({ message }) => message).find((message) => message.type === type) as Vote;
      expect(replica.evidence.size).toBe(0);
      cluster.deliver({ from: 2, to: 1, message: { type: "witness", votes: [otherVote(cluster, vote)] } });
      expect([...replica.evidence.keys()]).toEqual([3]);
    }
  });

  test("is not evidence if its signature is forged", () => {
    const { cluster, late } = agreedWithoutTheLast();
    const vote = late.map(({ message }) => message).find(isVote)!;
    cluster.deliver({ from: 3, to: 1, message: { ...vote, signature: new Uint8Array(64) } });
    cluster.deliver({ from: 2, to: 1, message: { type: "witness", votes: [otherVote(cluster, vote)] } });
    expect(cluster.node(1).replica.evidence.size).toBe(0);
  });
});
