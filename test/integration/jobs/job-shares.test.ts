/** Rule J7 on real nodes, where each worker has a client of its own. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "../../../src/library/client/index.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, HeldJobs, jobs } from "../../support/jobs/bullmq-app.ts";

test("four idle workers that were given different nodes share a burst of delayed jobs", async () => {
  await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  await using opened = new AsyncDisposableStack();
  const workers = [0, 1, 2, 0].map((at) => ({
    app: opened.use(new BullmqApp(connect(nodes.url(nodes.ids[at]!)))),
    held: new HeldJobs(),
  }));
  await Promise.all(workers.map(({ app, held }) => once(app.worker(held.processor, { concurrency: 64 }), "drained")));
  await workers[0]!.app.queue().addBulk(jobs(60, { delay: 100, timestamp: Date.now() }));
  await eventually(() => workers.flatMap(({ held }) => held.started).length === 60, { what: "all jobs to start" });
  expect(Math.min(...workers.map(({ held }) => held.started.length))).toBeGreaterThanOrEqual(5);
}, 120_000);
