/** BullMQ's `prefix: ""` on a real node. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, jobs } from "../../support/jobs/bullmq-app.ts";

test("a queue with an empty prefix survives a restart, runs its jobs and is listed", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  await using app = new BullmqApp(connect(nodes.url("node1")));
  const queue = app.queue("mail", "");
  await queue.addBulk(jobs(5, { removeOnFail: { age: null, count: 1_000 } }));
  await nodes.kill("node1");
  nodes.startNode("node1");
  await nodes.ready("node1");
  app.worker(() => Promise.reject(new Error("broken")), { prefix: "" });
  await eventually(async () => (await queue.getFailedCount()) === 5, { what: "five failed jobs" });
  expect(await app.cluster.call("jobs.list", {})).toMatchObject({ queues: [{ queue: ":mail" }] });
  expect((await app.cluster.call("jobs.failures", { queue: ":mail" })).failures).toHaveLength(5);
}, 120_000);
