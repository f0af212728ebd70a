/**
 * The work of the soak's JavaScript clients. Each round gets a name that has never been used, and ends as an ordinary
 * application would. It deletes only what the manual says a cluster keeps.
 */
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as bullmq from "bullmq";
import { Hono } from "hono";
import { Keyv } from "keyv";
import { type Cluster, connect } from "mufakat";
import { backend } from "mufakat/bullmq";
import { cached, rateLimit } from "mufakat/hono";
import { keyvStore } from "mufakat/keyv";
import { signed, sqsHeaders } from "../../support/sqs/signer.ts";

export interface Target {
  readonly name: string;
  readonly urls: readonly string[];
  readonly token: string;
  readonly transport: "connection" | "http";
}

export interface Scenario {
  readonly everyMs: number;
  readonly round: (name: string) => Promise<unknown>;
}

interface SqsReply {
  readonly QueueUrl: string;
  readonly Messages: [{ readonly ReceiptHandle: string }];
}

type Scenarios = Record<string, Scenario>;

const WAIT_MS = 30_000;
/** The SDKs retry too. */
const SQS_ATTEMPTS = 3;
const NEAR_CACHE = { maxBytes: 256 * 1024 };
const VALUE = "v".repeat(4_000);
/** Large enough for the log to be compacted several times in each third of a run. */
const LARGE_BODY = "m".repeat(512 * 1024);
const PUSH_SECRET = `whsec_${btoa("the secret of the soak's pushes")}`;

/** It lives as long as the process, like an application's shutdown signal, so listeners that stay on it add up. */
const { signal } = new AbortController();
EventEmitter.setMaxListeners(0, signal);

/** Handlers emit the name of the round that waits for them. */
const handled = new EventEmitter();

export async function openScenarios(target: Target): Promise<Scenarios> {
  const { urls, token } = target;
  const open = (name: string, transport: Target["transport"]): Cluster =>
    connect(urls, { name, token, transport, ...(transport === "connection" && { nearCache: NEAR_CACHE }) });
  const cluster = open(target.name, target.transport);
  let visits = 0;
  return {
    ...locks(cluster),
    ...(await queues(cluster, target.name)),
    ...(await pushes(cluster)),
    ...jobs(cluster, target.name),
    ...caches(cluster),
    ...(target.transport === "connection" && { misses: every(2_000, (name) => miss(cluster, name)) }),
    sqs: every(5_000, (name) => useSqs(target, name)),
    ledger: every(10_000, (name) => cluster.ledger.submit({ name })),
    clients: every(4_000, (name) => visit(open(name, ++visits % 4 === 0 ? "http" : "connection"), name, target.name)),
  };
}

function every(everyMs: number, round: Scenario["round"]): Scenario {
  return { everyMs, round };
}

async function untilHandled(name: string, send: () => Promise<unknown>): Promise<void> {
  await Promise.all([once(handled, name, { signal: AbortSignal.timeout(WAIT_MS) }), send()]);
}

function locks(cluster: Cluster): Scenarios {
  const options = { signal, waitMs: WAIT_MS };
  return {
    locks: every(500, (name) => Promise.all([1, 2].map(() => cluster.withLock(name, () => {}, options)))),
    waits: every(4_000, (name) =>
      cluster.withLock(name, async () => {
        assert.equal(await cluster.tryLock(name, { waitMs: 20 }), undefined);
        await assert.rejects(cluster.lock(name, { signal: AbortSignal.timeout(20) }), { code: "aborted" });
      }),
    ),
    holds: every(4_000, async (name) => {
      await cluster.semaphore(`${name}-permits`, 2).with(() => {}, options);
      await (await cluster.lockAll([`${name}-a`, { name: `${name}-b`, shared: true }], options)).release();
      assert.ok(await cluster.claim(`${name}-claim`, { keepMs: 20_000 }));
      const election = cluster.election(name);
      await election.campaign(name, { signal });
      for await (const leader of election.leaders({ signal })) if (leader?.value === name) break;
      await election.resign();
    }),
  };
}

async function queues(cluster: Cluster, own: string): Promise<Scenarios> {
  const lasting = cluster.queue<{ name: string; fails?: boolean }>(own);
  await lasting.configure({ backoffMs: 10, dedupeWindowMs: 20_000 });
  lasting.work(
    ({ name, fails }, { attempt }) => {
      if (fails === true && attempt === 1) throw new Error("This attempt fails on purpose.");
      handled.emit(name);
    },
    { concurrency: 8, onError: () => {} },
  );
  return {
    messages: every(500, (name) =>
      untilHandled(name, () => lasting.publish({ name }, { group: name, dedupeId: name, signal })),
    ),
    retries: every(4_000, (name) => untilHandled(name, () => lasting.publish({ name, fails: true }, { delayMs: 10 }))),
    queues: every(2_000, async (name) => {
      const worker = cluster.queue(name).work(() => void handled.emit(name));
      await untilHandled(name, () => cluster.queue(name).publish(LARGE_BODY));
      await worker.stop();
      await cluster.call("queues.delete", { queue: name });
    }),
    drains: every(4_000, async (name) => {
      await cluster.queue(name).publishBatch([{ data: LARGE_BODY }, { data: LARGE_BODY }]);
      assert.equal((await cluster.queue(name).drain(() => {}, { timeoutMs: WAIT_MS })).completed, 2);
      await cluster.call("queues.delete", { queue: name });
    }),
  };
}

async function pushes(cluster: Cluster): Promise<Scenarios> {
  const server = createServer((request, response) => {
    request.on("end", () => response.end(() => handled.emit(request.url!.slice(1)))).resume();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  return {
    pushes: every(5_000, async (name) => {
      await cluster.queue(name).push({ url: `http://127.0.0.1:${port}/${name}`, secret: PUSH_SECRET });
      await untilHandled(name, () => cluster.queue(name).publish(name));
      await cluster.call("queues.delete", { queue: name });
    }),
  };
}

function jobs(cluster: Cluster, own: string): Scenarios {
  bullmq.setDefaultBackendFactory(backend(cluster));
  const options = { connection: {}, streams: { events: { maxLen: 100 } } };
  const work = (queue: string) => new bullmq.Worker(queue, async (job) => job.name, options);
  const lasting = new bullmq.Queue(own, options);
  const events = new bullmq.QueueEvents(own, options);
  work(own);
  return {
    jobs: every(2_000, async (name) => {
      const job = await lasting.add(name, VALUE, { jobId: name, removeOnComplete: 20, deduplication: { id: name } });
      assert.equal(await job.waitUntilFinished(events, WAIT_MS), name);
    }),
    workers: every(5_000, async (name) => {
      const queue = new bullmq.Queue(name, options);
      const worker = work(name).on("completed", () => handled.emit(name));
      await untilHandled(name, () => queue.add(name, {}));
      await worker.close();
      await queue.obliterate();
      await queue.close();
    }),
  };
}

function caches(cluster: Cluster): Scenarios {
  const pages = cluster.cacheNamespace("pages");
  const keyv = new Keyv(keyvStore(cluster, { failOpen: false, timeoutMs: WAIT_MS }));
  const app = new Hono()
    .use(rateLimit(cluster, { limit: 5, windowMs: 10_000, key: (c) => c.req.path }))
    .get("*", cached(cluster, { ttlMs: 10_000 }), (c) => c.text(VALUE));
  return {
    cache: every(500, async (name) => {
      await cluster.cache(name).set(VALUE, { signal });
      await cluster.cache(name).get({ signal });
    }),
    tags: every(2_000, async (name) => {
      await Promise.all([1, 2].map(() => pages.getOrLoad(name, () => VALUE, { tags: [name], signal })));
      await pages.invalidate(name);
      assert.equal(await pages.get(name), undefined);
    }),
    keyv: every(4_000, async (name) => {
      assert.ok(await keyv.set(name, VALUE));
      await keyv.get(name);
      await keyv.delete(name);
    }),
    routes: every(2_000, async (name) => assert.equal(await (await app.request(`/${name}`)).text(), VALUE)),
  };
}

/** Reads so many keys that each node's table of recent reads fills during the warm-up. */
async function miss(cluster: Cluster, name: string): Promise<void> {
  const pages = cluster.cacheNamespace("pages");
  await Promise.all(Array.from({ length: 100 }, (_, at) => pages.get(`${name}-${at}`)));
}

/** A client that lives for one request, as in a serverless function. It leaves its lock to `close`. */
async function visit(cluster: Cluster, name: string, queue: string): Promise<void> {
  try {
    await cluster.lock(name);
    await cluster.cache(name).getOrLoad(() => VALUE);
    await untilHandled(name, () => cluster.queue(queue).publish({ name }));
  } finally {
    await cluster.close();
  }
}

async function useSqs({ urls, token }: Target, name: string): Promise<void> {
  const url = urls[Math.floor(Math.random() * urls.length)]!;
  const call = async (action: string, input: object, attempts = SQS_ATTEMPTS): Promise<SqsReply> => {
    const body = JSON.stringify(input);
    const fields = Object.entries({
      ...sqsHeaders(action, new URL(url).host, Date.now()),
      "x-amz-security-token": token,
    });
    const sorted = Object.fromEntries(fields.sort(([a], [b]) => a.localeCompare(b)));
    const headers = signed(sorted, body, { accessKeyId: "unused", secretAccessKey: "unused" });
    const reply = await fetch(url, {
      method: "POST",
      body,
      headers: { ...headers, "content-type": "application/x-amz-json-1.0" },
      signal: AbortSignal.timeout(WAIT_MS),
    });
    const text = await reply.text();
    if (reply.status === 503 && attempts > 1) return sleep(1_000).then(() => call(action, input, attempts - 1));
    assert.ok(reply.ok, `${action}: ${text}`);
    return JSON.parse(text || "{}");
  };
  const { QueueUrl } = await call("CreateQueue", { QueueName: name });
  const [{ Messages }] = await Promise.all([
    call("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20 }),
    call("SendMessage", { QueueUrl, MessageBody: name }),
  ]);
  await call("DeleteMessage", { QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
  await call("DeleteQueue", { QueueUrl });
}
