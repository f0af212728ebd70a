// Ten callers miss at once. One runs its loader, and the others wait for the value.
import { connect } from "mufakat";

const cluster = connect();
const price = cluster.cache("price:7");
await price.delete();

let queries = 0;
async function queryPrice() {
  queries++;
  return { cents: 995 };
}
const prices = await Promise.all(Array.from({ length: 10 }, () => price.getOrLoad(queryPrice, { ttlMs: 30_000 })));
console.log(`${prices.length} prices, ${queries} query`); // prints: 10 prices, 1 query
await cluster.close();
