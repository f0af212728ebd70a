import { describe, expect, test } from "bun:test";
import { LEDGER_GROUP, type LedgerTicket } from "../../../../src/node/engine/ledger/ledger-host.ts";
import { RecordLog } from "../../../../src/node/engine/ledger/record-log.ts";
import { appendProgram } from "../../../../src/core/ledger/appending.ts";
import { Ledger } from "../../../../src/core/ledger/ledger.ts";
import { LogVerifier } from "../../../../src/core/ledger/log-verifier.ts";
import { Verifier } from "../../../../src/core/ledger/verify.ts";
import { Ed25519Checker } from "../../../../src/node/io/crypto/ed25519.ts";
import { sha256 } from "../../../../src/node/server/features/ledger/sha256.ts";
import { statusOf } from "../../../../src/node/server/features/ledger/status.ts";
import { NO_ROOM } from "../../../../src/sim/fakes/memory-volume.ts";
import { LedgerHosts } from "../../../support/ledger/ledger-hosts.ts";
import { requestOf } from "../../../support/ledger/pbft-cluster.ts";
import { initialValidators } from "../../../support/ledger/initial-validators.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const verification = { sha256, isSigned: new Ed25519Checker().isSigned };
/** Frequent checkpoints, so that the log is compacted and batches settle. */
const bounds = { checkpointEvery: 2, maxBatchesAhead: 8 };

const wanted = { operation: new TextEncoder().encode("{}"), client: undefined, timestamp: undefined };

class Cluster extends LedgerHosts {
  private timestamp = 0;
  readonly answers: Parameters<LedgerTicket>[0][] = [];

  /** Appends entries one at a time through the given node. */
  append(place: number, count = 1): void {
    for (let i = 0; i < count; i++) {
      const asked = this.answers.length;
      const request = requestOf(`{"entry":${++this.timestamp}}`, this.timestamp);
      this.node(place).host.submit(request, (answer) => void this.answers.push(answer));
      this.until("the request is answered", () => this.answers.length > asked);
    }
  }

  get sequences(): number[] {
    return this.nodes.map(({ host }) => host.sequence);
  }
}

describe("a hosted replica", () => {
  test("answers once the entry is certified, and proves both settled and unsettled entries", () => {
    const cluster = new Cluster(4, { bounds });
    for (let i = 0; i < 12; i++) cluster.append(i % 4);
    expect(cluster.answers.map(({ end }) => end.type === "executed" && end.sequence)).toEqual(
      Array.from({ length: 12 }, (_, i) => i + 1),
    );
    const { archive, replica } = cluster.node(2).host;
    const verifier = new Verifier(cluster.genesis, verification);
    expect(cluster.node(2).store.batches).toBeGreaterThan(4);
    for (let sequence = 1; sequence <= 12; sequence++) {
      const [own, later] = [archive.prove(sequence), archive.prove(sequence, replica.checkpoint)];
      expect(own && verifier.flawOf(own)).toBeUndefined();
      expect(later && verifier.flawOf(later)).toBeUndefined();
      expect(own?.sequence).toBe(sequence);
    }
    expect(archive.prove(13)).toBeUndefined();
    const log = new LogVerifier(verifier, verification);
    for (let batch = 1; batch <= archive.lastCertified; batch++) {
      const { commit, body, results, executed } = archive.find(batch)!;
      expect(log.add({ commit, body, results, executed })).toBeUndefined();
    }
    expect([log.finish(), log.entries]).toEqual([undefined, 12]);
  });

  // Rule P5.
  test("recovers from a crash or power loss at any point, and keeps its log short", () => {
    const cluster = new Cluster(4, { bounds });
    for (let round = 0; round < 10; round++) {
      cluster.append(round % 4, 3);
      const place = (round + 1) % 4;
      cluster.kill(place);
      cluster.append((place + 1) % 4);
      cluster.restart(place);
      expect(cluster.node(place).host.hasForgotten).toBe(false);
    }
    const { length } = cluster.answers;
    cluster.until("every replica has every entry", () => cluster.sequences.every((sequence) => sequence === length));
    expect(length).toBe(40);
    const first = cluster.node(0).log.recovered.get(1_000)?.compacted?.index;
    expect(first).toBeGreaterThan(50);
  });

  test("that has lost its log never signs again, but keeps executing (rule P5)", () => {
    const cluster = new Cluster(4, { bounds });
    cluster.append(1, 3);
    cluster.kill(3);
    cluster.restart(3, { forgets: true });
    expect([cluster.node(3).host.hasForgotten, cluster.node(3).host.replica.isSilent]).toEqual([true, true]);
    cluster.append(1, 3);
    cluster.until("the replica has caught up", () => cluster.node(3).host.sequence === 6);
    cluster.kill(3);
    cluster.restart(3);
    expect(cluster.node(3).host.replica.isSilent).toBe(true);
  });

  test("without records neither signs nor listens until it knows that it may (rule P5)", () => {
    const cluster = new Cluster(4, { bounds });
    cluster.maySign = (place) => (place < 2 ? true : undefined);
    cluster.node(0).host.submit(requestOf("{}", 1), (answer) => void cluster.answers.push(answer));
    expect(() => cluster.until("an answer", () => cluster.answers.length > 0, 3_000)).toThrow("not within");
    expect(cluster.nodes.map(({ store }) => store.hasSigned)).toEqual([true, true, false, false]);
    cluster.maySign = (place) => place < 3;
    cluster.until("an answer", () => cluster.answers.length > 0);
    expect(cluster.nodes.map(({ host }) => host.signs)).toEqual([true, true, true, false]);
  });

  test("counts only validators that sign, and refuses at once without a quorum of them", async () => {
    const cluster = new Cluster(4, { bounds });
    cluster.append(0);
    cluster.maySign = () => false;
    cluster.restart(2, { isWiped: true });
    cluster.append(0);
    cluster.until("node3 has announced itself", () => cluster.node(0).host.peers.silent.length > 0);
    const notices = ["node3 has stopped signing, and counts towards no quorum."];
    expect(statusOf(cluster.service(0))).toMatchObject({ reachable: 3, tolerated_silent: 0, notices });
    expect(statusOf(cluster.service(2))).toMatchObject({ reachable: 3, tolerated_silent: 0, signs: false });
    cluster.kill(1);
    await expect(cluster.service(0).submit(wanted)).rejects.toMatchObject({
      code: "no_quorum",
      details: { needed: 3, reachable: 2 },
    });
  });

  test.each([1, 5, 23])("proves all %d entries after a restart, and passes them to nodes that never sign", (count) => {
    const cluster = new Cluster(4, { bounds: { checkpointEvery: 4, maxBatchesAhead: 8 } });
    cluster.append(0, count);
    const quietMs = cluster.nowMs + 50;
    cluster.until("the log has the certificate", () => cluster.nowMs > quietMs);
    for (const place of [1, 2, 3]) cluster.kill(place);
    cluster.node(0).host.replica.silence();
    cluster.round();
    cluster.restart(0);
    cluster.maySign = () => false;
    for (const place of [1, 2, 3]) cluster.restart(place, { isWiped: true });
    cluster.until("all can prove the last entry", () => cluster.nodes.every(({ host }) => host.archive.prove(count)));
    const verifier = new Verifier(cluster.genesis, verification);
    for (const { host } of cluster.nodes) {
      expect(host.signs).toBe(false);
      for (let entry = 1; entry <= count; entry++) expect(verifier.flawOf(host.archive.prove(entry)!)).toBeUndefined();
    }
  });

  test.each([BASE_LEVEL - 1, BASE_LEVEL])("logs a certificate only from the base level on: level %d", (level) => {
    const cluster = new Cluster(4, { bounds });
    cluster.level = level;
    cluster.append(0, 5);
    cluster.restart(0);
    const types = new RecordLog(cluster.node(0).log, LEDGER_GROUP).read(sha256).map(({ type }) => type);
    expect(types.includes("certified")).toBe(level === BASE_LEVEL);
  });

  // Rule D9.
  test("reports a full disk and waits for room, without delaying the others", async () => {
    const cluster = new Cluster(4, { bounds });
    const { store } = cluster.node(3);
    const refuse = (): never => {
      throw NO_ROOM;
    };
    Object.assign(store, { append: refuse, speaks: refuse });
    cluster.append(0, 12);
    const { host } = cluster.node(3);
    expect([host.refusal, host.sequence < 12]).toEqual([NO_ROOM, true]);
    await expect(cluster.service(3).submit(wanted)).rejects.toMatchObject({
      code: "disk_full",
      details: { nodes: ["node4"] },
    });

    for (const method of ["append", "markSigned"]) Reflect.deleteProperty(store, method);
    cluster.until("the replica has every entry", () => host.sequence === 12 && store.batches > 4);
    cluster.append(3);
    expect(host.refusal).toBeUndefined();
    cluster.kill(3);
    cluster.restart(3);
    expect([cluster.node(3).host.hasForgotten, cluster.node(3).host.sequence]).toEqual([false, 13]);
  });

  test("that lies is proven faulty; the others continue and keep the evidence across restarts", () => {
    const cluster = new Cluster(4, { bounds });
    cluster.append(1);
    cluster.node(0).host.misbehave(cluster.service(0, { chaos: true }).adversaries?.["equivocator"]);
    cluster.append(1, 3);
    for (const place of [1, 2, 3]) expect([...cluster.node(place).host.replica.evidence.keys()]).toEqual([0]);
    expect(cluster.sequences.slice(1)).toEqual([4, 4, 4]);
    cluster.kill(2);
    cluster.restart(2);
    expect([...cluster.node(2).host.replica.evidence.keys()]).toEqual([0]);
  });
});

describe("a saved state", () => {
  test("shortens replay at startup", () => {
    const cluster = new Cluster(1, { bounds });
    cluster.append(0, 8);
    const { store, host } = cluster.node(0);
    const before = store.stateUpTo(100);
    expect(before).toBeUndefined();
    store.saveState(6, stateAfter(cluster, 6));
    cluster.restart(0);
    expect(cluster.node(0).host.sequence).toBe(host.sequence);
    cluster.append(0);
    expect(cluster.answers.at(-1)?.end).toEqual({ type: "executed", sequence: 9 });
  });
});

function stateAfter(cluster: LedgerHosts, batches: number): Uint8Array {
  const ledger = new Ledger({
    sha256,
    initialValidators: initialValidators(1),
    program: appendProgram,
    onExecuted: () => {},
  });
  for (let batch = 1; batch <= batches; batch++) ledger.execute(cluster.node(0).host.archive.find(batch)!.body);
  return ledger.save();
}

describe("validators that switch to a successor genesis one at a time", () => {
  /** Restarts the node with an empty ledger under the genesis of this name. */
  function switchTo(cluster: Cluster, place: number, name: string): void {
    const clusterId = sha256(new TextEncoder().encode(name)).toHex();
    cluster.genesisChanges = () => ({ clusterId, sequenceBefore: 0 });
    cluster.restart(place, { isWiped: true });
  }

  function suspicionsIn({ nodes }: Cluster): string[] {
    const reasons = nodes.flatMap(({ host }) =>
      nodes.flatMap((_, peer) => [...host.replica.suspicions.of(peer).keys()]),
    );
    return reasons.filter((reason) => reason.startsWith("bad"));
  }

  test("ignore the messages of the other genesis, and suspect no honest node", () => {
    const cluster = new Cluster(4, { bounds });
    for (const name of ["second", "third"]) {
      cluster.append(0, 3);
      for (let place = 0; place < 4; place++) {
        switchTo(cluster, place, name);
        const untilMs = cluster.nowMs + 2_500;
        cluster.until("all have sent their status", () => cluster.nowMs >= untilMs);
        expect(suspicionsIn(cluster)).toEqual([]);
      }
    }
    cluster.append(0);
    expect(cluster.answers.at(-1)?.end).toMatchObject({ type: "executed", sequence: 1 });
  });
});
