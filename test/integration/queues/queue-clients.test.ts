import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { QueueError } from "../../../src/node/server/plumbing/shards/errors.ts";
import { message, receiptsOf, textsOf } from "../../conformance/queue-backend/messages.ts";
import { TestQueue } from "../../conformance/queue-backend/test-queue.ts";
import { HttpQueues } from "../../support/queues/http-queues.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { runCommand } from "../../support/cli/run-command.ts";

// Rules Q1, U4.
test("request ids and subscriptions work on a new cluster, outside the shard, and after a restore", async () => {
  // A shard has three replicas, so one of four nodes gets its results from the leader.
  await using cluster = await ProcessCluster.start({ size: 4, flags: SLOW_HEARTBEATS });
  const through = (id: string) => new TestQueue(new HttpQueues([cluster.url(id)], "majority_disk"), "orders");
  const messages = [...cluster.ids, "lost"].map((text) => message(text));
  const requestId = { client: 7, sequence: 1, floor: 1 };
  // The shard may still be electing its leader. The request id makes a repeat safe. Any other error is a result.
  const attempt = (id: string) =>
    through(id)
      .backend.publish("orders", messages, { requestId })
      .catch(
        (error: unknown) => !(error instanceof QueueError && /^(no_leader|outcome_unknown)$/.test(error.code)) && error,
      );
  const publish = (id: string) => eventually(() => attempt(id), { what: `a publish on ${id}` });
  const [first, ...repeats] = await Promise.all(cluster.ids.map(publish));
  expect(first).toBeArrayOfSize(messages.length);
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
