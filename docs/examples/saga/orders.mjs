// An order saga without a database. It reserves the stock, asks for the payment, and ships when that arrives.
// If the payment is declined or takes more than three days, the stock is returned. A late payment is refunded.
import { DeadLetterError } from "mufakat";

export const THREE_DAYS = 3 * 86_400_000;

/** `requestPayment(order)` returns false if it is declined. It can repeat, so make `order.id` its idempotency key. */
export function orderSaga(cluster, requestPayment) {
  // The queue has the store's name, so that a transaction can ack its messages.
  const store = cluster.store("orders");
  const steps = cluster.queue("orders");
  const shipments = cluster.queue("shipments");
  const refunds = cluster.queue("refunds");

  // The group makes the steps of one order run one at a time, however many workers there are.
  const send = (tx, id, type, delayMs) => tx.publish(steps, { id, type }, { group: id, delayMs });

  /** Throws `out_of_range` and changes nothing if the item is sold out. Repeating the call does no harm. */
  async function place({ id, item }) {
    const tx = store
      .transaction()
      .set(`order:${id}`, { id, item, state: "waiting" }, { ifVersion: "none" })
      .increment(`stock:${item}`, -1, { min: 0 });
    send(tx, id, "start");
    send(tx, id, "timeout", THREE_DAYS);
    await tx.commit().catch((error) => {
      // The order exists already. Unlike a `dedupeId`, its key never expires.
      if (error.code !== "version_mismatch") throw error;
    });
  }

  /** Call it from the payment provider's webhook. */
  async function paid(id) {
    await send(store.transaction(), id, "paid").commit();
  }

  async function step({ id, type }, delivery) {
    const order = await store.get(`order:${id}`);
    if (order === undefined) throw new DeadLetterError(`There is no order ${id}.`);
    const tx = store.transaction().ack(delivery);
    const moveTo = (state) => tx.set(`order:${id}`, { ...order, state });
    const cancel = () => moveTo("cancelled").increment(`stock:${order.item}`, 1);

    // Any other step, such as the timeout of a paid order, changes nothing.
    switch (`${order.state} ${type}`) {
      case "waiting start":
        if (!(await requestPayment(order))) cancel();
        break;
      case "waiting paid":
        moveTo("paid").publish(shipments, { id, item: order.item });
        break;
      case "waiting timeout":
        cancel();
        break;
      case "cancelled paid":
        moveTo("refunded").publish(refunds, { id });
        break;
    }
    await tx.commit();
  }

  return { place, paid, work: () => steps.work(step, { concurrency: 10 }) };
}
