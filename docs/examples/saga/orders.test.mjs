// Run it with `node --test`. It needs no cluster, and three days pass in a moment.
import assert from "node:assert/strict";
import { test } from "node:test";
import { memoryCluster } from "mufakat/testing";
import { orderSaga, THREE_DAYS } from "./orders.mjs";

/** A shop whose only packet of tea has just been ordered. */
async function shopWithOrder(t, requestPayment = async () => true) {
  const cluster = memoryCluster();
  t.after(() => cluster.close());
  const store = cluster.store("orders");
  const saga = orderSaga(cluster, requestPayment);
  saga.work();
  await store.set("stock:tea", 1);
  await saga.place({ id: "7", item: "tea" });
  await cluster.idle();
  const state = async () => (await store.get("order:7")).state;
  const stock = () => store.get("stock:tea");
  const messages = async (queue) => (await cluster.queue(queue).stats()).ready;
  return { cluster, saga, state, stock, messages };
}

test("a paid order is shipped once, and its timeout changes nothing", async (t) => {
  const { cluster, saga, state, stock, messages } = await shopWithOrder(t);
  await saga.paid("7");
  await saga.paid("7");
  await cluster.advance(THREE_DAYS + 60_000);
  assert.equal(await state(), "paid");
  assert.equal(await stock(), 0);
  assert.equal(await messages("shipments"), 1);
});

test("an unpaid order returns its stock after three days", async (t) => {
  const { cluster, state, stock } = await shopWithOrder(t);
  await cluster.advance(THREE_DAYS - 60_000);
  assert.equal(await state(), "waiting");
  await cluster.advance(120_000);
  assert.equal(await state(), "cancelled");
  assert.equal(await stock(), 1);
});

test("a late payment is refunded", async (t) => {
  const { cluster, saga, messages } = await shopWithOrder(t);
  await cluster.advance(THREE_DAYS + 60_000);
  await saga.paid("7");
  await cluster.idle();
  assert.equal(await messages("refunds"), 1);
  assert.equal(await messages("shipments"), 0);
});

test("a declined payment returns the stock at once, and only once", async (t) => {
  const { cluster, stock } = await shopWithOrder(t, async () => false);
  assert.equal(await stock(), 1);
  await cluster.advance(THREE_DAYS + 60_000);
  assert.equal(await stock(), 1);
});

test("a sold-out item is refused, but a repeated order is not", async (t) => {
  const { saga } = await shopWithOrder(t);
  await assert.rejects(saga.place({ id: "8", item: "tea" }), { code: "out_of_range" });
  await assert.doesNotReject(saga.place({ id: "7", item: "tea" }));
});

test("an order that is repeated days later changes nothing", async (t) => {
  const { cluster, saga, stock } = await shopWithOrder(t);
  await cluster.advance(THREE_DAYS + 60_000);
  await saga.place({ id: "7", item: "tea" });
  assert.equal(await stock(), 1);
});
