/** Large flows, long listings and large results on real nodes (rules J8 and J9). */
import { expect, test } from "bun:test";
import type { FlowJob } from "bullmq";
import { connect } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, jobs } from "../../support/jobs/bullmq-app.ts";

const CHILDREN = 10_000;

function appOn(nodes: ProcessCluster): BullmqApp {
  return new BullmqApp(
    connect(
      nodes.ids.map((id) => nodes.url(id)),
      { timeoutMs: 90_000 },
    ),
  );
}

function shardLeader({ cluster }: BullmqApp): Promise<string> {
  const find = async (): Promise<string | undefined> => {
    const shards = (await cluster.status()).groups.filter(({ group }) => group > 0);
    return shards[shardOf("bull", shards.length)]?.leader ?? undefined;
  };
  return eventually(find, { what: "the shard's leader" });
}

function family(count: number): FlowJob {
  const children = Array.from({ length: count }, (_, at) => ({ name: "", queueName: "mail", data: at }));
  return { name: "", queueName: "parents", opts: { jobId: "parent" }, children };
}

test("a flow of 10,000 children is added whole across a killed leader, and listed whole beside a worker", async () => {
  await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  await using producer = appOn(nodes);
  await using other = appOn(nodes);
  const queue = other.queue();
  await queue.waitUntilReady();
  let hasCommitted = false;
  producer.beforeSending = async ([first]) => {
    if (first?.type === "stage" && first.index === 5) expect(await queue.count()).toBe(0);
    if (first?.type !== "collect" || hasCommitted) return;
    hasCommitted = true;
    await nodes.kill(await shardLeader(other));
    // The producer sends nothing more until the new leader has added the rest.
    await eventually(async () => (await queue.count()) === CHILDREN, { what: "all children", deadlineMs: 90_000 });
  };
  const { job } = await producer.flows().add(family(CHILDREN));
  expect(await job.getDependenciesCount()).toMatchObject({ unprocessed: CHILDREN });

  const worker = producer.worker(null);
  other.beforeQuery = (query) => query.type === "list" && query.cursor && worker.getNextJob("t");
  expect((await queue.getWaiting()).map(({ data }) => data as number)).toEqual([...Array(CHILDREN).keys()]);
  await job.removeUnprocessedChildren();
  expect([await queue.count(), await job.getState()]).toEqual([0, "waiting-children"]);
}, 240_000);

test("120 results of 400 kB all reach a listener that was busy", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await using app = appOn(nodes);
  const queue = app.queue();
  const busy = Promise.withResolvers<void>();
  app.beforeQuery = (query) => query.type === "events" && query.after !== undefined && busy.promise;
  const heard: string[] = [];
  await app
    .events()
    .on("completed", ({ jobId }) => heard.push(jobId))
    .waitUntilReady();
  await queue.addBulk(jobs(120, { removeOnComplete: true }));
  app.worker(async () => "x".repeat(400_000)).on("completed", ({ id }) => id === "120" && busy.resolve());
  await eventually(() => heard.includes("120"), { what: "the last result", deadlineMs: 180_000 });
  expect(heard).toHaveLength(120);
}, 240_000);
