import { describe, expect, test } from "bun:test";
import { CacheError, type CacheHit } from "../../../../src/node/engine/cache/cache-backend.ts";
import type { Backing } from "../../../../src/node/engine/cache/cache-host.ts";
import { CacheHosts } from "../../../support/cache/cache-hosts.ts";

const valueOf = (text: string) => ({ body: new TextEncoder().encode(text), contentType: "text/plain" });
const textOf = (hit: unknown): string => {
  const { value } = (hit ?? {}) as Partial<CacheHit>;
  return value === undefined ? String(hit) : new TextDecoder().decode(value.body);
};

async function refused(asked: unknown): Promise<CacheError> {
  const error = await Promise.resolve(asked).then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (!(error instanceof CacheError)) throw new Error(`not refused: ${String(error)}`);
  return error;
}

/** A cluster in which node 3 has read a value that node 2 wrote. */
async function shared(): Promise<CacheHosts> {
  const hosts = new CacheHosts(3);
  await hosts.answer(hosts.caches[1]!.write("k", valueOf("old")));
  expect(textOf(await hosts.answer(hosts.caches[2]!.read("k")))).toBe("old");
  expect(textOf(hosts.caches[2]!.peek("k"))).toBe("old");
  return hosts;
}

describe("a cache node", () => {
  test("reads another node's write and reports its source", async () => {
    const hosts = await shared();
    const hit = await hosts.answer(hosts.caches[0]!.read("k"));
    expect(hit).toMatchObject({ lineState: "S", expiresInMs: undefined });
    expect(["owner", "home", "local"]).toContain((hit as CacheHit).servedBy);
    expect(hosts.caches[0]!.peek("k")).toMatchObject({ servedBy: "local" });
    expect(hosts.caches[2]!.statistics()).toMatchObject({ hasLease: true, entries: 1, misses: 1 });
  });

  test("delays a write while paused until it is excluded, and never serves the old value on resuming", async () => {
    const hosts = await shared();
    hosts.paused.add(3);
    const written = hosts.caches[0]!.write("k", valueOf("new"));
    const before = hosts.nowMs;
    await hosts.answer(written);
    expect(hosts.nowMs - before).toBeGreaterThan(800);
    expect(hosts.nowMs - before).toBeLessThan(3_000);
    // A client reads before the node has received any message.
    expect(hosts.caches[2]!.peek("k")).toBeUndefined();
    hosts.paused.delete(3);
    expect(textOf(await hosts.answer(hosts.caches[2]!.read("k")))).toBe("new");
    expect(hosts.members).toEqual([1, 2, 3]);
  });

  test("does not reuse a recent clock reading for a new request", async () => {
    const hosts = await shared();
    hosts.nowMs += 20;
    expect(textOf(hosts.caches[2]!.peek("k"))).toBe("old");
    hosts.nowMs += 2_000;
    expect(hosts.caches[2]!.peek("k")).toBeUndefined();
  });

  test("checks its lease against a clock read after each request (rule C3)", async () => {
    const hosts = await shared();
    // The monotonic clock stopped while the machine was suspended.
    hosts.sleptMs += 1_500;
    expect(hosts.caches[2]!.peek("k")).toBeUndefined();
  });

  test("misses and reports unreachable while partitioned", async () => {
    const hosts = await shared();
    hosts.silent.add(3);
    hosts.pass(1_500);
    expect(hosts.members).toEqual([1, 2]);
    expect(hosts.caches[2]!.statistics().hasLease).toBe(false);
    expect(await hosts.answer(hosts.caches[2]!.read("k"))).toBe("unreachable");
    expect((await refused(hosts.answer(hosts.caches[2]!.write("k", valueOf("x"))))).code).toBe("unreachable");
    hosts.silent.clear();
    hosts.pass(1_500);
    expect(textOf(await hosts.answer(hosts.caches[2]!.read("k")))).toBe("old");
  });

  test("hands off all its lines before it leaves", async () => {
    const hosts = new CacheHosts(3);
    for (const key of ["a", "b", "c", "d", "e"]) await hosts.answer(hosts.caches[2]!.write(key, valueOf(key)));
    hosts.hosts[2]!.leave();
    hosts.pass(600);
    expect(hosts.hosts[2]!.hasLeft).toBe(true);
    expect(hosts.members).toEqual([1, 2]);
    for (const key of ["a", "b", "c", "d", "e"]) {
      expect(textOf(await hosts.answer(hosts.caches[0]!.read(key)))).toBe(key);
    }
  });

  test("cancels the request of a client that disconnected", async () => {
    const hosts = await shared();
    hosts.silent.add(3);
    hosts.pass(1_100);
    const gone = new AbortController();
    const asked = hosts.caches[2]!.read("k", { signal: gone.signal });
    gone.abort();
    expect(await hosts.answer(asked)).toBe("unreachable");
  });

  test("refuses a value larger than the cache, and a version that does not match", async () => {
    const hosts = await shared();
    const [cache] = hosts.caches;
    expect((await refused(cache!.write("k", { body: new Uint8Array(1_000_001), contentType: "" }))).code).toBe("limit");
    const wrong = await refused(hosts.answer(cache!.write("k", valueOf("x"), { condition: { version: "121111" } })));
    expect(wrong.code).toBe("version_mismatch");
    expect(wrong.current).toBe(((await hosts.answer(cache!.read("k"))) as CacheHit).version);
  });
});

describe("the backing store", () => {
  test("is written first; a refused write has no effect, and an uncertain one is reported as unknown", async () => {
    const stored = new Map<string, { text: string; version: string }>();
    let end: "saved" | "unsaved" | "unsure" = "saved";
    const backing: Backing = {
      kind: "store",
      load: (key, _fence, done) => {
        const found = stored.get(key);
        if (found === undefined) done({ type: "nothing" });
        else
          done({
            type: "value",
            copy: { value: valueOf(found.text), version: found.version, expiresInMs: undefined },
            by: "store",
          });
      },
      save: (key, version, { value }, done) => {
        if (end !== "unsaved" && value !== undefined)
          stored.set(key, { text: new TextDecoder().decode(value.body), version });
        done(end);
      },
    };
    const hosts = new CacheHosts(2, { backing });
    const [one, other] = hosts.caches;
    await hosts.answer(one!.write("k", valueOf("a")));
    end = "unsaved";
    expect((await refused(hosts.answer(one!.write("k", valueOf("b"))))).code).toBe("store_unavailable");
    expect(textOf(await hosts.answer(other!.read("k")))).toBe("a");
    end = "unsure";
    expect((await refused(hosts.answer(one!.write("k", valueOf("c"))))).code).toBe("outcome_unknown");
    expect(textOf(await hosts.answer(one!.read("k")))).toBe("c");
    expect(stored.get("k")?.text).toBe("c");
  });
});

// Rule Q5.
describe("changes that wait on a node that is cut off", () => {
  test.each([
    ["renews its lease", 0],
    ["is excluded", 3_000],
  ])("are refused if their senders are late when the node %s", async (_, cutMs) => {
    const hosts = await shared();
    const events: string[] = [];
    hosts.hosts[1]!.onMembershipChange = (event) => void events.push(event);
    hosts.silent.add(2);
    hosts.pass(cutMs);
    // A step of the wall clock ends the lease without an exclusion.
    hosts.sleptMs += 1_000;
    const sender = { isLate: false };
    const late = ["a", "b"].map((text) => refused(hosts.caches[1]!.write("k", valueOf(text), { sender })));
    const waiting = hosts.caches[1]!.write("other", valueOf("kept"), { sender: { isLate: false } });
    sender.isLate = true;
    hosts.silent.clear();
    hosts.hosts[0]!.connected(2);
    expect(await hosts.answer(Promise.all(late))).toMatchObject([{ code: "unreachable" }, { code: "unreachable" }]);
    await hosts.answer(waiting);
    expect(["old", "absent", "lost"]).toContain(textOf(await hosts.answer(hosts.caches[2]!.read("k"))));
    expect(events).toEqual(cutMs > 0 ? ["excluded", "readmitted"] : []);
  });

  test("are refused at once behind a read from before a step back of the monotonic clock", async () => {
    const hosts = await shared();
    hosts.silent.add(2);
    hosts.pass(5_000);
    void hosts.caches[1]!.read("other");
    hosts.nowMs -= 3_000;
    hosts.sleptMs += 3_000;
    const steppedAtMs = hosts.nowMs;
    const late = refused(hosts.caches[1]!.write("k", valueOf("late"), { sender: { isLate: true } }));
    expect(await hosts.answer(late)).toMatchObject({ code: "unreachable" });
    expect(hosts.nowMs - steppedAtMs).toBeLessThan(200);
  });
});
