import { describe, expect, test } from "bun:test";
import { makeBatch } from "../../../../src/core/pbft/content.ts";
import { isEvidence } from "../../../../src/core/pbft/conflicts.ts";
import { statementBytes } from "../../../../src/core/pbft/statement.ts";
import type { Message, SignedVote } from "../../../../src/core/pbft/types.ts";
import { simSha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, testRealm } from "../../../support/ledger/pbft-cluster.ts";

function voteOf<Type extends SignedVote["type"]>(
  cluster: PbftCluster,
  replica: number,
  vote: Pick<SignedVote, "view" | "batch" | "digest"> & { readonly type: Type },
) {
  const { type, view, batch: number, digest } = vote;
  const signature = cluster.keys.signerOf(replica)(statementBytes(testRealm, { type, view, number, digest }));
  return { ...vote, replica, signature };
}

/** The primary sends replica 3 a different batch than the others. */
function equivocate(cluster: PbftCluster): void {
  const body = makeBatch(simSha256, cluster.nowMs, []);
  cluster.passes = ({ from, to, message }) => {
    return !(from === 0 && to === 3 && message.type === "prePrepare" && message.digest !== body.digest);
  };
  const place = { view: 0, batch: 1, digest: body.digest };
  const { signature } = voteOf(cluster, 0, { type: "prePrepare", ...place });
  cluster.send({ from: 0, to: 3, message: { type: "prePrepare", ...place, header: body.header, signature } });
}

describe("an equivocating primary", () => {
  test("is convicted, replaced and ignored (rules P2, P4)", () => {
    const cluster = new PbftCluster(4);
    equivocate(cluster);
    cluster.submit(0, "one");
    cluster.pass(500);
    for (const replica of [1, 2, 3]) {
      const evidence = cluster.node(replica).replica.evidence.get(0);
      expect(evidence !== undefined && isEvidence(evidence)).toBe(true);
      expect(cluster.node(replica).replica.view).toBe(1);
    }
    cluster.submit(1, "two");
    cluster.pass(500);
    const [one, two, three] = [1, 2, 3].map((i) => cluster.executed(i));
    expect(one).toContain("two");
    expect([two, three]).toEqual([one, one]);
  });

  test("is also reported by a replica that was down at its conviction (rule P4)", () => {
    const cluster = new PbftCluster(7);
    cluster.node(5).isUp = false;
    equivocate(cluster);
    cluster.submit(0, "one");
    cluster.pass(3_000);
    expect(cluster.node(1).replica.evidence.has(0)).toBe(true);
    cluster.restart(5);
    cluster.pass(3_000);
    expect(cluster.node(5).replica.evidence.has(0)).toBe(true);
  });

  test("is convicted even if its second proposal arrives after the first was committed (rule P4)", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to }) => !(from === 0 && to === 3);
    cluster.submit(1, "one");
    cluster.settle();
    cluster.passes = () => true;
    const commit = cluster.sent.find(({ from, to, message }) => from === 0 && to === 3 && message.type === "commit");
    cluster.deliver(commit!);
    equivocate(cluster);
    cluster.pass(500);
    expect([1, 2, 3].map((replica) => cluster.node(replica).replica.evidence.has(0))).toEqual([true, true, true]);
  });

  test("still counts in the certificates that it signed (rule P3)", () => {
    const cluster = new PbftCluster(4);
    cluster.submit(1, "kept");
    cluster.settle();
    const digest = simSha256(new Uint8Array(9)).toHex();
    const first = voteOf(cluster, 0, { type: "commit", view: 0, batch: 9, digest });
    const second = voteOf(cluster, 0, {
      type: "commit",
      view: 0,
      batch: 9,
      digest: simSha256(new Uint8Array(8)).toHex(),
    });
    cluster.restart(3, { records: [] });
    for (const to of [1, 2, 3])
      cluster.send({ from: 2, to, message: { type: "evidence", evidence: { first, second } } });
    cluster.pass(3_000);
    expect(cluster.node(3).replica.evidence.has(0)).toBe(true);
    expect(cluster.executed(3)).toEqual(["kept"]);
  });
});

describe("evidence", () => {
  const digests = [simSha256(new Uint8Array(1)).toHex(), simSha256(new Uint8Array(2)).toHex()] as const;
  const vote = {
    type: "prepare",
    view: 1,
    batch: 2,
    digest: digests[0],
    replica: 3,
    signature: new Uint8Array(64),
  } as const;

  test("is exactly two conflicting votes by one replica for one view and batch (rule P4)", () => {
    const other = { ...vote, digest: digests[1] };
    expect(isEvidence({ first: vote, second: other })).toBe(true);
    expect(isEvidence({ first: vote, second: vote })).toBe(false);
    expect(isEvidence({ first: vote, second: { ...other, view: 2 } })).toBe(false);
    expect(isEvidence({ first: vote, second: { ...other, batch: 3 } })).toBe(false);
    expect(isEvidence({ first: vote, second: { ...other, type: "commit" } })).toBe(false);
    expect(isEvidence({ first: vote, second: { ...other, replica: 2 } })).toBe(false);
  });

  test("that is invalid convicts no replica", () => {
    const cluster = new PbftCluster(4);
    const first = voteOf(cluster, 2, { type: "prepare", view: 0, batch: 1, digest: digests[0] });
    const second = voteOf(cluster, 2, { type: "commit", view: 0, batch: 1, digest: digests[1] });
    expect(cluster.deliver({ from: 1, to: 0, message: { type: "evidence", evidence: { first, second } } })).toBe(true);
    expect(cluster.node(0).replica.evidence.size).toBe(0);
  });

  test("is assembled from two witnesses that each saw one vote", () => {
    const cluster = new PbftCluster(4);
    const place = { type: "prepare", view: 0, batch: 1 } as const;
    cluster.passes = ({ from, message }) => from !== 3 || message.type !== "prepare";
    cluster.submit(1, "one");
    cluster.settle();
    const right = cluster.sent.find(({ from, message }) => from === 3 && message.type === "prepare")
      ?.message as Message;
    cluster.deliver({ from: 3, to: 1, message: right });
    cluster.deliver({ from: 3, to: 2, message: voteOf(cluster, 3, { ...place, digest: digests[0] }) });
    cluster.pass(200);
    for (const replica of [0, 1, 2]) expect(cluster.node(replica).replica.evidence.has(3)).toBe(true);
  });
});

describe("a status", () => {
  test("with the largest possible numbers is answered promptly", () => {
    const cluster = new PbftCluster(4);
    cluster.submit(1, "one");
    cluster.settle();
    const most = Number.MAX_SAFE_INTEGER;
    const reached = { stable: most, executed: most, certified: most };
    cluster.deliver({ from: 3, to: 0, message: { type: "status", view: most, changing: false, ...reached } });
    cluster.submit(1, "two");
    cluster.pass(200);
    expect(cluster.executed(0)).toEqual(["one", "two"]);
  });
});

describe("suspicion", () => {
  // Rule P4.
  test("counts a silent replica without isolating it", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from }) => from !== 2;
    for (let i = 0; i < 8; i++) {
      cluster.submit(1, `${i}`);
      cluster.settle();
    }
    expect(cluster.node(0).replica.suspicions.of(2).get("silent")).toBeGreaterThan(3);
    cluster.passes = () => true;
    cluster.submit(2, "back");
    cluster.pass(500);
    expect(cluster.executed(0)).toContain("back");
  });
});
