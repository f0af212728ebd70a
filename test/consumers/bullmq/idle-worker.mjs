/** Gives jobs to a Worker that already waits at an in-memory cluster. */
import { once } from "node:events";
import { Queue, setDefaultBackendFactory, Worker } from "bullmq";
import { backend } from "mufakat/bullmq";
import { memoryCluster } from "mufakat/testing";

const cluster = memoryCluster();
setDefaultBackendFactory(backend(cluster));
const queue = new Queue("mails", { connection: {} });
const worker = new Worker("mails", async (job) => console.log(job.name), { connection: {} });
await once(worker, "drained");
for (const name of ["first", "second"]) {
  await cluster.advance(100);
  await Promise.all([once(worker, "completed"), queue.add(name, {})]);
}
await Promise.all([worker.close(), queue.close()]);
await cluster.close();
