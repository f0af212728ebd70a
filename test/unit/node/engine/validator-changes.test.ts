/** Validators change while the ledger serves (rule P6). */
import { describe, expect, test } from "bun:test";
import type { LedgerTicket } from "../../../../src/node/engine/ledger/ledger-host.ts";
import {
  Ed25519Checker,
  type Ed25519KeyPair,
  ed25519Signer,
  newEd25519KeyPair,
} from "../../../../src/node/io/crypto/ed25519.ts";
import { appendProgram } from "../../../../src/core/ledger/appending.ts";
import { Ledger } from "../../../../src/core/ledger/ledger.ts";
import { changeBytes, keyOf } from "../../../../src/core/ledger/validator-sets.ts";
import { Verifier } from "../../../../src/core/ledger/verify.ts";
import { requestBytes } from "../../../../src/core/pbft/statement.ts";
import type { PbftRequest } from "../../../../src/core/pbft/types.ts";
import { sha256 } from "../../../../src/node/server/features/ledger/sha256.ts";
import { statusOf } from "../../../../src/node/server/features/ledger/status.ts";
import { twoFacedVoter } from "../../../../src/sim/ledger/adversary/behaviours.ts";
import { LedgerHosts } from "../../../support/ledger/ledger-hosts.ts";
import { requestOf } from "../../../support/ledger/pbft-cluster.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

type End = Parameters<LedgerTicket>[0]["end"];

class Cluster extends LedgerHosts {
  private timestamp = 0;

  /** A change of the present set. A node without a key is removed. */
  change(keys: Record<string, Ed25519KeyPair | undefined>, signer = this.operator): PbftRequest {
    const { set } = this.node(0).host.term;
    const nodes = [...new Set([...set.nodes, ...Object.keys(keys)])].filter((node) => !(node in keys) || keys[node]);
    const listed = nodes.map((node) => keys[node]?.publicKey ?? keyOf(set, node)!);
    const operation = changeBytes({ replaces: set.number, nodes, keys: listed });
    const signature = ed25519Signer(signer)(requestBytes(this.genesis.clusterId, 1, operation));
    return { client: { type: "signed", publicKey: signer.publicKey, signature }, timestamp: 1, operation };
  }

  newKey(): Ed25519KeyPair {
    this.newKeys.push(newEd25519KeyPair());
    return this.newKeys.at(-1)!;
  }

  /** Submits all requests at once, each to the node at its `place`, and waits until the nodes agree. */
  order(...requests: [place: number, request?: PbftRequest][]): End[] {
    const ends: End[] = [];
    for (const [place, request = requestOf(`{"entry":${++this.timestamp}}`, this.timestamp)] of requests) {
      this.node(place).host.submit(request, ({ end }) => void ends.push(end));
    }
    this.until("all are answered", () => ends.length === requests.length);
    const untilMs = this.nowMs + 50;
    this.until("the nodes have talked", () => this.nowMs > untilMs);
    return ends;
  }

  untilAllHave(sequence: number): void {
    this.until("all have caught up", () => this.nodes.every(({ host }) => host.archive.prove(sequence) !== undefined));
  }

  get verifier(): Verifier {
    return new Verifier(this.genesis, { sha256, isSigned: new Ed25519Checker().isSigned });
  }
}

describe("a change of validators", () => {
  test("leaves every entry provable with the genesis, also after a restart and on a wiped node", () => {
    const cluster = new Cluster(4);
    cluster.order([0], [1]);
    cluster.order([0, cluster.change({ node4: undefined })], [1], [2]);
    expect(statusOf(cluster.service(3))).toMatchObject({
      node_id: "node4",
      signs: false,
      quorum_size: 2,
      reachable: 3,
    });
    expect(cluster.order([3])).toEqual([{ type: "refused", reason: "not_signing" }]);
    cluster.restart(3, { isWiped: true });
    cluster.order([1, cluster.change({ node4: cluster.newKey() })], [2]);
    cluster.restart(1);
    cluster.untilAllHave(7);
    cluster.kill(2);
    expect(cluster.order([3])).toEqual([{ type: "executed", sequence: 8 }]);
    for (const place of [0, 1, 3]) {
      const { archive, replica } = cluster.node(place).host;
      for (let sequence = 1; sequence <= 8; sequence++) {
        expect(cluster.verifier.flawOf(archive.prove(sequence, replica.checkpoint)!)).toBeUndefined();
      }
    }
    const last = cluster.node(3).host.archive.prove(8)!;
    expect(last.changes).toHaveLength(2);
    expect(cluster.verifier.flawOf({ ...last, changes: last.changes?.slice(1) })).toBe("other_validators");
    expect(cluster.verifier.flawOf({ ...last, changes: undefined })).toBe("not_committed");
  });

  test("keeps a key silent whose records were lost, and lets its successor sign as soon as the node has it", () => {
    const cluster = new Cluster(4);
    cluster.order([0, cluster.change({ node3: cluster.newKey() })]);
    cluster.order([2]);
    cluster.restart(2, { forgets: true });
    cluster.order([0, cluster.change({ node2: cluster.newKey() })]);
    cluster.untilAllHave(3);
    cluster.restart(2);
    expect(cluster.node(2).host.replica.isSilenced).toBeTrue();
    const late = newEd25519KeyPair();
    cluster.order([0, cluster.change({ node3: late })]);
    cluster.untilAllHave(4);
    expect(cluster.service(2).whySilent).toContain(late.publicKey.toHex());
    cluster.kill(3);
    const ends: End[] = [];
    cluster.node(0).host.submit(requestOf("{}", 99), ({ end }) => void ends.push(end));
    cluster.until("the others have given up the view", () => cluster.node(2).host.replica.isChanging);
    cluster.newKeys.push(late);
    cluster.until("the request is answered", () => ends.length > 0);
  });

  test("keeps the evidence against a key that stays, and passes none to its successor", () => {
    const cluster = new Cluster(5);
    cluster.node(2).host.misbehave(twoFacedVoter);
    while (cluster.node(0).host.replica.evidence.size === 0) cluster.order([0]);
    cluster.node(2).host.misbehave(undefined);
    cluster.order([0, cluster.change({ node2: undefined })]);
    cluster.restart(0);
    expect(statusOf(cluster.service(0)).byzantine_nodes).toEqual(["node3"]);
    const evidence = cluster.node(0).host.replica.evidence.get(1)!;
    expect(evidence.set).toBe(1);
    const signed = { first: { ...evidence.first, replica: 2 }, second: { ...evidence.second, replica: 2 } };
    expect(cluster.verifier.isProven(signed)).toBeTrue();
    cluster.order([0, cluster.change({ node3: cluster.newKey() })]);
    cluster.until("node3 signs", () => cluster.node(2).host.signs);
    expect(statusOf(cluster.service(0)).byzantine_nodes).toEqual([]);
  });

  test("does not make a request that was executed before it new", () => {
    const cluster = new Cluster(4);
    const request = requestOf("{}", 7);
    cluster.order([3, request]);
    cluster.order([0, cluster.change({ node2: undefined, node4: undefined })]);
    expect(cluster.order([2, request])).toEqual([{ type: "repeated", sequence: 1 }]);
  });

  test("survives in a saved state", () => {
    const cluster = new Cluster(4);
    cluster.order([0, cluster.change({ node4: undefined })]);
    const [ledger, ended, begun] = [1, 2, 3].map(() => {
      return new Ledger({ sha256, initialValidators: cluster.genesis, program: appendProgram, onExecuted: () => {} });
    }) as [Ledger, Ledger, Ledger];
    ledger.execute(cluster.node(0).store.read(1)!.body);
    ended.restore(ledger.save());
    expect([ended.isEnded, ended.sets.length]).toEqual([true, 1]);
    ended.handOver();
    begun.restore(ended.save());
    expect([begun.isEnded, begun.sets]).toEqual([false, [...cluster.node(0).host.sets]]);
  });

  test("is refused, and leaves the ledger as it was", async () => {
    const cluster = new Cluster(4);
    const first = cluster.change({ node4: cluster.newKey() });
    const retired = { publicKey: cluster.genesis.keys[3]!, seed: new Uint8Array(0) };
    cluster.order([0, first]);
    const refusal = (request: PbftRequest) =>
      cluster
        .service(0)
        .changeValidators(request)
        .catch((error: unknown) => error);
    const told = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });
    const removal = cluster.change({ node4: undefined });

    expect(await refusal(cluster.change({ node4: undefined }, cluster.newKey()))).toMatchObject({
      code: "bad_signature",
    });
    expect(await refusal({ ...removal, timestamp: 2 })).toMatchObject({ code: "bad_signature" });
    expect(await refusal(first)).toMatchObject(told("bad_request", "present validator set"));
    expect(await refusal(cluster.change({ node4: retired }))).toMatchObject(told("bad_request", "has had before"));
    expect(await refusal(cluster.change({ node9: cluster.newKey() }))).toMatchObject(told("no_quorum", "node9"));
    cluster.kill(1);
    const unsafe = cluster.change({ node3: undefined, node4: undefined });
    expect(await refusal(unsafe)).toMatchObject(told("no_quorum", "only 1"));
    cluster.level = BASE_LEVEL - 1;
    expect(await refusal(removal)).toMatchObject({ code: "feature_level" });
    // The validators also refuse a replay that a faulty node has let through.
    expect(cluster.order([2, first])).toEqual([{ type: "refused", reason: "other_set" }]);
    expect([cluster.node(0).host.sequence, cluster.node(0).host.sets.length]).toEqual([1, 2]);
  });
});
