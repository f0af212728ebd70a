import { connect } from "mufakat";

const cluster = connect();
let balance = 0;

async function deposit(lock) {
  const before = balance;
  await new Promise((resolve) => setTimeout(resolve, 10));
  lock.assertHeld();
  balance = before + 10;
}

await Promise.all([1, 2, 3].map(() => cluster.withLock("account-7", deposit)));
console.log(balance); // prints: 30
await cluster.close();
