import { describe, expect, test } from "bun:test";
import type { ControlCommand } from "../../../../src/core/control/types.ts";
import { acquire, acquireAll, errorOf, Harness, once, owner, permitsOf, session, tokenOf } from "./harness.ts";
import { contentOf, restoreInto } from "./snapshots.ts";

const anonymous = (node = "node1") => ({ kind: "anonymous", node }) as const;
const named = (name: string) => ({ kind: "session", id: name }) as const;

function prepared(): Harness {
  const h = new Harness();
  h.open("ses_secret");
  return h;
}

describe("a hold whose holder hangs", () => {
  test("is released by the public name of its session", () => {
    const h = prepared();
    const token = h.token("x", session("ses_secret"));
    permitsOf(h.permits("p", "1/2", session("ses_secret")));
    expect(h.release("x", named("session-1"))).toMatchObject({ releasedBy: "session-1", fencingToken: token });
    expect(h.releasePermits("p", named("session-1"))).toMatchObject({ releasedBy: "session-1" });
    expect(h.machine.locks.counts).toMatchObject({ holds: 0, sessions: 1 });
  });

  test("is released by its fencing token alone, for any holder and through any node", () => {
    const h = prepared();
    for (const holder of [owner("a"), session("ses_secret"), once("r", "node9")]) {
      const token = h.token("x", holder);
      expect(h.release("x", anonymous(), token - 1)).toEqual({ type: "error", code: "stale_token", highest: token });
      expect(h.release("x", anonymous(), token)).toMatchObject({ type: "released", fencingToken: token });
    }
  });

  test("is released by its token among other holders of permits", () => {
    const h = prepared();
    const [first, second] = [h.permits("p", "1/3", owner("a")), h.permits("p", "1/3", session("ses_secret"))];
    const { fencingToken } = permitsOf(second);
    expect(h.releasePermits("p", anonymous(), fencingToken)).toMatchObject({ releasedBy: "session-1", fencingToken });
    expect(h.machine.locks.semaphore("p").holders.map((holder) => holder.owner)).toEqual(["a"]);
    expect(errorOf(h.releasePermits("p", anonymous(), fencingToken))).toBe("not_owner");
    expect(permitsOf(first).fencingToken).toBeLessThan(fencingToken);
  });

  test("is released by closing its session by public name", () => {
    const h = prepared();
    h.acquireAll(["x", "y"], session("ses_secret"));
    expect(h.run({ type: "closeSession", session: "session-1" })).toMatchObject({ released: ["x", "y"] });
    expect(errorOf(h.run({ type: "closeSession", session: "session-1" }))).toBe("session_expired");
    expect(errorOf(h.release("x", named("session-1")))).toBe("session_expired");
  });

  test("cannot be released by a token that several readers share", () => {
    const h = prepared();
    const token = h.token("x", owner("a"), { mode: "shared" });
    h.acquire("x", owner("b"), { mode: "shared" });
    expect(errorOf(h.release("x", anonymous(), token))).toBe("not_owner");
    h.acquire("x", once("r"), { mode: "shared" });
    expect(h.release("x", anonymous(), token)).toMatchObject({ releasedBy: "node1" });
    h.release("x", owner("a"));
    expect(h.release("x", anonymous(), token)).toMatchObject({ releasedBy: "b" });
  });
});

test("cannot be acquired or renewed with a session's public name", () => {
  const h = prepared();
  expect(errorOf(h.acquire("x", session("session-1")))).toBe("session_expired");
  expect(h.run({ type: "keepalive", sessions: ["session-1"] })).toMatchObject({ expiresInMs: [undefined] });
});

test("reports its token when it is released anonymously", () => {
  const h = prepared();
  const tokens = [h.token("x", once("r1")), h.token("y", once("r2"))];
  expect(h.release("x", anonymous())).toMatchObject({ fencingToken: tokens[0] as number });
  expect(permitsOf(h.permits("p", "1/1", once("r3")))).toMatchObject({ fencingToken: 3 });
  expect(h.releasePermits("p", anonymous())).toMatchObject({ fencingToken: 3 });
  restoreInto(h.twin, contentOf(h.machine));
  expect(h.twin.digest()).toBe(h.machine.digest());
});

describe("renewals use the reserve (R9)", () => {
  const renewals: readonly (readonly [string, ControlCommand])[] = [
    ["one lock", acquire("x", owner("a"))],
    ["a multi-lock", acquireAll(["x", "y"], owner("a"))],
    ["a session's lock", acquire("z", session("ses_secret"))],
    ["permits", { ...permits("p", 2), principal: owner("a") }],
  ];
  const others: readonly (readonly [string, ControlCommand])[] = [
    ["a new lock", acquire("w", owner("a"))],
    ["a multi-lock with one new lock", acquireAll(["x", "w"], owner("a"))],
    ["a lock of another owner", acquire("x", owner("b"))],
    ["an upgrade", acquire("r", owner("a"))],
    ["another number of permits", { ...permits("p", 1), principal: owner("a") }],
  ];
  const full = (): Harness => {
    const h = new Harness({ maxOperationWindow: 100, maxIdempotencyKeys: 10 });
    h.open("ses_secret");
    h.acquireAll(["x", "y"], owner("a"));
    h.acquire("z", session("ses_secret"));
    h.acquire("r", owner("a"), { mode: "shared" });
    h.permits("p", "2/3", owner("a"));
    for (let i = 0; i < 9; i++) h.acquire("w", owner("c"), { envelope: { idempotencyKey: `k${i}` } });
    h.release("w", owner("c"));
    return h;
  };

  test.each(renewals)("%s", (_, command) => {
    const h = full();
    expect(h.machine.isRenewal(command, undefined)).toBe(true);
    expect(errorOf(h.run(command, { sequence: 95 }))).toMatch(/granted/i);
    expect(errorOf(h.run(command, { idempotencyKey: "new" }))).toMatch(/granted/i);
  });

  test.each(others)("but not %s", (_, command) => {
    const h = full();
    expect(h.machine.isRenewal(command, undefined)).toBe(false);
    expect(h.run(command, { sequence: 95 })).toMatchObject({ code: "limit", limit: "maxOperationWindow" });
    expect(h.run(command, { idempotencyKey: "new" })).toMatchObject({ code: "limit", limit: "maxIdempotencyKeys" });
  });

  test("a multi-lock is renewed even above the hold limit", () => {
    const h = new Harness({ maxHolds: 3 });
    h.acquireAll(["x", "y"], owner("a"));
    h.acquire("z", owner("b"));
    h.wait("z", owner("c"), { mode: "shared" });
    h.wait("z", owner("d"), { mode: "shared" });
    h.release("z", owner("b"));
    expect(h.machine.locks.counts.holds).toBe(4);
    expect(errorOf(h.acquireAll(["x", "y"], owner("a")))).toBe("grantedAll");
  });

  test("a retry counts as a renewal while its grant is held", () => {
    const h = full();
    const fresh = acquire("v", once("1"));
    expect(h.machine.isRenewal(fresh, "k0")).toBe(false);
    h.time(700_000);
    const token = tokenOf(h.run(fresh, { idempotencyKey: "k" }));
    expect(h.machine.isRenewal(acquire("v", once("2")), "k")).toBe(true);
    h.release("v", anonymous(), token);
    expect(h.machine.isRenewal(acquire("v", once("3")), "k")).toBe(false);
  });
});

function permits(semaphore: string, count: number) {
  return { type: "acquirePermits", semaphore, permits: count, limit: 3, ttlMs: 30_000, waitMs: 0 } as const;
}
