import { describe, expect, test } from "bun:test";
import { errorOf, Harness, once, owner, session, tokensOf } from "./harness.ts";
import { CORRECTIONS_LEVEL } from "../../../support/levels.ts";

const waiting = { waitMs: 10_000 };

function heldBy(h: Harness, locks: string): Record<string, string> {
  return Object.fromEntries(locks.split("").map((lock) => [lock, h.holders(lock).join()]));
}

describe("a multi-lock (L6)", () => {
  test("gets all its locks in one entry, in request order, each with its own token", () => {
    const h = new Harness();
    const result = h.acquireAll(["b", "a/shared"], owner("c"), { ttlMs: 5_000 });
    const grant = { type: "granted" as const, owner: "c", principalId: "owner:c", expiresInMs: 5_000 };
    expect(result).toEqual({
      type: "grantedAll",
      grants: [
        { ...grant, lock: "b", mode: "exclusive", fencingToken: 1 },
        { ...grant, lock: "a", mode: "shared", fencingToken: 2 },
      ],
    });
    expect(heldBy(h, "ab")).toEqual({ a: "c", b: "c" });
  });

  test("that does not wait gets no lock if one is held, and reports that lock and its holders", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.acquire("c", owner("y"));
    expect(h.acquireAll(["a", "b", "c"], owner("m"))).toEqual({
      type: "error",
      code: "lock_held",
      lock: "b",
      holders: [{ owner: "x", mode: "exclusive", heldForMs: 0, expiresInMs: 30_000 }],
    });
    expect(heldBy(h, "abc")).toEqual({ a: "", b: "x", c: "y" });
    expect(h.machine.locks.counts).toMatchObject({ locks: 2, waiters: 0 });
  });

  // Rule L6.
  test("holds nothing while it waits, and gets all when the last becomes free", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    h.acquire("c", owner("y"));
    const m = h.waitAll(["a", "b", "c"], owner("m"));
    h.release("a", owner("x"));
    expect(heldBy(h, "abc")).toEqual({ a: "", b: "", c: "y" });
    h.release("c", owner("y"));
    expect(tokensOf(h.resultOf(m))).toEqual([3, 4, 5]);
    expect(heldBy(h, "abc")).toEqual({ a: "m", b: "m", c: "m" });
    expect(h.machine.locks.counts.waiters).toBe(0);
  });

  // Rule L6.
  test("is not overtaken by a conflicting request, even on a free lock", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.waitAll(["a", "b"], owner("m"));
    const later = h.wait("a", owner("y"));
    const reader = h.wait("a", owner("z"), { mode: "shared" });
    expect(h.acquire("a", owner("u"))).toEqual({ type: "error", code: "lock_held", lock: "a", holders: [] });
    h.release("b", owner("x"));
    expect(heldBy(h, "ab")).toEqual({ a: "m", b: "m" });
    h.release("a", owner("m"));
    expect(errorOf(h.resultOf(later))).toBe("granted");
    h.release("a", owner("y"));
    expect(errorOf(h.resultOf(reader))).toBe("granted");
  });

  test("that is blocked elsewhere lets readers pass on a lock that it wants shared", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.waitAll(["a/shared", "b"], owner("m"));
    expect(errorOf(h.acquire("a", owner("y"), { mode: "shared" }))).toBe("granted");
    const writer = h.wait("a", owner("w"));
    expect(errorOf(h.acquire("a", owner("z"), { mode: "shared" }))).toBe("lock_held");
    h.release("b", owner("x"));
    expect(heldBy(h, "ab")).toEqual({ a: "y,m", b: "m" });
    h.release("a", owner("y"));
    h.release("a", owner("m"));
    expect(errorOf(h.resultOf(writer))).toBe("granted");
  });

  test("is granted together with other readers and shares their token", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    const reader = h.wait("a", owner("r"), { mode: "shared" });
    const m = h.waitAll(["a/shared", "b"], owner("m"));
    h.release("a", owner("x"));
    const shared = h.resultOf(reader);
    expect(shared?.type === "granted" && shared.fencingToken).toBe(tokensOf(h.resultOf(m))[0] as number);
    expect(heldBy(h, "ab")).toEqual({ a: "r,m", b: "m" });
  });

  test("queues after earlier waiters", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    const first = h.wait("a", owner("y"));
    const m = h.waitAll(["a", "b"], owner("m"));
    h.release("a", owner("x"));
    expect(errorOf(h.resultOf(first))).toBe("granted");
    expect(h.resultOf(m)).toBeUndefined();
    h.release("a", owner("y"));
    expect(errorOf(h.resultOf(m))).toBe("grantedAll");
  });

  test("unblocks later waiters on each of its locks when its wait ends", () => {
    const h = new Harness();
    h.acquire("c", owner("x"));
    const m = h.waitAll(["a", "b", "c"], owner("m"));
    const one = h.wait("a", owner("y"));
    const all = h.waitAll(["a", "b"], owner("z"));
    h.cancel(m);
    expect(errorOf(h.resultOf(one))).toBe("granted");
    h.release("a", owner("y"));
    expect(errorOf(h.resultOf(all))).toBe("grantedAll");
  });

  test("is listed as a new holder in the result of a release", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    h.waitAll(["a/shared", "b"], owner("m"));
    h.wait("a", owner("y"), { mode: "shared" });
    expect(h.release("a", owner("x"))).toMatchObject({ grantedTo: ["m", "y"] });
  });

  test("of 64 locks is granted in the entry that frees the last one", () => {
    const h = new Harness();
    const names = Array.from({ length: 64 }, (_, i) => `l${i}`);
    names.forEach((name, i) => h.acquire(name, owner(`o${i}`)));
    const m = h.waitAll(names, owner("m"));
    names.forEach((name, i) => {
      expect(h.resultOf(m)).toBeUndefined();
      h.release(name, owner(`o${i}`));
    });
    expect(tokensOf(h.resultOf(m))).toHaveLength(64);
  });
});

describe("a waiting multi-lock (L6, L7)", () => {
  test("names the first unavailable lock when it times out", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.acquire("c", owner("y"));
    const m = h.waitAll(["a", "b", "c"], owner("m"), { waitMs: 1_000 });
    h.time(1_000);
    expect(h.resultOf(m)).toEqual({
      type: "error",
      code: "lock_held",
      lock: "b",
      holders: [{ owner: "x", mode: "exclusive", heldForMs: 1_000, expiresInMs: 29_000 }],
    });
    expect(h.machine.locks.counts).toMatchObject({ locks: 2, waiters: 0 });
  });

  test("leaves every queue and gets nothing when its session ends", () => {
    const h = new Harness();
    h.open("s1");
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], session("s1"));
    h.run({ type: "closeSession", session: "s1" });
    h.release("b", owner("x"));
    expect(errorOf(h.resultOf(m))).toBe("session_expired");
    expect(heldBy(h, "ab")).toEqual({ a: "", b: "" });
  });

  test("survives a restart of its node only if it has a session", () => {
    const h = new Harness();
    h.open("s1");
    h.register(2, "node2");
    h.acquire("b", owner("x"), { envelope: { ingress: 2 } });
    h.waitAll(["a", "b"], session("s1"));
    const m = h.waitAll(["b", "c"], owner("m"));
    h.register(3, "node1");
    expect(errorOf(h.resultOf(m))).toBe("cancelled");
    h.run({ type: "release", lock: "b", holder: owner("x"), fencingToken: undefined }, { ingress: 3 });
    expect(heldBy(h, "abc")).toEqual({ a: "session-1", b: "session-1", c: "" });
  });

  test("releases every lock when it is cancelled after the grant", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], once("r1"));
    const next = h.wait("a", owner("y"));
    h.release("b", owner("x"));
    h.cancel(m);
    expect(heldBy(h, "ab")).toEqual({ a: "y", b: "" });
    expect(errorOf(h.resultOf(next))).toBe("granted");
  });

  test("releases only its own new holds when an immediate grant is cancelled", () => {
    const h = new Harness();
    h.acquire("a", owner("c"));
    const sequence = h.next();
    h.acquireAll(["a", "b", "d", "e"], owner("c"), { envelope: { sequence } });
    h.acquire("d", owner("c"));
    h.release("e", owner("c"));
    h.cancel(sequence);
    expect(heldBy(h, "abde")).toEqual({ a: "c", b: "", d: "c", e: "" });
  });
});

describe("a lock that the claimant already holds (L5, L6)", () => {
  test("is re-entered with its token, ahead of its waiters", () => {
    const h = new Harness();
    const token = h.token("a", owner("c"));
    h.wait("a", owner("x"));
    expect(tokensOf(h.acquireAll(["a", "b"], owner("c")))).toEqual([token, token + 1]);
  });

  test("is renewed when the rest is granted, and its lease never shrinks", () => {
    const h = new Harness();
    h.acquire("a", owner("c"), { ttlMs: 20_000 });
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], owner("c"), { ttlMs: 5_000 });
    h.release("b", owner("x"));
    const result = h.resultOf(m);
    expect(result?.type === "grantedAll" && result.grants.map((grant) => grant.expiresInMs)).toEqual([20_000, 5_000]);
  });

  test("stays exclusive if shared is requested", () => {
    const h = new Harness();
    h.acquire("a", owner("c"));
    const result = h.acquireAll(["a/shared", "b"], owner("c"));
    expect(result?.type === "grantedAll" && result.grants.map((grant) => grant.mode)).toEqual([
      "exclusive",
      "exclusive",
    ]);
  });

  test("is upgraded for a sole reader, at once and after a wait", () => {
    const h = new Harness();
    const [first] = tokensOf(h.acquireAll(["a/shared"], owner("c")));
    expect(tokensOf(h.acquireAll(["a", "b/shared"], owner("c")))[0]).toBeGreaterThan(first as number);
    h.acquire("d", owner("x"));
    const m = h.waitAll(["b", "d"], owner("c"));
    h.release("d", owner("x"));
    expect(tokensOf(h.resultOf(m))).toHaveLength(2);
    expect(h.machine.locks.view("b").mode).toBe("exclusive");
  });

  test("fails immediately with upgrade_conflict if there are other readers", () => {
    const h = new Harness();
    h.acquire("b", owner("c"), { mode: "shared" });
    h.acquire("b", owner("x"), { mode: "shared" });
    h.acquire("a", owner("y"));
    expect(h.acquireAll(["a", "b"], owner("c"), waiting)).toEqual({
      type: "error",
      code: "upgrade_conflict",
      lock: "b",
      holders: [{ owner: "x", mode: "shared", heldForMs: 0, expiresInMs: 30_000 }],
    });
  });

  test("stays held during the wait, and can be released without losing the position", () => {
    const h = new Harness();
    h.acquire("a", owner("c"));
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], owner("c"));
    h.release("a", owner("c"));
    h.wait("a", owner("y"));
    expect(heldBy(h, "ab")).toEqual({ a: "", b: "x" });
    h.release("b", owner("x"));
    expect(errorOf(h.resultOf(m))).toBe("grantedAll");
  });

  test("answers a separate wait for that lock in the step of the grant", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], owner("c"));
    const reader = h.wait("b", owner("c"), { mode: "shared" });
    h.release("b", owner("x"));
    expect(errorOf(h.resultOf(m))).toBe("grantedAll");
    expect(h.resultOf(reader)).toMatchObject({ type: "granted", mode: "exclusive" });
  });
});

describe("a claimant that waits for a lock twice (L5, L6)", () => {
  test("gets its second multi-lock when the first ends, ahead of a reader that its own hold blocks", () => {
    const h = new Harness();
    h.acquire("l", owner("c"));
    h.acquire("m", owner("z"));
    h.acquire("n", owner("y"));
    const first = h.waitAll(["l", "m"], owner("c"));
    h.wait("l", owner("d"), { mode: "shared" });
    const second = h.waitAll(["l/shared", "n"], owner("c"));
    h.release("n", owner("y"));
    expect(h.resultOf(second)).toBeUndefined();
    h.cancel(first);
    expect(errorOf(h.resultOf(second))).toBe("grantedAll");
  });

  test("gets one hold for a shared multi-lock and a shared single request", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    const m = h.waitAll(["a/shared"], owner("c"));
    const alone = h.wait("a", owner("c"), { mode: "shared" });
    h.release("a", owner("x"));
    expect([h.resultOf(m), h.resultOf(alone)].map(errorOf)).toEqual(["grantedAll", "granted"]);
    expect(heldBy(h, "a")).toEqual({ a: "c" });
    expect(h.machine.locks.counts.holds).toBe(1);
  });
});

describe("a repeated multi-lock request (L6, Q1)", () => {
  test("joins the existing wait, regardless of lock order", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    const m = h.waitAll(["a", "b"], owner("c"));
    h.wait("a", owner("y"));
    const again = h.waitAll(["b", "a"], owner("c"));
    expect(h.machine.locks.counts.waiters).toBe(3);
    h.release("b", owner("x"));
    expect(h.resultOf(again)).toEqual(h.resultOf(m) as never);
    h.cancel(m);
    expect(heldBy(h, "ab")).toEqual({ a: "c", b: "c" });
  });

  test("queues separately if a mode differs", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.waitAll(["a", "b"], owner("c"));
    h.waitAll(["a/shared", "b"], owner("c"));
    expect(h.machine.locks.counts.waiters).toBe(4);
  });

  test("gets the same grants with the same key, and cancelling one attempt does not release them", () => {
    const h = new Harness();
    const key = { idempotencyKey: "k" };
    const sequence = h.next();
    const first = h.acquireAll(["a", "b"], once("r1"), { envelope: { ...key, sequence } });
    expect(h.acquireAll(["a", "b"], once("r2"), { envelope: key })).toEqual(first as never);
    h.cancel(sequence);
    expect(heldBy(h, "ab")).toEqual({ a: "node1", b: "node1" });
    expect(errorOf(h.acquireAll(["a"], once("r3"), { envelope: key }))).toBe("idempotency_key_reused");
  });

  test("joins the waiting request that has the same key", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    const key = { idempotencyKey: "k" };
    const m = h.waitAll(["a", "b"], once("r1"), { envelope: key });
    const again = h.waitAll(["a", "b"], once("r2"), { envelope: key });
    h.cancel(m);
    h.release("b", owner("x"));
    expect(errorOf(h.resultOf(again))).toBe("grantedAll");
  });

  test("executes again if the request with the same key was cancelled, in an old log", () => {
    const h = new Harness({}, CORRECTIONS_LEVEL - 1);
    const envelope = { idempotencyKey: "k", sequence: h.next() };
    const first = tokensOf(h.acquireAll(["a", "b"], owner("c"), { envelope }));
    h.cancel(envelope.sequence);
    const second = tokensOf(h.acquireAll(["a", "b"], owner("c"), { envelope: { idempotencyKey: "k" } }));
    expect(second[0]).toBeGreaterThan(first[1] as number);
  });
});

describe("a deadlock with multi-locks (L4, L6)", () => {
  test("cannot arise from naming the same locks in opposite orders", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    const one = h.waitAll(["a", "b"], owner("m"));
    const two = h.waitAll(["b", "a"], owner("n"));
    h.release("a", owner("x"));
    expect(errorOf(h.resultOf(one))).toBe("grantedAll");
    h.release("a", owner("m"));
    h.release("b", owner("m"));
    expect(errorOf(h.resultOf(two))).toBe("grantedAll");
  });

  test("is found through any of the positions, and reported with its cycle", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.acquire("z", owner("m"));
    h.wait("z", owner("x"));
    expect(h.acquireAll(["a", "b"], owner("m"), waiting)).toEqual({
      type: "error",
      code: "deadlock",
      cycle: [
        { owner: "m", lock: "b", mode: "exclusive", blockedBy: "x" },
        { owner: "x", lock: "z", mode: "exclusive", blockedBy: "m" },
      ],
    });
    expect(h.machine.locks.counts).toMatchObject({ locks: 2, waiters: 1 });
  });

  test("is found through a multi-lock that waits ahead and holds nothing there", () => {
    const h = new Harness();
    h.acquire("b", owner("x"));
    h.waitAll(["a", "b"], owner("m"));
    expect(errorOf(h.acquire("a", owner("x"), waiting))).toBe("deadlock");
  });

  test("is found when another claimant waits for a lock that the requester holds", () => {
    const h = new Harness();
    h.acquire("a", owner("c"));
    h.wait("a", owner("x"));
    h.acquire("b", owner("y"));
    expect(h.acquireAll(["a", "b"], owner("c"), waiting)).toEqual({
      type: "error",
      code: "deadlock",
      cycle: [
        { owner: "c", lock: "a", mode: "exclusive", blockedBy: "x" },
        { owner: "x", lock: "a", mode: "exclusive", blockedBy: "c" },
      ],
    });
  });

  test("is not reported for the claimant's own holds and positions", () => {
    const h = new Harness();
    h.acquire("a", owner("c"));
    h.acquire("b", owner("x"));
    h.waitAll(["a", "b"], owner("c"));
    h.waitAll(["a/shared", "b"], owner("c"));
    h.wait("b", owner("c"));
    expect(h.machine.locks.counts.waiters).toBe(5);
  });

  // Rule L4.
  test("is found when a reader upgrades ahead of a multi-lock's shared position", () => {
    const h = new Harness();
    h.acquire("k", owner("c"));
    h.acquire("m", owner("e"));
    h.acquire("l", owner("d"), { mode: "shared" });
    h.waitAll(["l/shared", "m"], owner("c"));
    h.wait("k", owner("d"));
    expect(h.acquire("l", owner("d"), waiting)).toEqual({
      type: "error",
      code: "deadlock",
      cycle: [
        { owner: "d", lock: "k", mode: "exclusive", blockedBy: "c" },
        { owner: "c", lock: "l", mode: "shared", blockedBy: "d" },
      ],
    });
    expect(h.machine.locks.view("l").mode).toBe("shared");
    expect(errorOf(h.acquireAll(["l", "f"], owner("d"), waiting))).toBe("deadlock");
    expect(h.machine.locks.view("f").mode).toBeUndefined();
  });

  test("shows in the wait-for graph with an edge for each position", () => {
    const h = new Harness();
    h.acquire("a", owner("x"));
    h.acquire("b", owner("y"));
    h.waitAll(["a", "b"], owner("m"));
    h.wait("b", owner("z"));
    const shown = h.machine.locks
      .waitForGraph(10)
      .map(({ owner: claimant, lock, blockedBy }) => `${claimant} ${lock} ${blockedBy}`);
    expect(shown).toEqual(["m a x", "m b y", "z b y", "z b m"]);
  });
});

describe("limits of multi-locks", () => {
  const asking = (bounds: Parameters<typeof Harness.prototype.acquireAll>[2], h: Harness) =>
    h.acquireAll(["a", "b"], owner("m"), bounds);

  test.each([
    ["maxWaiters", { maxWaiters: 1 }],
    ["maxLocks", { maxLocks: 1 }],
    ["maxWaitersPerLock", { maxWaitersPerLock: 0 }],
  ] as const)("%s counts every position of a waiting multi-lock", (limit, bounds) => {
    const h = new Harness(bounds);
    h.acquire("b", owner("x"));
    expect(asking(waiting, h)).toEqual({ type: "error", code: "limit", limit });
    expect(h.machine.locks.counts).toMatchObject({ locks: 1, waiters: 0 });
  });

  test.each([
    ["maxHolds", { maxHolds: 1 }],
    ["maxLocks", { maxLocks: 1 }],
  ] as const)("%s counts every lock of a granted multi-lock", (limit, bounds) => {
    const h = new Harness(bounds);
    expect(asking({}, h)).toEqual({ type: "error", code: "limit", limit });
    expect(h.machine.locks.counts).toMatchObject({ locks: 0, holds: 0 });
  });

  test("the digest covers a multi-lock's locks, their order and its deadline", () => {
    const run = (locks: readonly string[], waitMs: number) => {
      const h = new Harness();
      h.acquire("a", owner("x"));
      h.acquire("b", owner("x"));
      h.waitAll(locks, owner("m"), { waitMs });
      expect(h.twin.digest()).toBe(h.machine.digest());
      return h.machine.digest();
    };
    const digests = [run(["a", "b"], 50), run(["b", "a"], 50), run(["a", "b/shared"], 50), run(["a", "b"], 60)];
    expect(new Set(digests).size).toBe(4);
  });

  test("a session's view counts every position", () => {
    const h = new Harness();
    h.open("s1");
    h.acquire("b", owner("x"));
    h.waitAll(["a", "b"], session("s1"));
    expect(h.machine.locks.sessions(0, 10)[0]).toMatchObject({ holds: 0, waiters: 2 });
    expect(h.waiters("a")).toEqual(["session-1"]);
  });
});
