import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { LockOutcome } from "../../../../src/core/locks/state.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { Harness, NODE1, once, owner, session } from "./harness.ts";
import { encodeEntry, type RandomEntry, logOfLevel } from "./random-log.ts";
import { contentOf, restoreInto } from "./snapshots.ts";

const SEEDS = 40;
const ENTRIES = 400;
/** Small limits, so that the logs reach them. */
const tight = { ...limits, maxHolds: 9, maxWaiters: 12, maxIdempotencyKeys: 9, maxExpiriesPerEntry: 3 };

function applyAll(machine: ControlMachine, log: readonly RandomEntry[], from = 0): ControlMachine {
  for (const [i, entry] of log.entries()) machine.apply(encodeEntry(entry, from + i + 1), () => {});
  return machine;
}

/** Applies the log to all machines and expects identical behaviour. */
function expectSame(machines: readonly ControlMachine[], log: readonly RandomEntry[], from: number): void {
  const [first, ...others] = machines.map((machine) => ({ machine, told: [] as LockOutcome[] }));
  for (const [i, entry] of log.entries()) {
    const index = from + i + 1;
    for (const { machine, told } of [first!, ...others]) {
      told.length = 0;
      machine.apply(encodeEntry(entry, index), (outcome) => told.push(outcome));
    }
    for (const { machine, told } of others) {
      expect(told).toEqual(first!.told);
      // Compare JSON, because a retry must get the same field order too.
      expect(JSON.stringify(told)).toBe(JSON.stringify(first!.told));
      expect(machine.stateHash()).toBe(first!.machine.stateHash());
      expect(machine.nextDeadlineMs()).toBe(first!.machine.nextDeadlineMs());
      if (index % 7 !== 0) continue;
      expect(machine.digest()).toBe(first!.machine.digest());
      expect(viewsOf(machine)).toEqual(viewsOf(first!.machine));
    }
  }
}

function viewsOf(machine: ControlMachine): unknown {
  const locks = machine.locks.page({ prefix: "", after: "", limit: 100 });
  const semaphores = ["p0", "p1"].map((name) => machine.locks.semaphore(name));
  const { appliedIndex, leaseTimeMs, undecodable } = machine;
  const { counts } = machine.locks;
  const edges = machine.locks.waitForGraph(1_000);
  return {
    locks,
    semaphores,
    sessions: machine.locks.sessions(0, 100),
    edges,
    counts,
    appliedIndex,
    leaseTimeMs,
    undecodable,
  };
}

describe("a restored machine", () => {
  // Rule R7.
  test("behaves exactly like the original, regardless of its previous state", () => {
    for (const seed of variedSeeds(1, SEEDS)) {
      const random = new Prng(seed);
      const bounds = random.chance(0.5) ? tight : limits;
      const log = logOfLevel(seed, ENTRIES);
      // The first entry raises the level, and no snapshot is written before it.
      const cut = 1 + random.int(log.length - 1);
      const original = applyAll(new ControlMachine(bounds), log.slice(0, cut));
      const content = contentOf(original);
      const fresh = restoreInto(new ControlMachine(bounds), content, 1 + random.int(content.length + 1));
      const other = restoreInto(applyAll(new ControlMachine(bounds), logOfLevel(seed + 1_000, 200)), content);
      expect(fresh.digest()).toBe(original.digest());
      expect(viewsOf(fresh)).toEqual(viewsOf(original));
      expect(contentOf(fresh)).toEqual(content);
      expectSame([original, fresh, other], log.slice(cut), cut);
      // A restored machine writes the same bytes as one that applied the whole log.
      expect(contentOf(fresh)).toEqual(contentOf(original));
      expect(contentOf(other)).toEqual(contentOf(original));
    }
  });

  /** Restores the harness's twin from a snapshot of its machine. Later entries must keep both equal. */
  function restoredTwin(h: Harness): ControlMachine {
    return restoreInto(h.twin, contentOf(h.machine));
  }

  function expectTwins(h: Harness): void {
    expect(h.twin.digest()).toBe(h.machine.digest());
    expect(h.twin.stateHash()).toBe(h.machine.stateHash());
    expect(contentOf(h.twin)).toEqual(contentOf(h.machine));
  }

  test("answers a repeated proposal from its window without executing it (rule Q1)", () => {
    const h = new Harness();
    h.acquire("x", owner("a"), { envelope: { sequence: 40, idempotencyKey: "k" } });
    const machine = restoreInto(new ControlMachine(), contentOf(h.machine));
    const told: LockOutcome[] = [];
    const again = h.log.at(-1)!;
    machine.apply({ ...again, index: again.index + 1 }, (outcome) => told.push(outcome));
    expect(told).toEqual([{ ingress: NODE1, sequence: 40, result: h.resultOf(40)! }]);
    expect(machine.locks.counts.holds).toBe(1);
  });

  test("answers a repeated request for permits with identical JSON", () => {
    const h = new Harness();
    h.permits("p", "2/3", owner("a"), { envelope: { sequence: 40 } });
    const machine = restoreInto(new ControlMachine(), contentOf(h.machine));
    const again = h.log.at(-1)!;
    const told: LockOutcome[] = [];
    machine.apply({ ...again, index: again.index + 1 }, (outcome) => told.push(outcome));
    expect(JSON.stringify(told[0]?.result)).toBe(JSON.stringify(h.resultOf(40)));
  });

  test("issues larger tokens than before (rule L2)", () => {
    const h = new Harness();
    const token = h.token("x", owner("a"));
    restoredTwin(h);
    h.release("x", owner("a"));
    expect(h.token("x", owner("b"))).toBe(token + 1);
    expect(h.twin.locks.view("x").fencingToken).toBe(token + 1);
    expectTwins(h);
  });

  // Rule R7.
  test("releases the holds of a multi-lock in grant order", () => {
    const h = new Harness();
    const sequence = h.next();
    h.acquireAll(["z", "x", "y"], once("m"), { envelope: { sequence } });
    for (const lock of ["x", "y", "z"]) h.wait(lock, owner(`w${lock}`));
    restoredTwin(h);
    h.cancel(sequence);
    const granted = h.last.flatMap(({ result }) => (result?.type === "granted" ? [result.lock] : []));
    expect(granted).toEqual(["z", "x", "y"]);
    expectTwins(h);
  });

  test("keeps the serial of an expired key whose hold still exists", () => {
    const h = new Harness();
    h.open("s", limits.maxTtlMs);
    h.acquire("x", session("s"), { envelope: { idempotencyKey: "k" } });
    h.nowMs = limits.idempotencyKeyKeepMs + 1;
    h.entry("time");
    restoredTwin(h);
    expectTwins(h);
    h.release("x", session("s"));
    expectTwins(h);
  });

  // Rule R7.
  test("reports the same deadlock cycle for a claimant that waits for several semaphores", () => {
    const h = new Harness();
    h.permits("p", "2/2", owner("h"));
    h.permits("q", "2/2", owner("h"));
    h.waitPermits("q", "1/2", owner("stands first in q"));
    h.acquire("x", owner("w"));
    for (const [semaphore, share] of [
      ["p", "1/2"],
      ["q", "1/2"],
      ["q", "2/2"],
    ] as const) {
      h.waitPermits(semaphore, share, owner("w"));
    }
    restoredTwin(h);
    expectTwins(h);
    expect(h.acquire("x", owner("h"), { waitMs: 1_000 })).toMatchObject({
      code: "deadlock",
      cycle: [{}, { lock: "p" }],
    });
    expectTwins(h);
  });

  // Rule R7.
  test("writes the same bytes regardless of the order in which nodes registered", () => {
    const h = new Harness();
    h.register(77, "node0");
    h.register(78, "node0");
    restoredTwin(h);
    expectTwins(h);
    const other = new ControlMachine();
    const [level, node1, ...node0] = h.log;
    for (const [i, entry] of [level!, ...node0, node1!].entries()) other.apply({ ...entry, index: i + 1 }, () => {});
    // Skip the state hash, which differs between histories.
    expect(contentOf(other).slice(34)).toEqual(contentOf(h.machine).slice(34));
  });
});

describe("an observer of a lock", () => {
  test("is notified by a restore, even if the lock is free", () => {
    const h = new Harness();
    h.acquire("x", owner("a"));
    const machine = new ControlMachine();
    const seen: string[] = [];
    const end = machine.locks.observe("x", () => seen.push(`x ${machine.locks.view("x").holders.length}`));
    machine.locks.observe("y", () => seen.push("y"));
    const restoration = machine.restore();
    restoration.take(contentOf(h.machine));
    expect(seen).toEqual([]);
    restoration.finish();
    expect(seen).toEqual(["x 1", "y"]);
    end();
    restoreInto(machine, contentOf(h.machine));
    expect(seen).toEqual(["x 1", "y", "y"]);
  });
});

describe("a snapshot piece", () => {
  // Rule D10.
  test("never exceeds a chunk, even with long lists of operations, positions or names", () => {
    const h = new Harness();
    h.open("s");
    for (let i = 0; i < 3_000; i++) h.acquire(`${"long-name-".repeat(20)}${i}`, session("s"));
    h.acquire("hot", owner("a"));
    for (let i = 0; i < 3_000; i++) h.wait("hot", once(`w${i}`));
    for (let i = 0; i < 3_000; i++) h.wait("hot", owner("b"));
    h.run({ type: "closeSession", session: "s" });
    const pieces = [...h.machine.snapshot()];
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThanOrEqual(limits.maxSnapshotChunkBytes);
    expect(pieces.length).toBeGreaterThan(10);
    expect(restoreInto(h.twin, contentOf(h.machine), 1_000).digest()).toBe(h.machine.digest());
  });
});

/** Raises the generation of both machines, as a cluster restore does. */
function raised(h: Harness): void {
  for (const machine of [h.machine, h.twin]) {
    const restored = restoreInto(new ControlMachine(), contentOf(machine));
    restored.raiseGeneration(0);
    restoreInto(machine, contentOf(restored));
  }
}

describe("raising the generation", () => {
  // Rule L2.
  test("renews the token when a holder re-enters or a reader joins", () => {
    const h = new Harness();
    h.acquire("x", owner("a"));
    const shared = h.token("r", owner("a"), { mode: "shared" });
    h.permits("p", "1/2", owner("a"));
    raised(h);
    const floor = 2 ** 40;
    // Tokens stay unchanged until a request touches the lock.
    expect([h.machine.locks.view("x").fencingToken, h.machine.locks.view("r").fencingToken]).toEqual([
      shared - 1,
      shared,
    ]);
    expect(h.token("x", owner("a"))).toBe(floor + 1);
    expect(h.token("x", owner("a"))).toBe(floor + 1);
    expect(h.token("r", owner("b"), { mode: "shared" })).toBe(floor + 2);
    expect(h.token("r", owner("c"), { mode: "shared" })).toBe(floor + 2);
    expect(h.permits("p", "1/2", owner("a"))).toMatchObject({ fencingToken: floor + 3 });
    expect(h.permits("p", "1/2", owner("a"))).toMatchObject({ fencingToken: floor + 3 });
    expect([h.twin.digest(), h.twin.stateHash()]).toEqual([h.machine.digest(), h.machine.stateHash()]);
    // A reader from before the restore may release with its old token.
    expect(h.release("r", owner("b"), floor + 1)).toMatchObject({ code: "stale_token" });
    expect(h.release("r", owner("a"), shared)).toMatchObject({ type: "released" });
    expect(h.release("x", owner("a"), shared - 1)).toMatchObject({ code: "stale_token", highest: floor + 1 });
    expect(restoreInto(h.twin, contentOf(h.machine)).digest()).toBe(h.machine.digest());
  });

  // Rule L2.
  test("yields larger tokens, survives a snapshot and changes the hash", () => {
    const h = new Harness();
    const before = h.token("x", owner("a"));
    const [made, again] = [0, 1].map(() => {
      const machine = restoreInto(new ControlMachine(), contentOf(h.machine));
      expect(machine.raiseGeneration(0)).toBeUndefined();
      return machine;
    });
    expect(contentOf(made!)).toEqual(contentOf(again!));
    expect(made!.stateHash()).not.toBe(h.machine.stateHash());
    restoreInto(h.machine, contentOf(made!));
    expect(h.machine.generation).toBe(1);
    expect(h.machine.locks.view("x").fencingToken).toBe(before);
    expect(h.token("y", owner("b"))).toBe(2 ** 40 + 1);
    h.release("x", owner("a"));
    expect(h.token("x", owner("b"))).toBe(2 ** 40 + 2);
  });

  test("uses the day's generation or the next one, and a wrong clock cannot exhaust them", () => {
    const generation = (wallMs: number, before = 0): number => {
      const machine = new ControlMachine();
      for (let i = 0; i < before; i++) machine.raiseGeneration(0);
      machine.raiseGeneration(wallMs);
      return machine.generation;
    };
    const day = Date.UTC(2026, 11, 31, 23, 59);
    expect([generation(day), generation(day, 500), generation(0), generation(-1)]).toEqual([364, 501, 1, 1]);
    expect(generation(Date.UTC(9_999, 0, 1))).toBe(limits.maxGenerations - 1_024);
  });

  // Rule L2.
  test("is refused if tokens would no longer be safe integers", () => {
    const { machine } = new Harness();
    for (let i = 1; i < limits.maxGenerations; i++) expect(machine.raiseGeneration(0)).toBeUndefined();
    const before = machine.stateHash();
    expect(machine.raiseGeneration(0)).toEqual({ type: "error", code: "limit", limit: "maxGenerations" });
    expect(machine.generation).toBe(limits.maxGenerations - 1);
    expect(machine.stateHash()).toBe(before);
    expect(Number.isSafeInteger(limits.maxGenerations * 2 ** 40 - 1)).toBe(true);
    expect(restoreInto(new ControlMachine(), contentOf(machine)).generation).toBe(machine.generation);
  });
});
