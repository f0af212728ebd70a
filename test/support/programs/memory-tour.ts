/** A program for Node and Deno. It reaches the server code that needs replacements for built-ins, or in-memory ports. */
import assert from "node:assert/strict";
import { limits } from "../../../src/core/kernel/limits.ts";

const builtIns = (): unknown =>
  [Promise, Map, Uint8Array, Uint8Array.prototype, ArrayBuffer.prototype].map((object) => Reflect.ownKeys(object));
const before = builtIns();
const { memoryCluster } = await import("mufakat/testing");
const cluster = memoryCluster();
const { genesis } = cluster;

await cluster.call("schedules.set", {
  queue: "due",
  schedule: "s",
  cron: "* * * * * *",
  zone: "Europe/Berlin",
  data: 1,
});

// Checkpoints move the first entries into the store.
for (let n = 1; n <= 3 * limits.checkpointEvery; n++) await cluster.ledger.submit({ n });
assert.deepEqual((await cluster.ledger.entry(2, { genesis })).operation, { n: 2 });

// A long backlog is paged.
const messages = Array.from({ length: 1_000 }, (_, data) => ({ data }));
const batches = limits.maxHotMessages / messages.length + 2;
for (let n = 0; n < batches; n++) await cluster.call("queues.publishBatch", { queue: "long", messages });
for (let n = 0; n < 3; n++) {
  const received = await cluster.call("queues.receiveBatch", { queue: "long", max: messages.length });
  assert.deepEqual(
    received.messages.map(({ data }) => ({ data: Number(data.text) })),
    messages,
  );
}

const due = await cluster.call("queues.receiveBatch", { queue: "due", max: 1, wait: 20 });
await cluster.call("queues.ack", { ack_tokens: due.messages.map((message) => message.ack_token) });

await cluster.lock("held");
const other = cluster.connect();
const waits = Promise.allSettled([other.lock("held"), other.call("queues.receiveBatch", { queue: "empty", wait: 20 })]);
await other.status();
await cluster.close();
await waits;
assert.ok(!process.getActiveResourcesInfo().includes("Timeout"), "a timer is left after close");
assert.deepEqual(builtIns(), before);
console.log("done");
