/** The cache's and the ledger's calls under faults, over a scripted cluster and a simulated clock. */
import { describe, expect, spyOn, test } from "bun:test";
import { Hono } from "hono";
import { errorCodes, type ErrorCode } from "../../../../src/api/errors.ts";
import { Caller } from "../../../../src/library/client/caller.ts";
import { sleep } from "../../../../src/library/client/clock.ts";
import { clusterOver } from "../../../../src/library/client/cluster.ts";
import { connectionError, refusalError } from "../../../../src/library/client/errors.ts";
import { cached } from "../../../../src/library/client/hono.ts";
import { type MufakatError, RawJson, type Transport } from "../../../../src/library/client/index.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { Timeline } from "../../../simulation/client-locks/timeline.ts";

type State = "ok" | "killed" | "paused" | ErrorCode;

const settled = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const found = (text: string) => ({ status: "found", data: RawJson.from(text) });

/** Three nodes that answer within `replyMs`. Every key is missing, unless `outputs` says otherwise. */
function scripted(state: State = "ok") {
  const clock = new Timeline(new Prng(1));
  const script = { state, clusterId: "ours", replyMs: 10, lostReplies: 0, slowKeys: /^$/ };
  const outputs: Record<string, object> = { "cache.beginFill": { status: "granted", fill_token: "t" } };
  const sent: string[] = [];
  const inputs: Readonly<Record<string, unknown>>[] = [];
  const transport: Transport = async (url, { onBroken }) => {
    if (script.state === "killed") throw connectionError(url, "connection refused", "definite");
    if (script.state === "unauthorized") throw refusalError(url, 401, { code: "unauthorized", message: "" });
    if (script.state === "paused") await new Promise(() => {});
    const view = { cluster_id: script.clusterId, node_id: url, members: [], groups: [] };
    return {
      view,
      close() {},
      send({ name, input, resolve, reject }) {
        const { state: code } = script;
        if (code === "paused" || script.slowKeys.test(String(input["key"]))) return () => {};
        const isGone = code === "killed" || view.cluster_id !== script.clusterId;
        if (!isGone && name.startsWith("cache.")) sent.push(name);
        inputs.push(input);
        if (isGone || script.lostReplies-- > 0) return clock.after(1, () => onBroken("reset"));
        const output = outputs[name] ?? {};
        if (code === "ok")
          return clock.after(script.replyMs + Number(input["wait"] ?? 0) * 1000, () => resolve(output));
        const refusal = refusalError(url, errorCodes[code].status, { code, message: code });
        return clock.after(code === "home_unreachable" ? 5_000 : script.replyMs, () => reject(refusal));
      },
    };
  };
  const caller = new Caller({ urls: ["http://a:1", "http://b:1", "http://c:1"], transport, clock });
  const cluster = clusterOver(caller);
  /** Returns the call's result or error, and the simulated time that it took. */
  const timed = async (call: Promise<unknown>): Promise<[unknown, number]> => {
    const startMs = clock.nowMs;
    return [await clock.run(settled(call)), clock.nowMs - startMs];
  };
  const end = async (call: Promise<unknown>) => (await timed(call))[0];
  return { caller, cluster, key: cluster.cache("k"), clock, script, outputs, sent, inputs, timed, end };
}

describe("after a lost reply", () => {
  test("a delete is retried only if it is repeatable", async () => {
    const { key, script, outputs, end } = scripted();
    outputs["cache.delete"] = { status: "deleted" };
    script.lostReplies = 2;
    expect(await end(key.delete())).toMatchObject({ code: "outcome_unknown" });
    expect(await end(key.delete({ repeatable: true }))).toBe(true);
  });

  test("a write is not retried", async () => {
    const { key, script, sent, end } = scripted();
    script.lostReplies = 1;
    expect(await end(key.set(1))).toMatchObject({ code: "outcome_unknown" });
    expect(sent).toEqual(["cache.write"]);
  });
});

describe("calls that share a request", () => {
  test("take only a value that was read after they began (rule C1)", async () => {
    const { key, clock, outputs, sent, end } = scripted();
    outputs["cache.beginFill"] = found("1");
    const first = key.getOrLoad(() => 0);
    await end(sleep(clock, 5));
    outputs["cache.beginFill"] = found("2");
    const later = Array.from({ length: 100 }, () => key.getOrLoad(() => 0));
    expect(await end(Promise.all([first, ...later]))).toEqual([1, ...later.map(() => 2)]);
    expect(sent).toHaveLength(2);
  });

  test("keep their own signals and time limits", async () => {
    const { key, clock, script, outputs, timed } = scripted();
    outputs["cache.beginFill"] = found("1");
    script.replyMs = 1_000;
    const controller = new AbortController();
    clock.after(50, () => controller.abort());
    const ends = [{ signal: controller.signal }, { timeoutMs: 200 }, {}, { timeoutMs: 300 }].map((options) =>
      key.getOrLoad(() => 0, options).catch((error: MufakatError) => [error.retryable, clock.nowMs]),
    );
    expect((await timed(Promise.all(ends)))[0]).toEqual([[false, 50], [true, 200], 1, [true, 300]]);
  });

  test("fail together, after one timeout", async () => {
    const { key, timed } = scripted("killed");
    const [errors, tookMs] = await timed(Promise.all([1, 2, 3].map(() => settled(key.getOrLoad(() => 0)))));
    expect(errors).toMatchObject([1, 2, 3].map(() => ({ code: "no_connection" })));
    expect(tookMs).toBeLessThanOrEqual(15_000);
  });

  test("send no fill_id to nodes that have named none", async () => {
    const { key, outputs, inputs, timed } = scripted();
    outputs["cache.beginFill"] = { status: "loading" };
    expect(await timed(key.getOrLoad(() => 0, { waitMs: 5_000 }))).toMatchObject([{ code: "lock_held" }, 5_010]);
    expect(new Set(inputs.map((input) => input["fill_id"]))).toEqual(new Set([undefined]));
  });

  test("stop waiting for another loader when the client closes", async () => {
    const { caller, key, outputs, timed } = scripted();
    outputs["cache.beginFill"] = { status: "loading" };
    const handler = key.getOrLoad(() => 0, { waitMs: Infinity });
    caller.closers.workers.add(() => handler);
    void caller.close();
    expect(await timed(handler)).toMatchObject([{ code: "closed" }, 2_020]);
  });
});

describe("when the cluster goes away during a load", () => {
  test.each<[string, () => unknown, unknown]>([
    ["value", () => 1, 1],
    ["error", () => Promise.reject("failed"), "failed"],
  ])("its %s arrives within timeoutMs, or when the signal aborts", async (_, loader, outcome) => {
    for (const hasSignal of [false, true]) {
      const { key, clock, script, timed } = scripted();
      const controller = new AbortController();
      clock.after(300, () => controller.abort());
      const options = hasSignal ? { signal: controller.signal } : { timeoutMs: 300 };
      expect(await timed(key.getOrLoad(() => ((script.state = "paused"), loader()), options))).toEqual([outcome, 300]);
    }
  });
});

describe("failOpen", () => {
  const outages = ["killed", "paused", "home_unreachable"] as const;

  test.each(outages.flatMap((state) => [[state, true] as const, [state, false] as const]))(
    "loads at once and stores nothing while the nodes are %s (connected before: %p)",
    async (state, wasConnected) => {
      const { key, clock, script, sent, timed, end } = scripted();
      if (wasConnected) await end(key.getOrLoad(() => 0));
      script.state = state;
      sent.length = 0;
      const causes: MufakatError[] = [];
      const load = () =>
        key.getOrLoad(() => new Date(0), { failOpen: true, onFailOpen: (error) => causes.push(error) });
      const [value, firstMs] = await timed(Promise.all([load(), load()]));
      expect(value).toEqual([new Date(0).toJSON(), new Date(0).toJSON()]);
      expect(firstMs).toBeLessThanOrEqual(state === "killed" ? 50 : 1_000);
      for (const idleMs of [1, 3_000, 60_000]) {
        await end(sleep(clock, idleMs));
        expect((await timed(load()))[1]).toBe(0);
      }
      expect(causes).toMatchObject([1, 2, 3, 4, 5].map(() => ({ retryable: true })));
      script.state = "ok";
      await end(sleep(clock, 10_000));
      expect(sent).not.toContain("cache.completeFill");
      await end(load());
      expect([sent.at(-1), causes.length]).toEqual(["cache.completeFill", 5]);
    },
  );

  test("takes one slow key for no outage", async () => {
    const { cluster, key, script, outputs, timed, end } = scripted();
    outputs["cache.beginFill"] = found('"cached"');
    script.slowKeys = /^k$/;
    const load = (of: typeof key) => of.getOrLoad(() => "loaded", { failOpen: true });
    expect(await end(load(key))).toBe("loaded");
    expect(await end(load(cluster.cache("other")))).toBe("cached");
    expect(await timed(load(key))).toEqual(["loaded", 0]);
  });

  test("lets cached() serve other pages while one is slow, and that one once it answers", async () => {
    const { cluster, clock, script, outputs, end } = scripted();
    outputs["cache.beginFill"] = found(
      JSON.stringify({ headers: [], base64: btoa("cached"), storedAtMs: 0, inputs: { reads: [], hashes: {} } }),
    );
    script.slowKeys = /slow/;
    const middleware = cached(cluster, { ttlMs: 1_000, key: (c) => c.req.path, onError: () => {} });
    const app = new Hono().get("*", middleware, (c) => c.text("fresh"));
    const get = async (path: string) => (await app.request(path)).text();
    expect([await end(get("/slow")), await end(get("/other"))]).toEqual(["fresh", "cached"]);
    script.slowKeys = /^$/;
    await end(sleep(clock, 2_000));
    expect(await end(get("/slow"))).toBe("cached");
  });

  test("takes three slow keys for an outage if no other answers, although the cluster has a leader", async () => {
    const { cluster, script, timed } = scripted();
    script.slowKeys = /^key/;
    const waited: boolean[] = [];
    for (const n of [1, 2, 3, 4]) {
      waited.push((await timed(cluster.cache(`key${n}`).getOrLoad(() => 1, { failOpen: true })))[1] > 0);
    }
    expect(waited).toEqual([true, true, true, false]);
  });

  test("does not wait for a cluster that other calls have found unreachable", async () => {
    const { key, timed, end } = scripted("paused");
    await end(key.get());
    expect(await timed(key.getOrLoad(() => 1, { failOpen: true }))).toEqual([1, 0]);
  });

  test.each(["unauthorized", "forbidden"] as const)("does not hide %s, also after an outage", async (code) => {
    const { key, clock, script, end } = scripted(code);
    const load = () => end(key.getOrLoad(() => 1, { failOpen: true }));
    expect([await load(), await load()]).toMatchObject([{ code }, { code }]);
    script.state = "killed";
    expect(await load()).toBe(1);
    script.state = code;
    await end(sleep(clock, 2_000));
    // This call may only start the probe that ends the outage.
    await load();
    await end(sleep(clock, 2_000));
    expect(await load()).toMatchObject({ code });
  });

  test("does not hide bad input, an abort, a closed client or the loader's error during an outage", async () => {
    const { cluster, key, end } = scripted("killed");
    const failOpen = true;
    expect(await end(key.getOrLoad(() => Promise.reject("failed"), { failOpen }))).toBe("failed");
    const calls = [
      cluster.cache("").getOrLoad(() => 1, { failOpen }),
      key.getOrLoad(() => 1, { failOpen, timeoutMs: -1 }),
      key.getOrLoad(() => 1n, { failOpen }),
      key.getOrLoad(() => 1, { failOpen, signal: AbortSignal.abort() }),
      cluster.close().then(() => key.getOrLoad(() => 1, { failOpen })),
    ].map((call) => call.catch((error: MufakatError) => error.code));
    expect(await end(Promise.all(calls))).toEqual(["bad_request", "bad_request", "bad_request", "aborted", "closed"]);
  });

  test.each(outages)("lets cached() add no delay while the nodes are %s", async (state) => {
    const { cluster, timed } = scripted(state);
    const errors: unknown[] = [];
    const middleware = cached(cluster, { ttlMs: 1_000, key: () => "k", onError: (error) => errors.push(error) });
    const app = new Hono().get("/", middleware, (c) => c.text("fresh", 200, { "Cache-Control": "private" }));
    const get = async () => (await app.request("/")).text();
    expect((await timed(get()))[0]).toBe("fresh");
    expect([await timed(get()), errors.length]).toEqual([["fresh", 0], 2]);
  });

  test("cached() prints a wrong token once, unless onError receives it", async () => {
    using warn = spyOn(console, "warn").mockImplementation(() => {});
    const { cluster, end } = scripted("unauthorized");
    const app = new Hono().get("/", cached(cluster, { ttlMs: 1_000, key: () => "k" }), (c) => c.text("fresh"));
    for (const _ of [1, 2]) expect(await end(Promise.resolve(app.request("/")))).toMatchObject({ status: 200 });
    expect(warn.mock.calls).toEqual([[expect.stringContaining("unauthorized")]]);
  });
});

describe("the ledger", () => {
  test("does not continue a list of entries on a cluster that has replaced the first", async () => {
    const { cluster, script, outputs, end } = scripted();
    const json = RawJson.from("{}");
    outputs["ledger.entries"] = { entries: [{ operation: json, result: json }], next: 2 };
    const entries = cluster.ledger.entries();
    expect(await end(entries.next())).toMatchObject({ done: false });
    script.clusterId = "restored";
    expect(await end(entries.next())).toMatchObject({ code: "wrong_cluster" });
  });

  test("tries other identities only within timeoutMs", async () => {
    const { cluster, script, timed } = scripted("stale_timestamp");
    script.replyMs = 200;
    expect((await timed(cluster.ledger.submit({}, { timeoutMs: 300 })))[1]).toBeLessThanOrEqual(300);
  });
});
