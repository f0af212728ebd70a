import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { message, receiptsOf, textsOf } from "../conformance/queue-backend/messages.ts";
import { TestQueue } from "../conformance/queue-backend/test-queue.ts";
import { HttpQueues } from "../support/queues/http-queues.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { runCommand } from "../support/cli/run-command.ts";

// Rules Q1, U4.
test("request ids and subscriptions work on a new cluster, outside the shard, and after a restore", async () => {
  // A shard has three replicas, so one of four nodes gets its results from the leader.
  await using cluster = await ProcessCluster.start({ size: 4 });
  const through = (id: string) => new TestQueue(new HttpQueues([cluster.url(id)], "majority_disk"), "orders");
  const messages = [...cluster.ids, "lost"].map((text) => message(text));
  const publish = (id: string) =>
    through(id).backend.publish("orders", messages, { requestId: { client: 7, sequence: 1, floor: 1 } });
  const [first, ...repeats] = await Promise.all(cluster.ids.map(publish));
  for (const repeat of repeats) expect(repeat).toEqual(first!);
  let last = await through("node1").subscribe({ max: 1 });
  for (const id of cluster.ids) {
    last = await through(id).subscribe({ max: 1, acks: [...receiptsOf(last), ...receiptsOf(last)] });
    expect(last.ends).toEqual(["done", "stale_attempt"]);
  }

  const file = join(cluster.directory, "backup");
  const run = async (...words: string[]) =>
    expect(await runCommand([...cluster.program, ...words])).toMatchObject({ code: 0 });
  await run("backup", file, "--url", cluster.url("node1"));
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  const { dataDirectory, peerPort } = cluster.node("node1");
  rmSync(dataDirectory, { recursive: true });
  await run("restore", file, "--data", dataDirectory, "--id", "node1");
  cluster.startNode("node1", { "--peers": `node1=127.0.0.1:${peerPort}` });
  await cluster.ready("node1");
  expect(await publish("node1")).toEqual(first!);
  expect(textsOf((await through("node1").subscribe({ epoch: 2, held: [] })).deliveries)).toEqual(["lost"]);
}, 120_000);
