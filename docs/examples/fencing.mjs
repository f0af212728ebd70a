import { connect } from "mufakat";

const cluster = connect();
const oldToken = await cluster.withLock("printer", (lock) => lock.fencingToken);
await cluster.withLock("printer", (lock) => cluster.checkFence("printer", lock.fencingToken));

// A write from the first holder arrives late.
const refusal = await cluster.checkFence("printer", oldToken).catch((error) => error);
console.log(refusal.code); // prints: stale_token
await cluster.close();
