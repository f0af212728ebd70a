/** Scripted scenarios for bugs that the simulator found. test/simulation/README.md lists those in other files. */
import { describe, expect, test } from "bun:test";
import { CacheHosts } from "../../support/cache/cache-hosts.ts";
import { PbftCluster, testBounds } from "../../support/ledger/pbft-cluster.ts";
import { acquirePermits, Harness, owner } from "../core/locks/harness.ts";
import { contentOf, restoreInto } from "../core/locks/snapshots.ts";

test("a retried permit request gets the same fields in the same order after a restore (rule Q1)", () => {
  const retry = (isRestored: boolean): string => {
    const locks = new Harness();
    const command = acquirePermits("x", "2/3", owner("a"));
    locks.run(command, { idempotencyKey: "k" });
    if (isRestored) restoreInto(locks.machine, contentOf(locks.machine));
    return JSON.stringify(locks.run(command, { idempotencyKey: "k" }));
  };
  expect(retry(false)).toContain("permitsGranted");
  expect(retry(true)).toBe(retry(false));
});

describe("a cache node", () => {
  test("that skips an epoch, as after a snapshot, gives up its membership (rule C4)", () => {
    const cluster = new CacheHosts(3);
    const host = cluster.hosts[2]!;
    const roster = cluster["roster"];
    expect(host.hasLease).toBe(true);
    host.rosterChanged({ ...roster, epoch: roster.epoch + 2 });
    host.turn();
    expect(host.hasLease).toBe(false);
  });

  test("that has just joined stays a member (rule C2)", () => {
    const cluster = new CacheHosts(3);
    const { epoch } = cluster["roster"];
    cluster.restart(3);
    cluster.pass(10_000);
    expect(cluster.hosts[2]!.hasLease).toBe(true);
    // One epoch excludes the old process, and one admits the new one.
    expect(cluster["roster"].epoch).toBe(epoch + 2);
  });
});

describe("a ledger replica", () => {
  test("keeps what it signs in the turn that rewrites its records (rule D3)", () => {
    const cluster = new PbftCluster(4);
    const node = cluster.node(2);
    cluster.passes = () => false;
    cluster.submit(2, "one");
    node.replica.renew();
    cluster.settle();
    const renewal = node.records.findLastIndex(({ type }) => type === "renewal");
    expect(renewal).not.toBe(-1);
    cluster.restart(2, { records: node.records.slice(renewal) });
    expect(cluster.submit(2, "two")).toBe(2);
  });

  test("does not reuse the number of a bundle that only a decided batch records (rule D3)", () => {
    const cluster = new PbftCluster(4);
    const node = cluster.node(2);
    cluster.submit(2, "one");
    cluster.settle();
    node.replica.renew();
    cluster.settle();
    const renewal = node.records.findLastIndex(({ type }) => type === "renewal");
    cluster.restart(2, { records: node.records.slice(renewal) });
    expect(cluster.submit(2, "two")).toBe(2);
  });

  test("keeps signing if it leaves its view before its own proposal is durable (rule P5)", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ to }) => to !== 0;
    cluster.submit(1, "one");
    cluster.pass(1_500);
    const missed = cluster.sent.filter(({ to }) => to === 0);
    const { replica } = cluster.node(0);
    cluster.deliver(missed.find(({ message }) => message.type === "bundle")!);
    const effects = replica.takeEffects();
    const proposal = effects.messages.find(({ message }) => message.type === "prePrepare")!;
    for (const each of missed) if (each.message.type === "viewChange") cluster.deliver(each);
    expect(replica.view).toBe(1);
    replica.persisted(effects);
    cluster.deliver({ from: 2, to: 0, message: proposal.message });
    expect(replica.isSilent).toBe(false);
  });

  test("that has missed a bundle still has room for all that its sender may have pending (rule P8)", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ to }) => to !== 3;
    cluster.submit(1, "missed");
    cluster.settle();
    cluster.passes = ({ message }) => message.type === "bundle";
    for (let i = 0; i < testBounds.maxPendingBundles; i++) cluster.submit(1, `${i}`);
    cluster.settle();
    expect(cluster.node(3).replica.kept.bundles).toBe(testBounds.maxPendingBundles);
  });

  test("forwards a bundle that the primary missed, although other bundles make progress (rule P8)", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to, message }) => !(message.type === "bundle" && from === 3 && to === 0);
    cluster.submit(3, "missed");
    for (let i = 0; i < 18; i++) {
      cluster.submit(1, `${i}`);
      cluster.pass(50);
    }
    expect(cluster.executed(0)).toContain("missed");
    expect(cluster.node(0).replica.view).toBe(0);
  });
});
