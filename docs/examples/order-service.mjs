// An order service. Start any number of workers, and kill workers or a node while they run.
//
//   node order-service.mjs place 100    places 100 orders
//   node order-service.mjs work         ships orders until Ctrl-C
//   node order-service.mjs              does both with three orders
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "mufakat";

const [command, count = "3"] = process.argv.slice(2);
const cluster = connect();
const orders = cluster.queue(command === undefined ? "shop-demo" : "shop-orders");

async function place() {
  // A group keeps each customer's orders in sequence.
  const messages = Array.from({ length: Number(count) }, (_, i) => ({
    data: { id: i + 1 },
    group: `customer-${i % 20}`,
  }));
  const placed = await orders.publishBatch(messages);
  console.log(`placed ${placed.length} orders`);
}

// A worker can die between shipping and its ack, so a real carrier should deduplicate by the order's id.
async function ship(order, delivery) {
  const startMs = Date.now();
  // The signal aborts before the order can go to another worker.
  await sleep(100, undefined, { signal: delivery.signal });
  console.log(`shipped order ${order.id} (attempt ${delivery.attempt}, from ${startMs} to ${Date.now()})`);
}

if (command === "place") {
  await place();
} else if (command === "work") {
  // The orders of a killed worker go to another within five seconds.
  const worker = orders.work(ship, { concurrency: 4, visibilityMs: 5_000 });
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => void worker.stop());
  await worker.done;
} else if (command === undefined) {
  await place();
  const worker = orders.work(ship, { onCompleted: (order) => order.id === 3 && worker.stop() });
  await worker.done;
  // prints: placed 3 orders
  // prints: shipped order 1 (attempt 1, …)
  // prints: shipped order 2 (attempt 1, …)
  // prints: shipped order 3 (attempt 1, …)
} else {
  console.error("usage: order-service.mjs [place COUNT | work]");
  process.exitCode = 2;
}
await cluster.close();
