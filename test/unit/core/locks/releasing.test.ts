import { describe, expect, test } from "bun:test";
import { errorOf, Harness, once, owner, session } from "./harness.ts";

const shared = { mode: "shared" } as const;

describe("release", () => {
  test("of a free lock is refused", () => {
    expect(new Harness().release("x", owner("a"))).toEqual({ type: "error", code: "not_held" });
  });

  test("by a non-holder is refused and lists the holders", () => {
    const h = new Harness();
    h.acquire("x", owner("a"));
    expect(h.release("x", owner("b"))).toEqual({
      type: "error",
      code: "not_owner",
      holders: [{ owner: "a", mode: "exclusive", heldForMs: 0, expiresInMs: 30_000 }],
    });
  });

  test("with the wrong token is refused and reports the current token", () => {
    const h = new Harness();
    h.acquire("x", owner("a"));
    h.release("x", owner("a"));
    h.acquire("x", owner("a"));
    expect(h.release("x", owner("a"), 1)).toEqual({ type: "error", code: "stale_token", highest: 2 });
    expect(h.release("x", owner("a"), 2)).toEqual({
      type: "released",
      fencingToken: 2,
      lock: "x",
      releasedBy: "a",
      grantedTo: undefined,
    });
  });

  test("by an ended session is refused with session_expired", () => {
    const h = new Harness();
    h.acquire("x", owner("a"));
    expect(errorOf(h.release("x", session("gone")))).toBe("session_expired");
  });

  test("without a holder name frees that node's oldest one-shot hold", () => {
    const h = new Harness();
    h.acquire("x", owner("node1"), shared);
    h.acquire("x", once("other", "node2"), shared);
    h.acquire("x", once("first"), shared);
    h.acquire("x", once("second"), shared);
    expect(h.release("x", { kind: "anonymous", node: "node1" })).toMatchObject({ releasedBy: "node1" });
    expect(errorOf(h.release("x", { kind: "onceId", id: "first" }))).toBe("not_owner");
    expect(errorOf(h.release("x", { kind: "onceId", id: "second" }))).toBe("released");
    expect(errorOf(h.release("x", { kind: "anonymous", node: "node1" }))).toBe("not_owner");
    expect(h.holders("x")).toEqual(["node1", "node2"]);
  });

  test("by one reader does not affect the others", () => {
    const h = new Harness();
    h.acquire("x", owner("a"), shared);
    h.acquire("x", owner("b"), shared);
    h.wait("x", owner("c"));
    expect(h.release("x", owner("a"))).toMatchObject({ grantedTo: undefined });
    expect(h.release("x", owner("b"))).toMatchObject({ grantedTo: ["c"] });
  });
});

describe("sessions", () => {
  test("get public names in the order in which they were opened", () => {
    const h = new Harness();
    expect(h.open("s1", 5_000)).toEqual({
      type: "sessionOpened",
      session: "s1",
      name: "session-1",
      expiresInMs: 5_000,
    });
    expect(h.open("s2")).toMatchObject({ name: "session-2" });
  });

  test("are renewed when opened again", () => {
    const h = new Harness();
    h.open("s1", 5_000);
    h.nowMs = 4_000;
    expect(h.open("s1", 6_000)).toMatchObject({ name: "session-1", expiresInMs: 6_000 });
    h.time(9_999);
    expect(h.machine.locks.counts.sessions).toBe(1);
  });

  test("release their holds and end their waits when closed", () => {
    const h = new Harness();
    h.open("s1");
    h.acquire("x", session("s1"));
    h.acquire("y", owner("a"));
    const waiting = h.wait("y", session("s1"));
    const next = h.wait("x", owner("b"));
    expect(h.run({ type: "closeSession", session: "s1" })).toEqual({
      type: "sessionClosed",
      released: ["x"],
      releasedSemaphores: [],
    });
    expect(errorOf(h.resultOf(waiting))).toBe("session_expired");
    expect(errorOf(h.resultOf(next))).toBe("granted");
    expect(errorOf(h.run({ type: "closeSession", session: "s1" }))).toBe("session_expired");
  });

  test("must exist to acquire a lock", () => {
    const h = new Harness();
    expect(errorOf(h.acquire("x", session("unknown")))).toBe("session_expired");
    expect(h.machine.locks.counts.locks).toBe(0);
  });

  test("are renewed by each acquire", () => {
    const h = new Harness();
    h.open("s1", 5_000);
    h.nowMs = 4_000;
    h.acquire("x", session("s1"));
    h.time(8_999);
    expect(h.machine.locks.counts.sessions).toBe(1);
    h.time(9_000);
    expect(h.machine.locks.counts).toMatchObject({ sessions: 0, holds: 0 });
  });

  test("are answered in request order by a batched keepalive", () => {
    const h = new Harness();
    h.open("s1", 5_000);
    h.open("s2", 6_000);
    expect(h.run({ type: "keepalive", sessions: ["s2", "unknown", "s1"] })).toEqual({
      type: "keptAlive",
      expiresInMs: [6_000, undefined, 5_000],
    });
  });
});
