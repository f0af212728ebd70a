// A dedupe id publishes a delayed reminder once, even if two processes ask for it.
import { connect } from "mufakat";

const cluster = connect();
const reminders = cluster.queue("reminders");
const options = { delayMs: 3_600_000, dedupeId: "invoice-42" };

const first = await reminders.publish({ invoice: 42 }, options);
const second = await reminders.publish({ invoice: 42 }, options);
console.log(`duplicate: ${second.duplicate}, same id: ${first.id === second.id}`);
// prints: duplicate: true, same id: true
console.log(`purged ${await reminders.purge()}`);
// prints: purged 1
await cluster.close();
