/** What the client notices about its cluster and tells the application, over scripted nodes and a simulated clock. */
import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { hostname } from "node:os";
import { sleep } from "../../../../src/library/client/clock.ts";
import { connect, type ConnectOptions, type Lock, type MufakatError } from "../../../../src/library/client/index.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { Timeline } from "../../../simulation/client-locks/timeline.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const healthy = (options?: ConnectOptions) => scripted({ a: "ok", b: "ok", c: "ok" }, options);
const write = { key: "k", data: 1 };
const silenceWarnings = () => spyOn(console, "warn").mockImplementation(() => {});
afterEach(() => mock.restore());

describe("a replaced cluster", () => {
  test.each(["foreign", "recreated"] as const)("is reported once: %s", async (behaviour) => {
    const onClusterReplaced = mock();
    const { cluster, end, become } = healthy({ onClusterReplaced });
    await end(cluster.status());
    become(behaviour);
    await end(cluster.status());
    become(behaviour);
    expect(await end(cluster.status())).toHaveProperty("node");
    expect(onClusterReplaced).toHaveBeenCalledTimes(1);
  });

  test("gets a warning if the application has no callback", async () => {
    const warn = silenceWarnings();
    const { cluster, end, become } = healthy();
    await end(cluster.status());
    become("recreated");
    await end(cluster.status());
    expect(warn.mock.calls).toEqual([[expect.stringContaining("restored or recreated. This client has lost")]]);
  });

  test("is not confused with a restart or a wiped node, which gets no request (rule M1)", async () => {
    const onClusterReplaced = mock();
    const { cluster, end, become, behaviours } = healthy({ onClusterReplaced });
    await end(cluster.status());
    become("ok");
    Object.assign(behaviours, { a: "wiped", c: "down" });
    expect(await end(cluster.status())).toEqual({ node: "b" });
    expect(onClusterReplaced).not.toHaveBeenCalled();
  });

  test("that has voided the token takes the locks with it", async () => {
    let isVoid = false;
    const answer = async (url: string) => {
      if (isVoid) return Response.json({ error: { code: "unauthorized", message: "void" } }, { status: 401 });
      const view = { cluster_id: "ours", node_id: "a", members: [], groups: [] };
      return Response.json(url.includes("/lock") ? { lock_name: "a", fencing_token: 1 } : view);
    };
    const { cluster, end, clock } = healthy({ transport: "http", fetch: answer });
    const lock = (await end(cluster.lock("a", { ttlMs: 3_600_000 }))) as Lock;
    await end(sleep(clock, 3_000));
    lock.assertHeld();
    isVoid = true;
    await end(sleep(clock, 3_000));
    expect(lock.signal.reason).toMatchObject({ code: "lock_lost", cause: { code: "unauthorized" } });
  });

  test("gets a call that waited for its first leader", async () => {
    const { cluster, end, become, clock } = healthy({ onClusterReplaced() {} });
    await end(cluster.status());
    become("wiped");
    clock.outside(2_000, () => become("recreated"));
    expect(await end(cluster.call("cache.write", write))).toHaveProperty("node");
  });
});

describe("the connection's state", () => {
  test.each(["down", "silent", "no_leader"] as const)("follows an idle client's cluster: %s", async (behaviour) => {
    const changes: [string, string | undefined][] = [];
    const { cluster, end, become, clock } = healthy({
      onConnectionChange: (state, cause) => changes.push([state, cause?.outcome]),
    });
    const states = [cluster.connectionState()];
    await end(cluster.status());
    for (const next of ["ok", behaviour, "ok"] as const) {
      become(next);
      await end(sleep(clock, 8_000));
      states.push(cluster.connectionState());
    }
    await end(cluster.close());
    expect([...states, cluster.connectionState()].join()).toBe("connecting,connected,unreachable,connected,closed");
    expect(changes.join(" ")).toBe("connected, unreachable,definite connected, closed,");
    expect(clock.events.size).toBe(0);
  });

  test.each(["down", "silent"] as const)("stays connected while one node is %s", async (behaviour) => {
    const onConnectionChange = mock();
    const { cluster, end, behaviours, breaks, clock } = healthy({ onConnectionChange });
    await end(cluster.call("cache.write", write));
    behaviours.a = behaviour;
    if (behaviour === "down") breaks.get("a")?.("killed");
    await end(sleep(clock, 20_000));
    expect(onConnectionChange.mock.calls).toEqual([["connected", undefined]]);
  });

  test("costs no request and no timer unless the application asks", async () => {
    const { cluster, end, clock, route } = healthy();
    await end(cluster.call("cache.write", write));
    await end(sleep(clock, 20_000));
    expect([route(), clock.events.size]).toEqual(["a", 0]);
  });

  test("reaches a callback in the context of connect, and survives its failure", async () => {
    const warn = silenceWarnings();
    const tenant = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const onConnectionChange = (): never => {
      seen.push(tenant.getStore());
      tenant.enterWith("callback");
      throw new Error("failed");
    };
    const { cluster, end } = tenant.run("main", () => healthy({ onConnectionChange }));
    await tenant.run("request", () => end(cluster.call("cache.write", write)));
    await end(cluster.close());
    expect(seen).toEqual(["main", "main"]);
    expect(warn).toHaveBeenCalledTimes(2);
  });
});

test("the trace hook starts in the context of its call, and cannot change that context", async () => {
  const tenant = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const { cluster, end } = healthy({
    trace(_operation, call) {
      seen.push(tenant.getStore());
      tenant.enterWith("hook");
      return call();
    },
  });
  await tenant.run("request", () => end(Promise.all([cluster.status(), cluster.status()])));
  expect(seen).toEqual(["request", "request"]);
});

test.each([false, true])("a frozen process writes on a new link (monotonic clock stopped: %p)", async (isSleep) => {
  const { cluster, end, clock, links } = healthy();
  const writeAfter = async (frozenMs: number): Promise<number> => {
    clock.pause(frozenMs, isSleep);
    await end(sleep(clock, 1));
    expect(await end(cluster.call("cache.write", write))).toEqual({ node: "a" });
    return links.opened;
  };
  expect([await writeAfter(0), await writeAfter(20_000), await writeAfter(20_000)]).toEqual([1, 1, 1]);
  expect([await writeAfter(36_000), links.open]).toEqual([2, 1]);
});

test("a call after a long silence keeps the link of a write that is under way", async () => {
  const { cluster, end, clock, links, outputs } = healthy();
  await end(cluster.status());
  await end(sleep(clock, 25_900));
  outputs["cache.write"] = "waits";
  const failed = mock();
  cluster.call("cache.write", write).catch(failed);
  await end(sleep(clock, 200));
  await end(cluster.status());
  expect([failed.mock.calls, links.opened]).toEqual([[], 1]);
});

describe("close", () => {
  test("fails waiting calls while it still finishes other work, but lets a quick one succeed", async () => {
    const { cluster, end, outputs, clock } = healthy();
    Object.assign(outputs, { "queues.publishBatch": "waits", "queues.receive": "waits" });
    const receive = () => cluster.call("queues.receive", { queue: "q", wait: 60 }).catch((error: unknown) => error);
    const before = receive();
    void cluster.queue("q").publish(1);
    void cluster.close();
    const results = await end(Promise.all([before, receive(), cluster.call("locks.acquire", { lock_name: "free" })]));
    const closed = { code: "closed", outcome: "unknown" };
    expect(results).toMatchObject([closed, closed, { node: "a" }]);
    expect(clock.nowMs).toBeLessThan(2_000);
  });

  test.each(["timeoutMs", "closeTimeoutMs", "a second call"])("gives up on a silent cluster: %s", async (way) => {
    const { cluster, end, become, clock, links } = healthy(way === "closeTimeoutMs" ? { closeTimeoutMs: 300 } : {});
    await end(cluster.status());
    become("silent");
    const published = cluster
      .queue("q")
      .publish(1)
      .catch((error: unknown) => error);
    if (way === "a second call") void cluster.close();
    await end(
      Promise.resolve(way === "closeTimeoutMs" ? cluster[Symbol.asyncDispose]() : cluster.close({ timeoutMs: 300 })),
    );
    expect(await end(published)).toMatchObject({ code: "closed", outcome: "unknown" });
    expect(clock.nowMs).toBeLessThan(600);
    expect(links.open).toBe(0);
  });
});

test("calls share one listener on a signal, and remove it", async () => {
  const { cluster, end, clock } = scripted({ a: "silent", b: "down", c: "down" });
  const controller = new AbortController();
  const { signal } = controller;
  const calls = Array.from({ length: 11 }, () => cluster.status({ signal }).catch(({ code }: MufakatError) => code));
  const counts = [getEventListeners(signal, "abort").length];
  await end(sleep(clock, 100));
  counts.push(getEventListeners(signal, "abort").length);
  controller.abort();
  expect(await end(Promise.all(calls))).toEqual(Array(11).fill("aborted"));
  expect([...counts, getEventListeners(signal, "abort").length]).toEqual([1, 1, 0]);
});

test("an error names the operation and what it works on", async () => {
  const { cluster, end } = scripted({ a: "forbidden", b: "down", c: "down" });
  const calls = [
    cluster.queue("mails").publish(1),
    cluster.lock("payroll"),
    cluster.lockAll(["one", "two"]),
    cluster.call("cache.write", write),
    cluster.status(),
  ];
  expect(await end(Promise.all(calls.map((call) => call.catch(({ message }: Error) => message))))).toEqual([
    'forbidden (queues.publishBatch "mails")',
    'forbidden (locks.acquire "payroll")',
    'forbidden (locks.acquireAll "one,two")',
    'forbidden (cache.write "k")',
    "forbidden (cluster.status)",
  ]);
});

describe("a client's name", () => {
  test("is the host and the pid, unless it is given", () => {
    expect(connect("a:1").name).toBe(`${hostname()}:${process.pid}`);
    expect(connect("a:1", { name: "kasa İzmir/2" }).name).toBe("kasa İzmir/2");
  });

  test.each(["", "a\nb", "\u001B[31m", "a\u202Eb", "\uD800", "ğ".repeat(65)])("cannot be %j", (name) => {
    expect(() => connect("a:1", { name })).toThrow("name must be text of 1 to 128 bytes");
  });
});

test.each([
  [undefined, 1],
  ["http", 0],
] as const)("with the transport %p, a failed WebSocket causes %d warnings", async (transport, count) => {
  const warn = silenceWarnings();
  const view = { cluster_id: "ours", node_id: "a", members: [], groups: [] };
  let requests = 0;
  // The failure of the first call makes the client open a link to the second address.
  const fetch = async (): Promise<Response> =>
    ++requests === 2
      ? Response.json({ error: { code: "not_ready", message: "" } }, { status: 503 })
      : Response.json(view);
  class WebSocket {
    send(): void {}
    close(): void {}
    addEventListener(type: string, listener: (event: never) => void): void {
      if (type === "error") queueMicrotask(listener as () => void);
    }
  }
  await using cluster = connect("a:1,b:1", { transport, fetch, WebSocket });
  await cluster.status();
  expect(requests).toBe(4);
  expect(warn.mock.calls).toEqual(Array(count).fill([expect.stringContaining("uses HTTP")]));
});

test.each([
  ["keeps to the connection if a load balancer sends some WebSockets to a node that is stopping", 4, 1, "connection"],
  ["falls back to HTTP if WebSockets stop working", Infinity, 1, "http"],
  ["falls back to HTTP if WebSockets are refused slowly", Infinity, 1_000, "http"],
])("a client %s", async (_, refused, afterMs, wanted) => {
  const clock = new Timeline(new Prng(1));
  silenceWarnings();
  const view = { cluster_id: "ours", node_id: "a", members: [], groups: [] };
  const sockets: EventTarget[] = [];
  class WebSocket extends EventTarget {
    constructor() {
      super();
      const isRefused = sockets.length > 0 && sockets.length <= refused;
      sockets.push(this);
      clock.after(afterMs, () => this.dispatchEvent(new Event(isRefused ? "error" : "open")));
    }
    send(text: string): void {
      const frame = JSON.parse(text) as [id: number][] | object;
      const reply = Array.isArray(frame)
        ? frame.map(([id]) => [id, 200, { by: "connection" }])
        : { ...view, type: "welcome", abilities: ["cluster.status"] };
      queueMicrotask(() => this.dispatchEvent(new MessageEvent("message", { data: JSON.stringify(reply) })));
    }
    close(): void {}
  }
  const fetch = async (): Promise<Response> => Response.json({ ...view, by: "http" });
  await using cluster = connect("balancer:1", { clock, fetch, WebSocket: WebSocket as never });
  await clock.run(cluster.status());
  sockets[0]!.dispatchEvent(new Event("error"));
  expect(await clock.run(cluster.status())).toMatchObject({ by: wanted });
});
