// The message exists if and only if the order does. `db` is one connection of the pg package, not a pool.
export async function placeOrder(db, order) {
  await db.query("BEGIN");
  try {
    const message = ["orders", order.customer, JSON.stringify(order)];
    await db.query("INSERT INTO outbox (queue, group_key, data) VALUES ($1, $2, $3)", message);
    await db.query("INSERT INTO orders (id, customer) VALUES ($1, $2)", [order.id, order.customer]);
    await db.query("COMMIT");
  } catch (error) {
    await db.query("ROLLBACK");
    throw error;
  }
}
