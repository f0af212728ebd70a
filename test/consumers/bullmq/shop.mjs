// A program for Redis. It adds a mail from each of the places that its arguments name, and prints those that ran.
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { Worker as Thread } from "node:worker_threads";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import options from "./options.cjs";

const fileOf = (name) => fileURLToPath(new URL(name, import.meta.url));
// A sandbox with these options inherits neither the flags nor the environment of this process.
const bare = { env: {}, execArgv: [] };
const sandboxes = {
  process: {},
  thread: { useWorkerThreads: true },
  "bare-process": { workerForkOptions: bare },
  "bare-thread": { useWorkerThreads: true, workerThreadsOptions: bare },
};

async function addFromSandbox(name) {
  const worker = new Worker(name, fileOf("add-mail.cjs"), { ...options, ...sandboxes[name] });
  const events = new QueueEvents(name, options);
  const flows = new FlowProducer(options);
  const { job } = await flows.add({ name, queueName: name, data: options });
  await job.waitUntilFinished(events);
  await Promise.all([worker.close(), events.close(), flows.close()]);
}

const places = process.argv.slice(2);
for (const place of places) {
  if (place === "own-thread") await once(new Thread(fileOf("thread.mjs")), "exit");
  else await addFromSandbox(place);
}

const mails = new Queue("mails", options);
await mails.upsertJobScheduler("digest", { every: 60_000, startDate: Date.now() + 3_600_000 });
const sender = new Worker("mails", async ({ name }) => console.log(name), options);
await once(sender, "drained");
await Promise.all([sender.close(), mails.close()]);
