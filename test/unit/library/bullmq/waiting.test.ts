/** BullMQ does not handle a failure of the read in `waitUntilFinished`, so one would end the process. */
import { expect, test } from "bun:test";
import type { Cluster } from "../../../../src/library/client/cluster.ts";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { BullmqApp, failure } from "../../../support/jobs/bullmq-app.ts";

/** Waits for a completed job, while the first query about it fails. */
async function waitAfter(error: MufakatError): Promise<unknown> {
  const cluster = memoryCluster();
  let failing: MufakatError | undefined;
  const call: Cluster["call"] = (name, input, options) => {
    const thrown = name === "jobs.ask" && (input as { wait: number }).wait === 0 ? failing : undefined;
    if (thrown === undefined) return cluster.call(name, input, options);
    failing = undefined;
    return Promise.reject(thrown);
  };
  await using app = new BullmqApp({ ...cluster, call });
  const job = await app.queue().add("", {});
  await (await app.worker(null).getNextJob("t")).moveToCompleted("done", "t", false);
  const events = app.events();
  await events.waitUntilReady();
  failing = error;
  return await job.waitUntilFinished(events);
}

test("`waitUntilFinished` outlasts an outage", async () => {
  expect(await waitAfter(new MufakatError("no_connection", "No node answers."))).toBe("done");
});

test.each(["unauthorized", "closed"] as const)("`waitUntilFinished` rejects after the error %s", async (code) => {
  expect((await failure(waitAfter(new MufakatError(code, "It is closed.")))).message).toContain("is closed");
});
