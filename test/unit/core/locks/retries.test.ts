import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../../src/core/control/types.ts";
import { acquire, acquireAll, acquirePermits, errorOf, Harness, once, owner, session } from "./harness.ts";
import { contentOf, restoreInto } from "./snapshots.ts";

const KEPT_MS = limits.unheardGrantKeepMs;
const RETRY_TTL_MS = 30_000;

/** Every kind of acquire, named and anonymous. */
const claims: readonly (readonly [string, (attempt: string) => ControlCommand])[] = [
  ["a lock of an owner", () => acquire("x", owner("a"), { waitMs: 1_000 })],
  ["a lock of a session", () => acquire("x", session("s1"), { waitMs: 1_000 })],
  ["an anonymous lock", (attempt) => acquire("x", once(attempt), { waitMs: 1_000 })],
  ["a shared lock", () => acquire("x", owner("a"), { mode: "shared", waitMs: 1_000 })],
  ["several locks", () => acquireAll(["x", "y"], owner("a"), { waitMs: 1_000 })],
  ["permits", (attempt) => acquirePermits("x", "2/3", once(attempt), { waitMs: 1_000 })],
];

function prepared(): Harness {
  const h = new Harness();
  h.open("s1", 600_000);
  return h;
}

/** Sends the command with the idempotency key `k`. */
function ask(
  h: Harness,
  command: ControlCommand,
): { readonly sequence: number; readonly result: ControlResult | undefined } {
  const sequence = h.next();
  return { sequence, result: h.run(command, { sequence, idempotencyKey: "k" }) };
}

function tokenText(result: ControlResult | undefined): string {
  if (result?.type === "grantedAll") return result.grants.map(({ fencingToken }) => fencingToken).join();
  if (result?.type === "granted" || result?.type === "permitsGranted") return String(result.fencingToken);
  throw new Error(`expected a grant, got ${JSON.stringify(result)}`);
}

/** The number of holds of locks and permits. */
function held(h: Harness): number {
  return h.machine.locks.counts.holds;
}

describe.each(claims)("one key, one grant: %s", (_, command) => {
  // Rule Q1.
  test("a retry after a disconnect gets the grant and keeps it", () => {
    const h = prepared();
    const first = ask(h, command("1"));
    const holds = held(h);
    h.cancel(first.sequence);
    expect(held(h)).toBe(holds);
    const retry = ask(h, command("2"));
    expect(tokenText(retry.result)).toBe(tokenText(first.result));
    h.time(KEPT_MS + 1);
    expect(held(h)).toBe(holds);
  });

  // Rule L7.
  test("an unclaimed grant is soon released, and a later retry learns that it has ended", () => {
    const h = prepared();
    h.cancel(ask(h, command("1")).sequence);
    h.time(KEPT_MS - 1);
    expect(held(h)).toBeGreaterThan(0);
    h.time(KEPT_MS);
    expect(held(h)).toBe(0);
    expect(errorOf(ask(h, command("2")).result)).toBe("not_held");
    expect(held(h)).toBe(0);
    h.time(KEPT_MS + limits.idempotencyKeyKeepMs);
    h.open("s1", 600_000);
    expect(tokenText(ask(h, command("3")).result)).not.toBe("");
  });

  test("the grant survives repeated disconnects, before or after the next retry", () => {
    const h = prepared();
    const first = ask(h, command("1"));
    const second = ask(h, command("2"));
    h.cancel(first.sequence);
    h.time(KEPT_MS);
    expect(held(h)).toBeGreaterThan(0);
    h.cancel(second.sequence);
    h.time(KEPT_MS + KEPT_MS - 1);
    const third = ask(h, command("3"));
    expect(tokenText(third.result)).toBe(tokenText(first.result));
    h.time(3 * KEPT_MS);
    h.cancel(third.sequence);
    expect(held(h)).toBeGreaterThan(0);
    h.time(4 * KEPT_MS);
    expect(held(h)).toBe(0);
  });

  test("a waiting request and its retry share one grant", () => {
    const h = prepared();
    h.acquire("x", owner("z"));
    h.permits("x", "3/3", owner("z"));
    const first = ask(h, command("1"));
    const second = ask(h, command("2"));
    h.release("x", owner("z"));
    h.releasePermits("x", owner("z"));
    const token = tokenText(h.resultOf(first.sequence));
    h.cancel(first.sequence);
    h.cancel(second.sequence);
    expect(tokenText(ask(h, command("3")).result)).toBe(token);
    h.time(2 * KEPT_MS);
    expect(h.machine.locks.counts.waiters).toBe(0);
    expect(held(h)).toBeGreaterThan(0);
  });

  test("a replica restored from a snapshot behaves the same", () => {
    const h = prepared();
    const first = ask(h, command("1"));
    const second = ask(h, command("2"));
    h.cancel(first.sequence);
    restoreInto(h.twin, contentOf(h.machine));
    expect(h.twin.digest()).toBe(h.machine.digest());
    h.cancel(second.sequence);
    restoreInto(h.twin, contentOf(h.machine));
    h.time(KEPT_MS);
    expect(held(h)).toBe(0);
    expect(h.twin.digest()).toBe(h.machine.digest());
    expect(contentOf(h.twin)).toEqual(contentOf(h.machine));
  });

  test("a cancelled grant without a key is released immediately", () => {
    const h = prepared();
    const sequence = h.next();
    h.run(command("1"), { sequence });
    h.cancel(sequence);
    expect(held(h)).toBe(0);
  });

  test("a retry gets the remaining lease, and a repeated proposal changes nothing", () => {
    const h = prepared();
    const first = ask(h, command("1"));
    h.nowMs = 1_234;
    const { result } = ask(h, command("2"));
    const told = result?.type === "grantedAll" ? result.grants[0] : result;
    const endsMs = JSON.stringify(command("2")).includes("s1") ? 600_000 : RETRY_TTL_MS;
    expect(told).toMatchObject({ expiresInMs: endsMs - 1_234 });
    expect(h.run(command("1"), { sequence: first.sequence, idempotencyKey: "k" })).toEqual(first.result as never);
  });
});

describe("a retry gets an up-to-date result", () => {
  // Rule Q1.
  test("a lock that now has another holder is not reported as granted", () => {
    const h = prepared();
    h.acquire("x", owner("a"), { ttlMs: 3_000, envelope: { idempotencyKey: "k" } });
    h.time(3_000);
    h.acquire("x", owner("b"));
    expect(errorOf(h.acquire("x", owner("a"), { ttlMs: 3_000, envelope: { idempotencyKey: "k" } }))).toBe("not_held");
    expect(h.holders("x")).toEqual(["b"]);
  });

  test("a later grant to the same owner is not reported as the retry's", () => {
    const h = prepared();
    h.acquire("x", owner("a"), { envelope: { idempotencyKey: "k" } });
    h.release("x", owner("a"));
    h.acquire("x", owner("a"));
    expect(errorOf(h.acquire("x", owner("a"), { envelope: { idempotencyKey: "k" } }))).toBe("not_held");
  });

  test("a multi-lock has ended once any of its holds has", () => {
    const h = prepared();
    ask(h, acquireAll(["x", "y"], owner("a")));
    h.release("y", owner("a"));
    expect(errorOf(ask(h, acquireAll(["x", "y"], owner("a"))).result)).toBe("not_held");
  });

  test("an opened session reports its remaining time, and later its expiry", () => {
    const h = prepared();
    const open = (id: string): ControlCommand => ({ type: "openSession", session: id, ttlMs: 3_000 });
    ask(h, open("s2"));
    h.nowMs = 1_000;
    expect(ask(h, open("s3")).result).toMatchObject({ session: "s2", expiresInMs: 2_000 });
    h.time(3_000);
    expect(errorOf(ask(h, open("s4")).result)).toBe("session_expired");
  });

  test("a session's grant ends with the session", () => {
    const h = prepared();
    ask(h, acquire("x", session("s1")));
    h.run({ type: "closeSession", session: "s1" });
    expect(errorOf(ask(h, acquire("x", session("s1"))).result)).toBe("session_expired");
  });

  test("a refusal stays a refusal but lists the current holders", () => {
    const h = prepared();
    h.acquire("x", owner("a"), { ttlMs: 3_000 });
    ask(h, acquire("x", owner("b")));
    h.nowMs = 1_000;
    const holder = { owner: "a", mode: "exclusive", heldForMs: 1_000, expiresInMs: 2_000 };
    expect(ask(h, acquire("x", owner("b"))).result).toMatchObject({ code: "lock_held", holders: [holder] } as never);
    h.time(3_000);
    expect(ask(h, acquire("x", owner("b"))).result).toMatchObject({ code: "lock_held", holders: [] } as never);
  });

  test("a fence refuses a token that was accepted, once it has seen a larger one", () => {
    const h = prepared();
    const offer = (token: number): ControlCommand => ({ type: "fence", resource: "r", token });
    ask(h, offer(33));
    expect(ask(h, offer(33)).result).toEqual({ type: "fenceAccepted", highest: 33 });
    h.run(offer(34));
    expect(ask(h, offer(33)).result).toEqual({ type: "error", code: "stale_token", highest: 34 });
  });

  test("a hold that continues in a restored cluster reports a new token", () => {
    const h = prepared();
    const before = ask(h, acquire("x", owner("a"))).result;
    const restored = restoreInto(new ControlMachine(), contentOf(h.machine));
    restored.raiseGeneration(Date.now());
    restoreInto(h.machine, contentOf(restored));
    restoreInto(h.twin, contentOf(restored));
    const after = ask(h, acquire("x", owner("a"))).result;
    expect(Number(tokenText(after))).toBeGreaterThan(2 ** 40);
    expect(Number(tokenText(before))).toBe(1);
    expect(ask(h, acquire("x", owner("a"))).result).toEqual(after as never);
  });
});

test("a grant counts as delivered after too many retries to track", () => {
  const h = prepared();
  const sequences = Array.from({ length: limits.maxToldRetries + 2 }, () => ask(h, acquire("x", owner("a"))).sequence);
  for (const sequence of sequences) h.cancel(sequence);
  h.time(KEPT_MS);
  expect(h.holders("x")).toEqual(["a"]);
});

test("a grant that another request was also answered with is not released", () => {
  const h = prepared();
  const { sequence } = ask(h, acquire("x", owner("a")));
  h.cancel(sequence);
  h.acquire("x", owner("a"));
  h.time(KEPT_MS);
  expect(h.holders("x")).toEqual(["a"]);
});
