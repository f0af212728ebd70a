/** An ASCII JSON object of exactly `bytes` bytes. */
export function jsonBodyOfSize(bytes: number): string {
  const empty = '{"order_id":123,"note":""}';
  return empty.replace('""', `"${"x".repeat(bytes - empty.length)}"`);
}

export interface Order {
  readonly id: number;
  readonly customer: { readonly name: string; readonly city: string };
  readonly items: readonly object[];
  readonly note: string;
}

/**
 * An order whose JSON has exactly `bytes` bytes, at least 100. Unlike one long string, it makes a parser work as real data
 * does: it has nested objects, arrays, numbers, escapes and a letter outside ASCII.
 */
export function structuredBody(bytes: number): Order {
  const items: object[] = [];
  const order = { id: 100_000_000, customer: { name: "Ada Lovelace", city: "Zürich" }, items, note: "" };
  const spareBytes = (): number => bytes - Buffer.byteLength(JSON.stringify(order));
  for (let at = 0; spareBytes() >= 0; at++) {
    items.push({
      sku: `SKU-${10_007 + 37 * at}`,
      title: `Monitor, ${20 + (at % 15)}" wide`,
      quantity: 1 + (at % 4),
      price: { amount: 99.25 + 3.5 * at, currency: "EUR" },
      tags: ["office", `shelf-${at % 9}`],
      gift: at % 3 === 0,
    });
  }
  items.pop();
  return { ...order, note: "x".repeat(spareBytes()) };
}

/** Reads a received body, as every contender's handler must. @throws if it has lost items */
export function checkBody(received: unknown, sent: Order): void {
  if ((received as Order).items.length !== sent.items.length) throw new Error("A body differs from the one sent.");
}
