/** An application's tests fake their timers and let the clock jump. That is no outage, so BullMQ's objects go on. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp } from "../../support/jobs/bullmq-app.ts";

const HOUR_MS = 3_600_000;

/** Replaces the globals, as Jest, Vitest and Sinon do. Bun's own fake timers work inside the runtime instead. */
class FakeTime implements Disposable {
  private readonly real = { setTimeout, clearTimeout, Date, performance };
  private readonly timers = new Set<{ atMs: number; run: () => void }>();
  private startMs = Date.now();
  private passedMs = 0;

  constructor() {
    const { real, timers } = this;
    Object.assign(globalThis, {
      setTimeout: (run: () => void, ms = 0) => {
        const timer = { atMs: this.passedMs + ms, run, unref() {} };
        timers.add(timer);
        return timer;
      },
      clearTimeout: (timer: never) => timers.delete(timer) || real.clearTimeout(timer),
      Date: Object.assign(class extends Date {}, { now: () => this.startMs + this.passedMs }),
      // It also moves by itself, because `eventually` needs it for its deadline.
      performance: { now: () => real.performance.now() + this.passedMs },
    });
  }

  moveDate(ms: number): void {
    this.startMs += ms;
  }

  runTimers(ms: number): void {
    const untilMs = this.passedMs + ms;
    for (;;) {
      const [next] = [...this.timers].toSorted((a, b) => a.atMs - b.atMs);
      if (next === undefined || next.atMs > untilMs) break;
      this.timers.delete(next);
      this.passedMs = next.atMs;
      next.run();
    }
    this.passedMs = untilMs;
  }

  [Symbol.dispose](): void {
    Object.assign(globalThis, this.real);
  }
}

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

describe.each<[string, () => Cluster]>([
  ["over a connection", () => connect(nodes.url("node1"), { transport: "connection" })],
  ["over HTTP", () => connect(nodes.url("node1"), { transport: "http" })],
  ["in memory", () => memoryCluster()],
])("%s", (_, open) => {
  describe.each([
    ["moveDate", 60_000],
    ["moveDate", HOUR_MS],
    ["runTimers", 60_000],
    ["runTimers", HOUR_MS],
  ] as const)("after %s by %d ms", (jump, ms) => {
    test("a listener and a Worker go on, whether their waits have reached the node or not", async () => {
      using time = new FakeTime();
      await using app = new BullmqApp(open());
      const name = crypto.randomUUID();
      const queue = app.queue(name);
      const events = app.events("$", name);
      let completed = 0;
      events.on("completed", () => completed++);
      await events.waitUntilReady();
      app.worker(async () => {}, { lockDuration: 10 * HOUR_MS }, name);
      const runJob = async (number: number): Promise<void> => {
        await queue.add("job", {});
        await eventually(() => completed === number, { what: `the listener hears of job ${number}` });
      };
      await runJob(1);
      time[jump](ms);
      await runJob(2);
      events.once("completed", () => setImmediate(() => time[jump](ms)));
      const heard = new Promise((resolve) => events.once("completed", () => setImmediate(resolve)));
      await Promise.all([queue.add("job", {}), heard]);
      await runJob(4);
      expect(app.errors).toEqual([]);
    });
  });
});

test("without BullMQ, the fake clock ends a call to a cluster that is down", async () => {
  using time = new FakeTime();
  const fetch = () => Promise.reject(new TypeError("fetch failed"));
  await using cluster = connect(nodes.url("node1"), { transport: "http", timeoutMs: 120_000, fetch });
  let code: unknown;
  cluster
    .queue("mails")
    .publish(1)
    .catch((error) => (code = error.code));
  for (let second = 0; second < 200; second++) {
    await new Promise(setImmediate);
    time.runTimers(1_000);
  }
  // If one step passes both the last pause and the deadline, the publish times out while its request is still open.
  expect(code).toBeOneOf(["no_connection", "outcome_unknown"]);
});
