import { connect } from "mufakat";

const cluster = connect();
const gpus = cluster.semaphore("gpus", 3);

const training = await gpus.acquire({ permits: 2 });
console.log(`training on ${training.slots.join(" and ")}`); // prints: training on 0 and 1
await gpus.with(({ slots }) => console.log(`rendering on ${slots[0]}`)); // prints: rendering on 2
await training.release();
await cluster.close();
