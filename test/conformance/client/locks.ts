import { expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { hostname } from "node:os";
import { inspect } from "node:util";
import type { Cluster, Held, MufakatError } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { IS_PATIENT, slowClock } from "../../support/patience.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: MufakatError) => error,
  );
const codeOf = async (call: Promise<unknown>) => (await failure(call))?.code;
const stateOf = (cluster: Cluster, lock_name: string) => cluster.call("locks.inspect", { lock_name });
const aborted = (signal: AbortSignal) => eventually(() => signal.aborted, { what: "the signal aborts" });
const queued = (cluster: Cluster, name: string, count: number) =>
  eventually(async () => (await stateOf(cluster, name)).queue.length === count, { what: `${count} waiters` });

type Check = (title: string, body: (cluster: Cluster, name: string, other: Cluster) => Promise<void>) => void;

const HOLDS = [
  ["lock", "locks.release", "lock_name", (cluster: Cluster, name: string) => cluster.lock(name)],
  [
    "set of locks",
    "locks.release",
    "lock_name",
    (cluster: Cluster, name: string) => cluster.lockAll([`${name}-2`, name]),
  ],
  [
    "permit",
    "semaphores.release",
    "semaphore",
    (cluster: Cluster, name: string) => cluster.semaphore(name, 2).acquire(),
  ],
  ["term", "locks.release", "lock_name", (cluster: Cluster, name: string) => cluster.election(name).campaign("me")],
] as const;

export function describeArea(subject: ClientSubject): void {
  const check: Check = (title, body) =>
    test(title, async () => {
      await using cluster = subject.connect();
      await using other = subject.connect();
      await body(cluster, uniqueName(), other);
    });
  for (const group of [acquiring, claiming, refusing, losing, nesting, closing, permitsAndElections, company])
    group(check);

  // A busy machine can take longer for a release than `close` waits for it.
  const connectPatiently = () => subject.connect(IS_PATIENT ? { clock: slowClock } : {});

  test("close keeps a lock until its handler has stopped", async () => {
    const name = uniqueName();
    await using cluster = connectPatiently();
    await using other = subject.connect();
    let status = "";
    const run = cluster.withLock(name, async ({ signal }) => {
      void cluster.close();
      await aborted(signal);
      ({ status } = await stateOf(other, name));
    });
    expect([await codeOf(run), status]).toEqual(["closed", "held"]);
    expect((await stateOf(other, name)).status).toBe("available");
  });

  test("close releases the other locks when its limit ends the wait for a handler", async () => {
    const name = uniqueName();
    await using cluster = connectPatiently();
    await using other = subject.connect();
    await cluster.lock(name, { ttlMs: 600_000 });
    await new Promise((started) => void cluster.withLock(`${name}2`, (lock) => new Promise(() => started(lock))));
    await cluster.close({ timeoutMs: 0 });
    await other.lock(name);
  });

  test("holders and waiters show the client's name, and two clients with one name exclude each other", async () => {
    const [name, client] = [uniqueName(), `shop/${"é".repeat(61)}`];
    await using first = subject.connect({ name: client });
    await using second = subject.connect({ name: client });
    await using unnamed = subject.connect();
    await Promise.all([first.lock(name), first.semaphore(name, 1).acquire()]);
    expect(await second.tryLock(name)).toBeUndefined();
    void codeOf(second.lockAll([name, `${name}2`]));
    await queued(first, name, 1);
    void codeOf(unnamed.election(name).campaign("a"));
    await queued(first, name, 2);
    const { holders, queue } = await stateOf(first, name);
    const permits = await first.call("semaphores.inspect", { semaphore: name });
    const names = [...holders, ...permits.holders, ...queue].map(({ owner }) => /(shop\/)?[^/]*(?=~)/.exec(owner)?.[0]);
    expect(names).toEqual([client, client, client, `${hostname()}:${process.pid}`]);
  });
}

function claiming(check: Check): void {
  check("one of many claims wins, and closing its client does not free it", async (cluster, name, other) => {
    const claims = Array.from({ length: 10 }, () => cluster.claim(name, { keepMs: 60_000 }));
    expect((await Promise.all(claims)).filter(Boolean)).toEqual([true]);
    await cluster.close();
    expect(await other.claim(name, { keepMs: 60_000 })).toBe(false);
    expect((await stateOf(other, name)).holders[0]?.expires_in_ms).toBeGreaterThan(30_000);
  });

  check("a claim can be won again after its time", async (cluster, name, other) => {
    expect(await cluster.claim(name, { keepMs: 2_000 })).toBe(true);
    await eventually(() => other.claim(name, { keepMs: 60_000 }), { what: "the claim has expired" });
  });

  check("a claim needs its time", async (cluster, name) => {
    for (const options of [undefined, {}, { keepMs: 86_400_001 }]) {
      expect((await failure(cluster.claim(name, options as never)))?.message).toContain("keepMs must be a number");
    }
  });
}

function acquiring(check: Check): void {
  check("handlers of one client take turns, with rising tokens", async (cluster, name) => {
    const seen: number[] = [];
    const turn = () =>
      cluster.withLock(name, async ({ fencingToken }) => {
        seen.push(fencingToken);
        await cluster.checkFence(name, fencingToken);
        seen.push(fencingToken);
        return fencingToken;
      });
    const tokens = await Promise.all(Array.from({ length: 8 }, turn));
    expect(seen).toEqual(tokens.sort((a, b) => a - b).flatMap((token) => [token, token]));
    expect(await codeOf(cluster.checkFence(name, seen[0]!))).toBe("stale_token");
  });

  check(
    "a lock that is released in the background is free for its client at once, and for others after close",
    async (cluster, name, other) => {
      const tokens = new Set<number>();
      const options = { backgroundRelease: true, waitMs: 0 };
      for (let turn = 0; turn < 5; turn++)
        tokens.add(await cluster.withLock(name, (lock) => lock.fencingToken, options));
      await cluster.close();
      expect(tokens.size).toBe(5);
      expect(await other.tryLock(name)).toBeDefined();
    },
  );

  check("a lock ends with its scope, and a second release leaves the next holder alone", async (cluster, name) => {
    const first = await cluster.lock(name, { value: "v" });
    {
      await using lock = first;
      expect(await stateOf(cluster, name)).toMatchObject({ owners: [lock.owner], value: "v" });
    }
    expect(first.signal.aborted).toBe(true);
    expect(first.assertHeld).toThrow("has been released");
    const second = await cluster.lock(name, { waitMs: 0 });
    expect([await first.release(), await second.release()]).toEqual([true, true]);
  });

  check("readers share a lock and exclude a writer", async (cluster, name) => {
    const readers = [await cluster.lock(name, { shared: true }), await cluster.lock(name, { shared: true })];
    for (const reader of readers) {
      expect(await cluster.tryLock(name)).toBeUndefined();
      expect(await reader.release()).toBe(true);
    }
    expect(await cluster.tryLock(name)).toBeDefined();
  });

  check("lockAll takes all locks or none", async (cluster, name) => {
    const [z, a] = [`z${name}`, `a${name}`];
    const blocker = await cluster.lock(a);
    expect(await codeOf(cluster.lockAll([z, a], { waitMs: 0 }))).toBe("lock_held");
    expect((await stateOf(cluster, z)).status).toBe("available");
    const waiting = cluster.lockAll([z, { name: a, shared: true }]);
    await queued(cluster, a, 1);
    await blocker.release();
    const { fencingTokens, release } = await waiting;
    expect(await stateOf(cluster, a)).toMatchObject({ type: "shared", fencing_token: fencingTokens[a] });
    expect(await stateOf(cluster, z)).toMatchObject({ type: "exclusive", fencing_token: fencingTokens[z] });
    expect(await release()).toBe(true);
    await cluster.lockAll([a, z], { waitMs: 0 });
  });

  check("a logged lock does not show the client's options", async (cluster, name) => {
    const lock = await cluster.lock(name);
    const shown = { name, owner: lock.owner, fencingToken: lock.fencingToken };
    expect([JSON.stringify(lock), inspect(lock)]).toEqual([JSON.stringify(shown), inspect(shown)]);
  });
}

function refusing(check: Check): void {
  check("a wait ends at its timeout or its signal, and leaves the queue", async (cluster, name) => {
    await cluster.lock(name);
    expect(await codeOf(cluster.lock(name, { waitMs: 30 }))).toBe("lock_held");
    for (const waitMs of [30_000, Infinity]) {
      const stop = new AbortController();
      const waiting = failure(cluster.lock(name, { waitMs, signal: stop.signal }));
      await queued(cluster, name, 1);
      stop.abort("enough");
      expect(await waiting).toMatchObject({ code: "aborted", cause: "enough" });
      await queued(cluster, name, 0);
    }
  });

  check("bad input is refused with its cause", async (cluster, name, other) => {
    const foreign = await other.lock(uniqueName());
    for (const [call, cause] of [
      [() => cluster.lock(""), "name: must be text"],
      [() => cluster.lock(name, { ttlMs: 30 }), "ttlMs"],
      [() => cluster.lock(name, { waitMs: NaN }), "waitMs"],
      [() => cluster.lock(name, { waitMs: 0, timeoutMs: -1 }), "timeoutMs"],
      [() => cluster.lock(name, { within: foreign }), "within"],
      [() => cluster.lock(name, 5000 as never), "options"],
      [() => cluster.withLock(name, {} as never), "handler"],
      [() => cluster.lockAll(name as never), "list"],
      [() => cluster.lockAll([]), "locks"],
      [() => cluster.lockAll([name, name]), "locks"],
      [() => cluster.semaphore(name, 0).acquire(), "limit"],
      [() => cluster.election(name).campaign({} as never), "value"],
    ] as const) {
      const error = await failure(call());
      expect([error?.code, error?.message]).toEqual(["bad_request", expect.stringContaining(cause)]);
    }
  });
}

function losing(check: Check): void {
  check("withLock passes on the handler's error and releases", async (cluster, name) => {
    const error = new Error("failed");
    expect<unknown>(await failure(cluster.withLock(name, () => Promise.reject(error)))).toBe(error);
    expect((await stateOf(cluster, name)).status).toBe("available");
  });

  check("withLock reports a loss that only the release reveals", async (cluster, lock_name) => {
    const run = cluster.withLock(lock_name, ({ owner }) => cluster.call("locks.release", { lock_name, owner }));
    expect(await failure(run)).toMatchObject({ code: "lock_lost", outcome: "unknown" });
  });

  for (const [kind, operation, field, take] of HOLDS) {
    check(`await using throws if its ${kind} was lost`, async (cluster, name) => {
      const run = async (): Promise<void> => {
        await using held = await take(cluster, name);
        await cluster.call(operation, { [field]: name, owner: held.owner } as never);
      };
      expect(await failure(run())).toMatchObject({ code: "lock_lost", outcome: "unknown" });
    });
  }

  check("await using does not hide the error of assertHeld behind its own", async (cluster, lock_name) => {
    const run = async (): Promise<void> => {
      await using lock = await cluster.lock(lock_name);
      await cluster.call("locks.release", { lock_name, owner: lock.owner });
      await cluster.lock(lock_name);
      lock.assertHeld();
    };
    expect(await failure(run())).toMatchObject({ code: "lock_lost" });
  });

  check("a renewal reveals an operator's release", async (cluster, lock_name, other) => {
    const { signal, fencingToken } = await cluster.lock(lock_name, { ttlMs: 6_000 });
    await other.call("locks.release", { lock_name, fencing_token: fencingToken });
    await other.lock(lock_name);
    await aborted(signal);
    expect(signal.reason).toMatchObject({
      code: "lock_lost",
      message: expect.stringContaining("ended in the cluster"),
    });
  });

  check("a replaced holder is aborted before its successor starts", async (cluster, lock_name) => {
    const { signal, owner, release } = await cluster.lock(lock_name);
    const next = cluster.withLock(lock_name, () => signal.reason);
    await cluster.call("locks.release", { lock_name, owner });
    expect(await next).toMatchObject({ code: "lock_lost" });
    expect(await release()).toBe(false);
  });
}

function nesting(check: Check): void {
  check("a nested lock of the same name has the outer token and does not free it", async (cluster, name) => {
    const outer = await cluster.lock(name);
    const inner = await cluster.lockAll([uniqueName(), name], { within: outer });
    expect(await cluster.withLock(name, (lock) => lock.fencingToken, { within: inner })).toBe(outer.fencingToken);
    await inner.release();
    const { signal } = await cluster.lock(name, { within: outer });
    const waiting = codeOf(cluster.lock(name, { within: outer }));
    expect(await outer.release()).toBe(true);
    expect([signal.aborted, await waiting]).toEqual([true, "lock_lost"]);
    expect(await codeOf(cluster.lock(name, { within: outer }))).toBe("lock_lost");
  });

  check("a nested lock stays under its name's prefix, to which a token may be limited", async (cluster, name) => {
    await cluster.lock(name, { within: await cluster.lock(name) });
    expect(Object.keys((await cluster.call("locks.list", { prefix: name })).locks)).toHaveLength(2);
    const longest = name + "\u{1F512}".repeat((512 - name.length) / 4);
    await cluster.lock(longest, { within: await cluster.lock(longest) });
  });

  check("concurrent nested calls exclude each other", async (cluster, name) => {
    const within = await cluster.lock(name);
    for (const inner of [name, uniqueName()]) {
      const locks = await Promise.all([1, 2, 3].map(() => cluster.tryLock(inner, { within })));
      expect(locks.filter(Boolean)).toHaveLength(1);
    }
    await cluster.semaphore(name, 1).acquire({ within });
    expect(await codeOf(cluster.semaphore(name, 1).acquire({ within, waitMs: 0 }))).toBe("lock_held");
  });

  check("nested locks report a deadlock and refuse an upgrade", async (cluster, name) => {
    const [a, b] = [await cluster.lock(name, { shared: true }), await cluster.lock(uniqueName())];
    expect(await codeOf(cluster.lock(name, { within: a }))).toBe("upgrade_conflict");
    const waiting = cluster.lock(b.name, { within: a });
    await queued(cluster, b.name, 1);
    expect(await codeOf(cluster.lock(name, { within: b }))).toBe("deadlock");
    expect(await codeOf(cluster.lock(name, { within: b }))).toBe("deadlock");
    await b.release();
    expect((await waiting).owner).toBe(a.owner);
  });
}

function closing(check: Check): void {
  check("close ends waits and releases locks", async (cluster, name, other) => {
    const { signal } = await cluster.lock(name, { ttlMs: 600_000 });
    const waits = [30_000, Infinity].map((waitMs) => codeOf(cluster.lock(name, { waitMs, ttlMs: 600_000 })));
    await queued(other, name, 2);
    await cluster.close();
    expect(await Promise.all([...waits, codeOf(cluster.lock(name))])).toEqual(["closed", "closed", "closed"]);
    expect(signal.reason.code).toBe("closed");
    await other.lock(name);
  });

  check("while a worker finishes, close ends waits but grants a free lock", async (cluster, name, other) => {
    await other.lock(name);
    const election = cluster.election(name);
    const leaders = election.leaders();
    await leaders.next();
    const codes: unknown[] = [];
    cluster.queue(name).work(async () => {
      const forever = { waitMs: Infinity };
      const waits = [codeOf(cluster.lock(name, forever)), codeOf(election.campaign("a")), leaders.next()];
      await queued(other, name, 2);
      void cluster.close();
      waits.push(codeOf(cluster.lock(name, forever)), codeOf(cluster.lock(`${name}2`, forever)));
      codes.push(...(await Promise.all(waits)));
    });
    await other.queue(name).publish(1);
    await eventually(() => codes.length > 0, { what: "the waits end" });
    expect(codes).toEqual(["closed", "closed", { done: true, value: undefined }, "closed", undefined]);
  });

  check("a closing client renews the locks of its handlers, but no leadership", async (cluster, name, other) => {
    const lock = await cluster.lock(`${name}2`, { ttlMs: 600_000 });
    const term = await cluster.election(name).campaign("a", { ttlMs: 1_000 });
    const handled = Promise.withResolvers<void>();
    cluster.queue(name).work(() => {
      void cluster.close();
      return handled.promise;
    });
    await other.queue(name).publish(1);
    try {
      await other.election(name).campaign("b", { waitMs: 10_000 });
      expect([term.signal.aborted, lock.signal.aborted]).toEqual([true, false]);
    } finally {
      handled.resolve();
    }
  });
}

function company(check: Check): void {
  check("a handler's context stays in it, and a signal's listeners run in their own", async (cluster, name) => {
    const storage = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const listen = ({ signal }: Held) => signal.addEventListener("abort", () => seen.push(storage.getStore()));
    const handler = (held: Held) => {
      seen.push(storage.getStore());
      listen(held);
      storage.enterWith("entered");
    };
    await storage.run("a", () => cluster.withLock(name, handler));
    await storage.run("b", () => cluster.semaphore(name, 1).with(handler));
    const election = cluster.election(name);
    await storage.run("c", async () => listen(await election.campaign("c")));
    await storage.run("other", () => election.resign());
    expect(seen).toEqual(["a", "a", "b", "b", "c"]);
  });

  check("calls that share a signal or an outer lock add one listener to it", async (cluster, name) => {
    const within = await cluster.lock(name);
    const stop = new AbortController();
    const options = { signal: stop.signal };
    const calls = [1, 2, 3].flatMap(() => [
      cluster.lock(name, { ...options, waitMs: Infinity }),
      cluster.election(name).campaign("a", options),
      cluster.lock(name, { within, shared: true }),
    ]);
    await queued(cluster, name, 6);
    expect([stop.signal, within.signal].map((signal) => getEventListeners(signal, "abort").length)).toEqual([1, 1]);
    stop.abort();
    await Promise.allSettled(calls);
    expect(getEventListeners(stop.signal, "abort")).toEqual([]);
  });
}

function permitsAndElections(check: Check): void {
  check("a semaphore hands out each slot once", async (cluster, name) => {
    const semaphore = cluster.semaphore(name, 3);
    const [two, one] = [await semaphore.acquire({ permits: 2 }), await semaphore.acquire()];
    expect([two.slots, one.slots]).toEqual([[0, 1], [2]]);
    expect(await codeOf(cluster.semaphore(name, 4).acquire())).toBe("semaphore_limit");
    const waiting = semaphore.with(({ slots }) => slots);
    await one.release();
    expect([await waiting, await two.release()]).toEqual([[2], true]);
  });

  check("an observer follows the leaders until its client closes", async (cluster, name, other) => {
    const [a, b] = [cluster.election(name), cluster.election(name)];
    const leaders = other.election(name).leaders();
    expect(await leaders.next()).toEqual({ done: false, value: undefined });
    const { fencingToken, signal } = await a.campaign("a");
    expect((await leaders.next()).value).toEqual({ value: "a", fencingToken });
    const [second, change] = [b.campaign("b"), leaders.next()];
    await queued(cluster, name, 1);
    await a.resign();
    expect(signal.aborted).toBe(true);
    expect((await change).value).toEqual({ value: "b", fencingToken: (await second).fencingToken });
    expect((await a.leader())?.value).toBe("b");
    const end = leaders.next();
    await other.close();
    expect((await end).done).toBe(true);
  });

  check("resign withdraws a waiting campaign", async (cluster, name) => {
    await cluster.election(name).campaign("a");
    const election = cluster.election(name);
    const waiting = codeOf(election.campaign("b"));
    await queued(cluster, name, 1);
    await election.resign();
    expect(await waiting).toBe("aborted");
    await queued(cluster, name, 0);
  });
}
