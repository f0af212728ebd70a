import { describe, expect, test } from "bun:test";
import { LEADER_WAIT_MS } from "../../../../src/node/engine/consensus/ingress.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { IngressHarness, registeredHarness } from "../../../support/engine/ingress-harness.ts";

describe("an ingress", () => {
  test("registers before anything else is proposed", () => {
    const harness = new IngressHarness();
    const ticket = harness.submit("a");
    expect(harness.pump()).toEqual(["register"]);
    expect(harness.pump()).toEqual([]);
    harness.apply(harness.proposed[0]?.sequence, "registered");
    expect(harness.pump()).toEqual(["a"]);
    harness.apply(ticket.sequence, "done");
    expect(ticket.ends).toEqual(["done"]);
  });

  // Rule Q5.
  test("proposes no operation whose sender is late, but still reports the outcome of an earlier attempt", () => {
    const harness = registeredHarness();
    const sender = { isLate: false };
    const [committed, lost] = [harness.submit("committed", { sender }), harness.submit("lost", { sender })];
    harness.pump();
    const unsent = harness.submit("unsent", { sender });
    sender.isLate = true;
    harness.ingress.repropose();
    expect(harness.pump()).toEqual([]);
    harness.apply(committed.sequence, "done");
    const proposals = harness.proposed.length;
    harness.pass(LEADER_WAIT_MS + 100);
    expect([committed.ends, lost.ends, unsent.ends]).toEqual([["done"], ["outcome_unknown"], ["no_leader"]]);
    expect(harness.proposed.length).toBe(proposals);
  });

  test("retries its registration until it succeeds", () => {
    const harness = new IngressHarness();
    harness.pump();
    harness.pass(3_000);
    expect(harness.proposed.length).toBeGreaterThanOrEqual(3);
    expect(new Set(harness.proposed.map(({ sequence }) => sequence))).toEqual(new Set([1]));
    harness.pass(LEADER_WAIT_MS);
    expect(harness.ingress.isRegistered).toBe(false);
    expect(new Set(harness.proposed.map(({ sequence }) => sequence)).size).toBe(2);
    harness.apply(harness.proposed.at(-1)?.sequence, "registered");
    expect(harness.ingress.isRegistered).toBe(true);
  });

  test("registers again when the state machine does not know it, and loses no operation", () => {
    const harness = registeredHarness();
    const [a, b] = [harness.submit("a"), harness.submit("b")];
    harness.pump();
    harness.pass(200);
    harness.apply(a.sequence, "stale");
    harness.apply(b.sequence, "stale");
    expect(harness.pump()).toEqual(["register"]);
    harness.apply(harness.proposed.at(-1)?.sequence, "registered");
    expect(harness.pump()).toEqual(["a", "b"]);
    harness.apply(a.sequence, "done");
    expect([a.ends, b.ends]).toEqual([["done"], []]);
  });

  test("paces its registrations when another process has the same node id", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    const before = harness.proposed.length;
    for (let i = 0; i < 1_000; i++) {
      harness.nowMs++;
      const [command] = harness.pump();
      if (command === "register") harness.apply(harness.proposed.at(-1)?.sequence, "registered");
      else if (command === "a") harness.apply(a.sequence, "stale");
    }
    expect(harness.proposed.length - before).toBeLessThanOrEqual(24);
  });
});

describe("an operation", () => {
  test("settles once, and only on an applied outcome", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    harness.pump();
    expect(a.ends).toEqual([]);
    harness.apply(a.sequence, "done");
    harness.apply(a.sequence, "done again");
    expect(a.ends).toEqual(["done"]);
    expect(harness.ingress.outstandingCount).toBe(0);
  });

  test("is proposed once if nothing fails", () => {
    const harness = registeredHarness();
    harness.submit("a");
    expect([...harness.pump(), ...harness.pump()]).toEqual(["a"]);
    harness.pass(900);
    expect(harness.proposed).toHaveLength(2);
  });

  // Rule Q1.
  test("is proposed again after a change of leader, byte for byte under the same id", () => {
    const harness = registeredHarness();
    const [a] = [harness.submit("a"), harness.submit("b")];
    harness.pump();
    harness.apply(a.sequence, "done");
    harness.submit("c");
    harness.ingress.repropose();
    expect(harness.pump()).toEqual(["b", "c"]);
    const b = harness.proposed.filter(({ command }) => command === "b");
    expect(b.map(({ sequence, floor }) => [sequence, floor])).toEqual([
      [3, 2],
      [3, 2],
    ]);
  });

  test("is proposed again if no outcome arrives in time", () => {
    const harness = registeredHarness();
    harness.submit("a");
    harness.pump();
    harness.pass(1_100);
    expect(harness.proposed.map(({ command }) => command)).toEqual(["register", "a", "a"]);
  });

  test("that waits in the state machine is not proposed again, and settles on a later entry", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { waitMs: 30_000 });
    harness.pump();
    harness.apply(a.sequence);
    harness.ingress.repropose();
    harness.pass(20_000);
    expect(harness.proposed).toHaveLength(2);
    expect([harness.ingress.outstandingCount, harness.ingress.queuedCount]).toEqual([0, 1]);
    harness.apply(a.sequence, "granted");
    expect(a.ends).toEqual(["granted"]);
    expect(harness.ingress.queuedCount).toBe(0);
  });

  // Rule Q2.
  test("that was never proposed fails definitely if no leader appears", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    expect(a.ends).toEqual(["no_leader"]);
    expect(harness.pump()).toEqual([]);
  });

  test("that may have been proposed times out with an unknown outcome, and is cancelled", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.pump();
    harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    expect(a.ends).toEqual(["outcome_unknown"]);
    expect(harness.pump()).toEqual([`cancel ${a.sequence}`]);
    harness.apply(a.sequence, "granted after all");
    expect(a.ends).toHaveLength(1);
  });

  test("that exceeds its wait plus the grace period is answered and cancelled", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true, waitMs: 2_000 });
    harness.pump();
    harness.apply(a.sequence);
    harness.pass(11_000);
    expect(a.ends).toEqual([]);
    harness.pass(2_200);
    expect(a.ends).toEqual(["outcome_unknown"]);
    expect(harness.proposed.at(-1)?.command).toBe(`cancel ${a.sequence}`);
  });
});

describe("a refusal", () => {
  test("by a non-leader makes the operation count as never proposed", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    harness.pump();
    harness.refuse("notLeader");
    harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    expect(a.ends).toEqual(["no_leader"]);
  });

  test("is retried soon", () => {
    const harness = registeredHarness();
    harness.submit("a");
    harness.pump();
    harness.refuse("notLeader");
    harness.pass(90);
    expect(harness.proposed).toHaveLength(2);
    harness.pass(70);
    expect(harness.proposed).toHaveLength(3);
  });

  test("of one attempt does not close the other attempts", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    harness.pump();
    harness.ingress.repropose();
    harness.pump();
    harness.refuse("notLeader", harness.proposed.slice(-1));
    harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    expect(a.ends).toEqual(["outcome_unknown"]);
  });

  test("that arrives twice counts once", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    harness.pump();
    harness.ingress.repropose();
    harness.pump();
    const first = harness.proposed.slice(1, 2);
    harness.refuse("notLeader", first);
    harness.refuse("notLeader", first);
    harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    expect(a.ends).toEqual(["outcome_unknown"]);
  });

  test("for overload is definite, whether local or remote", () => {
    for (const where of ["here", "there"]) {
      const harness = registeredHarness();
      const a = harness.submit("a");
      if (where === "here") harness.answer = "overloaded";
      harness.pump();
      if (where === "there") harness.refuse("overloaded");
      expect([where, a.ends]).toEqual([where, ["limit"]]);
      harness.ingress.repropose();
      expect(harness.pump()).toEqual([]);
    }
  });

  test("for a full disk is definite, whether local or remote, and gives its reason", () => {
    for (const where of ["here", "there"]) {
      const harness = registeredHarness();
      const a = harness.submit("a");
      if (where === "here") harness.answer = "diskFull";
      harness.pump();
      if (where === "there") harness.refuse("diskFull");
      expect([where, a.ends]).toEqual([where, ["disk_full"]]);
    }
  });

  test("for a full disk fails a reserved operation only at its timeout", () => {
    const harness = registeredHarness();
    const a = harness.submit("keepalive", { reserved: true });
    harness.answer = "diskFull";
    harness.pass(LEADER_WAIT_MS - 100);
    expect(a.ends).toEqual([]);
    harness.pass(200);
    expect(a.ends).toEqual(["disk_full"]);
  });

  test("of the registration for a full disk fails the operations that wait for it", () => {
    const harness = new IngressHarness();
    harness.answer = "diskFull";
    const a = harness.submit("a");
    harness.pump();
    expect(a.ends).toEqual(["disk_full"]);
    harness.answer = "sent";
    harness.pass(200);
    harness.apply(harness.proposed.at(-1)?.sequence, "registered");
    const b = harness.submit("b");
    harness.pump();
    harness.apply(b.sequence, "done");
    expect(b.ends).toEqual(["done"]);
  });

  test("for overload does not fail an operation that may already be in a log", () => {
    const harness = registeredHarness();
    const a = harness.submit("a");
    harness.pump();
    harness.ingress.repropose();
    harness.answer = "overloaded";
    harness.pump();
    expect(a.ends).toEqual([]);
    harness.apply(a.sequence, "done");
    expect(a.ends).toEqual(["done"]);
  });

  test("for overload does not fail a reserved operation, which is retried soon", () => {
    const harness = registeredHarness();
    const a = harness.submit("keepalive", { reserved: true });
    harness.answer = "overloaded";
    harness.pump();
    harness.answer = "sent";
    harness.pass(160);
    expect(harness.proposed.map(({ command }) => command)).toEqual(["register", "keepalive", "keepalive"]);
    expect(a.ends).toEqual([]);
  });
});

describe("an abandoned operation", () => {
  test("is cancelled through the log if it may have reached it", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.pump();
    harness.ingress.abandon(a.sequence ?? 0, harness.nowMs);
    expect(harness.pump()).toEqual([`cancel ${a.sequence}`]);
    expect(harness.proposed.at(-1)?.reserved).toBe(true);
    expect(a.ends).toEqual([]);
  });

  test("is cancelled while it waits in the state machine", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true, waitMs: 60_000 });
    harness.pump();
    harness.apply(a.sequence);
    harness.ingress.abandon(a.sequence ?? 0, harness.nowMs);
    expect(harness.pump()).toEqual([`cancel ${a.sequence}`]);
    expect(harness.ingress.queuedCount).toBe(0);
  });

  test("is simply dropped if it was never sent or can hold nothing", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.ingress.abandon(a.sequence ?? 0, harness.nowMs);
    const b = harness.submit("b");
    expect(harness.pump()).toEqual(["b"]);
    harness.ingress.abandon(b.sequence ?? 0, harness.nowMs);
    expect(harness.pump()).toEqual([]);
  });

  test("is cancelled when its answer could not be delivered", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.pump();
    harness.apply(a.sequence, "granted");
    harness.ingress.undelivered(a.sequence ?? 0, harness.nowMs);
    expect(harness.pump()).toEqual([`cancel ${a.sequence}`]);
  });

  test("has its cancel retried until it is applied", () => {
    const harness = registeredHarness();
    const a = harness.submit("a", { cancellable: true });
    harness.pump();
    harness.ingress.abandon(a.sequence ?? 0, harness.nowMs);
    harness.pass(20_000);
    const cancels = harness.proposed.filter(({ command }) => command.startsWith("cancel"));
    expect(cancels.length).toBeGreaterThan(15);
    expect(new Set(cancels.map(({ sequence }) => sequence)).size).toBe(1);
    harness.apply(cancels[0]?.sequence, "cancelled");
    expect(harness.ingress.outstandingCount).toBe(0);
  });

  test("is cancelled even when more clients leave at once than there is room for cancels", () => {
    const harness = registeredHarness();
    const waiting: number[] = [];
    for (let i = 0; i < 20_000; i++) {
      const { sequence = 0 } = harness.submit("a", { cancellable: true, waitMs: 60_000 });
      harness.pump();
      harness.apply(sequence);
      waiting.push(sequence);
    }
    for (const sequence of waiting) harness.ingress.abandon(sequence, harness.nowMs);
    expect(harness.ingress.outstandingCount).toBe(20_000);
    const cancelled = new Set<string>();
    while (harness.ingress.outstandingCount > 0) {
      const before = harness.proposed.length;
      expect(harness.pump().length).toBeGreaterThan(0);
      // Keepalives still find room.
      if (before < 21_000) expect(harness.submit("keepalive", { reserved: true }).sequence).toBeDefined();
      for (const { command, sequence } of harness.proposed.slice(before)) {
        cancelled.add(command);
        harness.apply(sequence, "cancelled");
      }
    }
    for (const sequence of waiting) expect(cancelled.has(`cancel ${sequence}`)).toBe(true);
  });
});

describe("the floor", () => {
  test("is the lowest operation that has not been seen applied", () => {
    const harness = registeredHarness();
    const [a, b] = [harness.submit("a"), harness.submit("b")];
    harness.pump();
    expect(harness.proposed.map(({ floor }) => floor)).toEqual([1, 2, 2]);
    harness.apply(b.sequence, "done");
    harness.submit("c");
    harness.apply(a.sequence, "done");
    harness.submit("d");
    harness.pump();
    expect(harness.proposed.slice(3).map(({ floor }) => floor)).toEqual([2, 4]);
  });

  test("is an operation's own sequence when nothing else is outstanding", () => {
    const harness = registeredHarness();
    for (let i = 0; i < 10; i++) {
      const a = harness.submit("a");
      harness.pump();
      expect(harness.proposed.at(-1)?.floor).toBe(a.sequence);
      harness.apply(a.sequence, "done");
    }
  });

  test("is not held back by operations that wait in the state machine", () => {
    const harness = registeredHarness();
    const waiter = harness.submit("a", { waitMs: 60_000 });
    harness.pump();
    harness.apply(waiter.sequence);
    const b = harness.submit("b");
    harness.pump();
    expect(harness.proposed.at(-1)?.floor).toBe(b.sequence);
  });

  test("is held by one operation without an outcome only until the window is full", () => {
    const harness = registeredHarness();
    harness.submit("stuck", { reserved: true });
    harness.pump();
    let refused = 0;
    for (let i = 0; i < limits.maxOperationWindow; i++) {
      const { sequence, ends } = harness.submit("a");
      if (sequence === undefined) {
        refused++;
        expect(ends).toEqual(["limit"]);
        continue;
      }
      harness.pump();
      harness.apply(sequence, "done");
    }
    expect(refused).toBeWithin(limits.maxOperationWindow * 0.1 - 2, limits.maxOperationWindow * 0.1 + 2);
    expect(harness.submit("release", { reserved: true }).sequence).toBeDefined();
  });
});

describe("an ingress under load", () => {
  // Rule R9.
  test("refuses ordinary operations at 90% of the limit, and accepts reserved ones up to it", () => {
    const harness = registeredHarness();
    let taken = 0;
    while (harness.submit("a").sequence !== undefined) taken++;
    expect(taken).toBe(Math.ceil(nodeLimits.maxOutstandingOperations * 0.9));
    while (harness.submit("release", { reserved: true }).sequence !== undefined) taken++;
    expect(taken).toBe(nodeLimits.maxOutstandingOperations);
    expect(harness.submit("b").ends).toEqual(["limit"]);
  });

  test("refuses an operation too large for a frame, and continues", () => {
    const harness = registeredHarness();
    expect(harness.submit("x".repeat(nodeLimits.maxProposalBytes)).ends).toEqual(["limit"]);
    expect(harness.submit("a").sequence).toBe(2);
    expect(harness.pump()).toEqual(["a"]);
  });

  test("retains no operation that ended while there was no leader", () => {
    const harness = new IngressHarness();
    for (let i = 0; i < 3; i++) {
      for (let j = 0; j < 1_000; j++) harness.ingress.abandon(harness.submit("a").sequence ?? 0, harness.nowMs);
      for (let j = 0; j < 1_000; j++) harness.submit("b");
      harness.pass(LEADER_WAIT_MS + 100, { leader: false });
    }
    expect(harness.ingress.outstandingCount).toBe(0);
    harness.register();
    expect(harness.pump()).toEqual([]);
    expect(keptOperations(harness.ingress)).toBe(0);
  });

  test("proposes at most once per turn while the leader accepts nothing", () => {
    const harness = registeredHarness();
    harness.submit("a");
    harness.answer = "unsent";
    expect([...harness.pump(), ...harness.pump()]).toEqual(["a", "a"]);
    harness.answer = "sent";
    expect([...harness.pump(), ...harness.pump()]).toEqual(["a"]);
  });
});

/** Counts the items in all of the ingress's collections, regardless of their names. */
function keptOperations(ingress: object): number {
  let kept = 0;
  for (const value of Object.values(ingress)) {
    if (value instanceof Map || value instanceof Set) kept += value.size;
    else if (Array.isArray(value)) kept += value.length;
  }
  return kept;
}

test("an operation reports its wait once, even if it is proposed again", () => {
  const harness = registeredHarness();
  let notices = 0;
  const sequence = harness.ingress.submit("subscribe", 0, { waitMs: 1_000 }, undefined, () => notices++);
  harness.pump();
  expect(notices).toBe(0);
  harness.apply(sequence);
  harness.ingress.outcomesSkipped(0);
  expect(harness.pump()).toEqual(["subscribe"]);
  harness.apply(sequence);
  expect(notices).toBe(1);
});
