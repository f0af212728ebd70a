import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/connect.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

test("a node's history counts all work across a failover, and outlasts its restart", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  const leader = await cluster.leader();
  const witness = cluster.ids.find((id) => id !== leader)!;
  await using client = connect(cluster.url(witness));
  const points = async (name: "jobs.timeSeries" | "queues.timeSeries") =>
    (await client.call(name, { queue: "mail" })).points;
  const added = async (): Promise<number[]> =>
    [await points("jobs.timeSeries"), await points("queues.timeSeries")].map((all) =>
      all.reduce((sum, each) => sum + each.added, 0),
    );
  const addSome = async (): Promise<void> => {
    const items = Array.from({ length: 50 }, (_, data) => ({ data }));
    await client.call("jobs.addBatch", { queue: "mail", jobs: items });
    await client.queue("mail").publishBatch(items);
  };
  const hasBegun = async () =>
    (await points("jobs.timeSeries")).length > 0 && (await points("queues.timeSeries")).length > 0;
  await eventually(hasBegun, { what: "the first samples" });
  await addSome();
  await cluster.kill(leader);
  await cluster.leader();
  await addSome();
  await eventually(async () => Math.min(...(await added())) >= 100, {
    what: "a sample",
    intervalMs: 500,
    deadlineMs: 45_000,
  });
  await cluster.stop(witness);
  for (const id of [leader, witness]) cluster.startNode(id);
  await cluster.ready(witness);
  expect(await added()).toEqual([100, 100]);
}, 90_000);
