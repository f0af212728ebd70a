/** A closing Worker of BullMQ 6.2 repeats a call without a pause for as long as it fails with a connection error. */
import { describe, expect, test } from "bun:test";
import type { Worker } from "bullmq";
import { backend } from "../../../../src/library/bullmq/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { onStore, VERSIONS } from "../../../conformance/bullmq/versions.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, HeldJobs } from "../../../support/jobs/bullmq-app.ts";

/** Counts the calls of a method, and breaks a loop that would block the test indefinitely. */
function countCalls(owner: object, method: string, before?: () => Promise<void>): { count: number } {
  const original = Reflect.get(owner, method) as (...inputs: unknown[]) => unknown;
  const calls = { count: 0 };
  Reflect.set(owner, method, async (...inputs: unknown[]) => {
    if (++calls.count === 100) throw new Error("an endless loop");
    await before?.();
    return original.apply(owner, inputs);
  });
  return calls;
}

describe.each(VERSIONS)("a worker of the %s BullMQ ends", (_, bullmq) => {
  function openWorker(app: BullmqApp, held: HeldJobs): Worker {
    const options = { connection: {}, autorun: false };
    const store = { connection: {}, factory: backend(app.cluster) };
    return onStore(bullmq, store, () => new bullmq.Worker("mail", held.processor, options).on("error", () => {}));
  }

  test("if its client closes before its last job has finished", async () => {
    await using app = new BullmqApp(memoryCluster());
    const held = new HeldJobs();
    const worker = openWorker(app, held);
    const calls = countCalls(worker.getBackend(), "moveToCompleted");
    countCalls(worker.getBackend(), "moveToFailed");
    await app.queue().add("job", {});
    const running = worker.run().catch(() => {});
    await eventually(() => held.started.length === 1, { what: "the job to start" });
    const closing = worker.close();
    await app.cluster.close();
    held.end("1");
    await Promise.all([running, closing]);
    expect(calls.count).toBeWithin(1, 3);
  });

  test.each([
    ["updateJobSchedulerNextMillis", "tick"],
    ["isJobScheduler", "a::::1000"],
  ])("if it is closed by force before %s", async (method, id) => {
    await using app = new BullmqApp(memoryCluster());
    const worker = openWorker(app, new HeldJobs());
    const calls = countCalls(worker.getBackend(), method, () =>
      worker.close(true).then(() => worker.getBackend().closing),
    );
    await app.queue().upsertJobScheduler(id, { every: 1_000 });
    await worker.run();
    expect(calls.count).toBeWithin(1, 3);
  });
});
