/** The clients that keep working while a cluster changes its version. */
import { expect } from "bun:test";
import type { BatchProcessor } from "../../../../src/library/bullmq/index.ts";
import type * as Client from "../../../../src/library/client/index.ts";
import { eventually } from "../../eventually.ts";
import { faultsOf } from "../../locks/lock-history.ts";
import { LockLoad } from "../../locks/lock-load.ts";
import { success } from "../../cluster/node-client.ts";
import type { ProcessCluster } from "../../cluster/process-cluster.ts";
import { QueueLoad } from "../../queues/queue-load.ts";
import { currentLibrary, type Library, libraryOf, type Sqs } from "../clients.ts";
import { lastRelease } from "../releases.ts";
import { type Endpoint, PUSH_SECRET } from "../sample-push.ts";
import { queueUrl } from "../sample-sqs.ts";

export interface Load {
  readonly name: string;
  /** How many operations have completed. */
  done(): number;
  /** Stops the clients and checks what they saw. */
  finish(): Promise<void>;
}

export const DEADLINE_MS = 90_000;
/** The pause between a client's requests, which leaves processor time for the nodes that start. */
const PAUSE_MS = 250;
/** The pause in the loads that run twice, once in each direction between the versions. */
const PAIRED_PAUSE_MS = 2 * PAUSE_MS;

export async function startLoads(cluster: ProcessCluster): Promise<Load[]> {
  const urls = cluster.ids.map((id) => cluster.url(id));
  const released = await libraryOf(lastRelease);
  return [
    locks(cluster, urls),
    queues(cluster, urls),
    ledger(cluster),
    nearCache(cluster, urls, currentLibrary),
    releasedClient(cluster, urls, released),
    nearCache(cluster, urls, released),
    rateLimits(cluster, urls, released),
    nearCache(cluster, urls, released, { freeze: true }),
  ];
}

/** The release's backend for BullMQ adds jobs under ids of their own, and its worker runs them. */
export function jobLoad(cluster: ProcessCluster, library: Library): Load {
  const client = clientOf(cluster, library);
  const { Queue, Worker } = library.bullmq(client);
  const queue = new Queue("load", { connection: {} });
  const ran: number[] = [];
  const options = { connection: {}, lockDuration: DEADLINE_MS };
  const worker = new Worker<number>("load", async ({ data }) => void ran.push(data), options);
  worker.on("error", () => {});
  const stop = count((number) => queue.add("count", number, { jobId: `job-${number}` }));
  return {
    name: "jobs",
    done: () => ran.length,
    async finish() {
      const added = await stop();
      const isDrained = async () => (await queue.getCompletedCount()) >= added.length;
      await eventually(isDrained, { deadlineMs: DEADLINE_MS, what: "the worker has completed every job" });
      await Promise.all([worker.close(), queue.close()]);
      await client.close();
      expect(ran.toSorted((a, b) => a - b)).toEqual(added);
    },
  };
}

/** The libraries at the two ends of a topic or a job queue. */
interface Ends {
  readonly name: string;
  readonly producer: Library;
  readonly consumer: Library;
}

function clientOf(cluster: ProcessCluster, { connect }: Library): Client.Cluster {
  const urls = cluster.ids.map((id) => cluster.url(id));
  return connect(urls, { ...cluster.credentials, timeoutMs: DEADLINE_MS });
}

/** Sends 0, 1, 2 and so on. @returns a function that stops, and lists the numbers that were sent */
function count(send: (number: number) => Promise<unknown>, pauseMs = PAUSE_MS): () => Promise<number[]> {
  const sent: number[] = [];
  const stopping = new AbortController();
  const running = (async () => {
    for (; !stopping.signal.aborted; await Bun.sleep(pauseMs)) {
      await send(sent.length);
      sent.push(sent.length);
    }
  })();
  return async () => {
    stopping.abort();
    await running;
    return sent;
  };
}

/** A listener must hear each event once and in order, and a subscribed queue must get each once, for a batch worker. */
export async function topicLoad(cluster: ProcessCluster, { name, ...ends }: Ends): Promise<Load> {
  const producer = clientOf(cluster, ends.producer);
  const consumer = clientOf(cluster, ends.consumer);
  const topic = consumer.topic<number>(name);
  const queue = consumer.queue<number>(`${name}-subscribed`);
  // On a busy machine, a restart can outlast the default retention.
  await topic.configure({ retentionMs: 3_600_000 });
  await topic.subscribe(queue.name);
  const heard: unknown[] = [];
  const listener = await topic.listen((number) => void heard.push(number), {
    onGap: () => void heard.push("a gap"),
    onError: () => {},
  });
  /** The number in each message, by the message's id. A worker may see a message twice. */
  const handled = new Map<string, number>();
  const worker = queue.workBatch((batch) => batch.forEach(({ id, data }) => handled.set(id, data)), {
    size: 3,
    waitMs: 4 * PAUSE_MS,
    onError: () => {},
  });
  const stop = count((number) => producer.topic(name).publish(number), PAIRED_PAUSE_MS);
  return {
    name: `the topic ${name}`,
    done: () => Math.min(heard.length, handled.size),
    async finish() {
      const published = await stop();
      const isDrained = async () => heard.includes(published.at(-1)) && (await queue.stats()).acked >= published.length;
      await eventually(isDrained, { deadlineMs: DEADLINE_MS, what: `every event of ${name} has arrived` });
      await listener.close();
      await worker.stop();
      await Promise.all([producer.close(), consumer.close()]);
      expect(heard).toEqual(published);
      expect([...handled.values()].toSorted((a, b) => a - b)).toEqual(published);
    },
  };
}

/** `cluster.jobQueue` adds jobs without ids of their own and awaits their results, and a batch worker runs them. */
export function batchJobLoad(cluster: ProcessCluster, { name, ...ends }: Ends): Load {
  const producer = clientOf(cluster, ends.producer);
  const consumer = clientOf(cluster, ends.consumer);
  const queue = producer.jobQueue<number, number>(name);
  const ran: number[] = [];
  const run: BatchProcessor<number> = async (batch) => {
    for (const job of batch.getBatch()) {
      ran.push(job.data);
      job.setResult(job.data);
    }
  };
  const options = { connection: {}, lockDuration: DEADLINE_MS, batch: { size: 3, minSize: 2, timeout: 4 * PAUSE_MS } };
  const worker = ends.consumer.batchWorker(consumer, name, run, options).on("error", () => {});
  const results: Promise<unknown>[] = [];
  const stop = count(async (number) => {
    const job = await queue.add("count", number);
    results.push(queue.result(job, { waitMs: 2 * DEADLINE_MS }).catch((error: unknown) => error));
  }, PAIRED_PAUSE_MS);
  return {
    name: `the batches of jobs ${name}`,
    done: () => ran.length,
    async finish() {
      const added = await stop();
      const returned = await Promise.all(results);
      await worker.close();
      await Promise.all([producer.close(), consumer.close()]);
      expect(returned).toEqual(added);
      expect(ran.toSorted((a, b) => a - b)).toEqual(added);
    },
  };
}

/** Publishes numbers to a queue that the cluster pushes to `endpoint`. A number may arrive twice. */
export async function pushLoad(cluster: ProcessCluster, library: Library, endpoint: Endpoint): Promise<Load> {
  const client = clientOf(cluster, library);
  const queue = client.queue<number>("pushed");
  await queue.push({ url: endpoint.url, secret: PUSH_SECRET, timeoutMs: 5_000 });
  const arrived = () => new Set(endpoint.acked.get("pushed"));
  const stop = count((number) => queue.publish(number));
  return {
    name: "push",
    done: () => arrived().size,
    async finish() {
      const published = new Set<unknown>(await stop());
      const isDrained = async () => (await queue.stats()).acked >= published.size;
      await eventually(isDrained, { deadlineMs: DEADLINE_MS, what: "the endpoint has acked every message" });
      await client.close();
      expect(arrived()).toEqual(published);
    },
  };
}

/**
 * Takes a new key's only call through one node, and asks for another through the next. Progress is a refusal, which shows
 * that both nodes used one count. A restart may lose a count, but no first call may be refused.
 */
function rateLimits({ credentials }: ProcessCluster, urls: readonly string[], { connect }: Library): Load {
  const clients = urls.map((url) => connect(url, { ...credentials, timeoutMs: 2_000 }));
  const isAllowed = (turn: number, key: string) =>
    clients[turn % clients.length]!.rateLimit("load", { limit: 1, windowMs: 3_600_000 })
      .take(key)
      .then(
        ({ allowed }) => allowed,
        () => undefined,
      );
  const refusedAtOnce: string[] = [];
  let refusals = 0;
  const stopping = new AbortController();
  const running = (async () => {
    for (let turn = 0; !stopping.signal.aborted; turn++) {
      const key = `key-${turn}`;
      if ((await isAllowed(turn, key)) === false) refusedAtOnce.push(key);
      if ((await isAllowed(turn + 1, key)) === false) refusals++;
      await Bun.sleep(PAUSE_MS);
    }
  })();
  return {
    name: "rate limits",
    done: () => refusals,
    async finish() {
      stopping.abort();
      await running;
      await Promise.all(clients.map((client) => client.close()));
      expect(refusedAtOnce).toEqual([]);
    },
  };
}

/**
 * Ignores an expired receipt handle. A deletion can come too late while a node restarts, and the message is then
 * redelivered.
 */
function unlessExpired(error: Error): Awaited<ReturnType<Sqs>> {
  if (error.message.includes("ReceiptHandle: has expired")) return {};
  throw error;
}

/** Sends numbers to a FIFO queue and receives them, through the nodes in turn. A failed request is repeated. */
export async function sqsLoad(nodes: readonly Sqs[]): Promise<Load> {
  const queue = queueUrl("load.fifo");
  let turn = 0;
  const call: Sqs = (action, input) => {
    const attempt = () => nodes[turn++ % nodes.length]!(action, input).catch(unlessExpired);
    return eventually(attempt, { deadlineMs: DEADLINE_MS, intervalMs: PAUSE_MS, what: action });
  };
  await call("CreateQueue", { QueueName: "load.fifo", Attributes: { FifoQueue: "true", VisibilityTimeout: "10" } });
  const sent: string[] = [];
  const received: string[] = [];
  const stopping = new AbortController();
  const running = (async () => {
    while (!stopping.signal.aborted || received.at(-1) !== sent.at(-1)) {
      const body = String(sent.length);
      if (!stopping.signal.aborted) {
        await call("SendMessage", { ...queue, MessageBody: body, MessageGroupId: "g", MessageDeduplicationId: body });
        sent.push(body);
      }
      const { Messages = [] } = await call("ReceiveMessage", { ...queue, MaxNumberOfMessages: 10 });
      for (const { Body, ReceiptHandle } of Messages) {
        if (!received.includes(Body)) received.push(Body);
        await call("DeleteMessage", { ...queue, ReceiptHandle });
      }
      await Bun.sleep(PAUSE_MS);
    }
  })();
  return {
    name: "SQS",
    done: () => received.length,
    async finish() {
      stopping.abort();
      await running;
      expect(received).toEqual(sent);
    },
  };
}

function locks(cluster: ProcessCluster, urls: readonly string[]): Load {
  const load = new LockLoad({
    urls,
    credentials: cluster.credentials,
    clients: 3,
    locks: ["x", "y"],
    seed: 1,
    pauseMs: PAUSE_MS,
  });
  return {
    name: "locks",
    done: () => load.holds.length,
    async finish() {
      await load.stop();
      expect(load.surprises).toEqual([]);
      expect(faultsOf(load.holds)).toEqual([]);
      for (const lock of ["x", "y"]) expect(success(await cluster.client("node1").inspect(lock)).owners).toEqual([]);
    },
  };
}

function queues({ credentials }: ProcessCluster, urls: readonly string[]): Load {
  const load = new QueueLoad({ urls, credentials, queue: "load", producers: 1, consumers: 2, pauseMs: PAUSE_MS });
  return {
    name: "queues",
    done: () => load.deliveredAtMs.length,
    async finish() {
      await load.stop(DEADLINE_MS);
      expect(load.surprises).toEqual([]);
      expect(load.missing).toEqual([]);
      expect(load.repeated).toEqual([]);
    },
  };
}

/** Submits the timestamps 1, 2, … through the nodes in turn, and repeats each until it is confirmed. */
function ledger(cluster: ProcessCluster): Load {
  const confirmed: Entry[] = [];
  const stopping = new AbortController();
  const running = (async () => {
    for (let turn = 0, isOpen = false; isOpen || !stopping.signal.aborted; turn++) {
      const timestamp = confirmed.length + 1;
      const reply = await cluster
        .client(cluster.ids[turn % cluster.ids.length]!)
        .call<Entry>("POST", `/pbft/request?client=load&timestamp=${timestamp}`, {
          body: { timestamp },
          timeoutMs: 5_000,
        })
        .catch(() => undefined);
      isOpen = reply?.status !== 200;
      if (reply?.status === 200) confirmed.push({ sequence: reply.body.sequence, client: "load", timestamp });
      await Bun.sleep(PAUSE_MS);
    }
  })();
  return {
    name: "the ledger",
    done: () => confirmed.length,
    async finish() {
      stopping.abort();
      await running;
      for (const id of cluster.ids) {
        const caughtUp = async () => {
          const entries = (await entriesOf(cluster, id)).filter(({ client }) => client === "load");
          return entries.length >= confirmed.length && entries;
        };
        const entries = await eventually(caughtUp, { deadlineMs: DEADLINE_MS, what: `the ledger of ${id}` });
        expect(entries).toMatchObject(confirmed);
      }
    },
  };
}

interface Entry {
  readonly sequence: number;
  readonly client: string;
  readonly timestamp: number;
}

async function entriesOf(cluster: ProcessCluster, id: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (;;) {
    const path = `/pbft/log?from=${entries.length + 1}`;
    const page = success(await cluster.client(id).call<{ entries: Entry[] }>("GET", path));
    if (page.entries.length === 0) return entries;
    entries.push(...page.entries);
  }
}

/** One client writes a key, and another reads it through a near cache, which begins to hit when the level rises (rule C8). */
function nearCache(
  { credentials }: ProcessCluster,
  urls: readonly string[],
  { connect }: Library,
  options: { readonly freeze?: boolean } = {},
): Load {
  const writer = connect(urls, credentials);
  const reader = connect(urls, { ...credentials, nearCache: { maxBytes: 1 << 20, ...options } });
  const key = crypto.randomUUID();
  const stale: string[] = [];
  let writes = 0;
  const stopping = new AbortController();
  const running = (async () => {
    for (let floor = ""; !stopping.signal.aborted; await Bun.sleep(PAUSE_MS)) {
      const written = await writer
        .cache(key)
        .set(writes)
        .catch(() => undefined);
      if (written !== undefined) [floor, writes] = [written.version, writes + 1];
      // The first read borrows the value, and the second hits.
      for (let read = 0; read < 2; read++) {
        const entry = await reader
          .cache(key)
          .read()
          .catch(() => undefined);
        if (entry !== undefined && entry.version < floor) stale.push(`${entry.version} after ${floor}`);
      }
    }
  })();
  return {
    name: "the near cache",
    done: () => writes,
    async finish() {
      const what = () => `hits: ${JSON.stringify(reader.nearCacheStats())}`;
      await eventually(() => reader.nearCacheStats()!.hits >= 3, { deadlineMs: DEADLINE_MS, what });
      stopping.abort();
      await running;
      await Promise.all([writer.close(), reader.close()]);
      expect(stale).toEqual([]);
    },
  };
}

/** The release's own client publishes under request ids, and its worker subscribes over the connection. */
function releasedClient(cluster: ProcessCluster, urls: readonly string[], { connect }: Library): Load {
  const client = connect(urls, { ...cluster.credentials, transport: "connection", timeoutMs: DEADLINE_MS });
  const queue = client.queue<number>("jobs");
  /** Both maps hold the number in each message, by the message's id. */
  const published = new Map<string, number>();
  const handled = new Map<string, number>();
  const worker = queue.work((number, { id }) => void handled.set(id, number), { onError: () => {} });
  const stopping = new AbortController();
  const running = (async () => {
    for (let number = 0; !stopping.signal.aborted; number++) {
      published.set((await queue.publish(number)).id, number);
      await Bun.sleep(PAUSE_MS);
    }
  })();
  return {
    name: "the released client",
    done: () => handled.size,
    async finish() {
      stopping.abort();
      await running;
      const isDrained = async () => {
        const { ready, delayed, inFlight } = await queue.stats();
        return ready + delayed + inFlight === 0;
      };
      await eventually(isDrained, { deadlineMs: DEADLINE_MS, what: "the worker has acked every message" });
      await worker.stop();
      await client.close();
      expect(handled).toEqual(published);
    },
  };
}
