import { type Job, Queue, Worker } from "bullmq";
import { Hono } from "hono";
import { JOB_OPTIONS } from "./bullmq.ts";

/**
 * Serves mufakat's queue routes from BullMQ, as a separate process. Jobs are fetched manually (docs.bullmq.io,
 * "Manually processing jobs"), a batch concurrently on one connection. A receive never waits, because the benchmark
 * never asks for more than it has published.
 *
 * Arguments: its own port, and that of Redis.
 */
const connection = { host: "127.0.0.1", port: Number(process.argv[3]) };

interface Named {
  readonly queue: Queue;
  readonly worker: Worker;
}

const queues = new Map<string, Named>();
/** Jobs in flight by lock token, so that an ack need not fetch the job again. */
const held = new Map<string, Job>();
let taken = 0;

function named(name: string): Named {
  let found = queues.get(name);
  if (found === undefined) {
    const queue = new Queue(name, { connection, defaultJobOptions: JOB_OPTIONS });
    const worker = new Worker(name, null, { connection, autorun: false });
    found = { queue, worker };
    queues.set(name, found);
  }
  return found;
}

interface Taken {
  readonly id: string | undefined;
  readonly attempt: number;
  readonly ack_token: string;
  readonly data: unknown;
}

async function take(name: string): Promise<Taken | undefined> {
  const token = `${process.pid}-${(taken += 1)}`;
  const job = (await named(name).worker.getNextJob(token, { block: false })) as Job | undefined;
  if (job === undefined) return undefined;
  held.set(token, job);
  return { id: job.id, attempt: job.attemptsStarted, ack_token: token, data: job.data as unknown };
}

async function complete(token: string): Promise<void> {
  const job = held.get(token);
  if (job === undefined) throw new Error(`no job is in flight with token ${token}`);
  held.delete(token);
  await job.moveToCompleted(undefined, token, false);
}

const app = new Hono();

app.post("/queue/ack", async (c) => {
  const { ack_token: one, ack_tokens: many } = await c.req.json<{ ack_token?: string; ack_tokens?: string[] }>();
  await Promise.all((many ?? (one === undefined ? [] : [one])).map(complete));
  return c.json({ status: "acknowledged" });
});

app.post("/queue/:name", async (c) => {
  const queue = c.req.param("name");
  const job = await named(queue).queue.add("message", await c.req.json());
  return c.json({ status: "produced", queue, id: job.id });
});

app.get("/queue/:name", async (c) => {
  const queue = c.req.param("name");
  const message = await take(queue);
  return c.json(message === undefined ? { status: "empty", queue } : { status: "consumed", ...message });
});

app.post("/queue/:name/batch", async (c) => {
  const { messages } = await c.req.json<{ messages: { data: unknown }[] }>();
  const jobs = await named(c.req.param("name")).queue.addBulk(messages.map(({ data }) => ({ name: "message", data })));
  return c.json({ ids: jobs.map((job) => job.id) });
});

app.post("/queue/:name/receive", async (c) => {
  const { max } = await c.req.json<{ max: number }>();
  const queue = c.req.param("name");
  const messages = await Promise.all(Array.from({ length: max }, () => take(queue)));
  return c.json({ messages: messages.filter((message) => message !== undefined) });
});

Bun.serve({ hostname: "127.0.0.1", port: Number(process.argv[2]), fetch: app.fetch });
