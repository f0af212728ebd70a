/** A queue with a push and pushed messages in every state, which one version stores and another must serve. */
import { expect } from "bun:test";
import { Webhook } from "standardwebhooks";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";

/** The value of `--push-to` that allows every {@link Endpoint}. */
export const PUSH_TO = "http://127.0.0.1:*";
export const PUSH_SECRET = `whsec_${btoa("the secret of the sample pushes")}`;
const PREVIOUS_SECRET = `whsec_${btoa("the secret before the rotation")}`;

/**
 * Answers signed pushes. It never answers the message "held", refuses "dead", throttles "throttled" once, and misses some
 * numbers once. The test answers "missed".
 */
export class Endpoint implements AsyncDisposable {
  /** The messages that it has acked, by queue. */
  readonly acked = new Map<string, unknown[]>();
  /** The functions that answer the open requests for "missed", by queue. */
  readonly unanswered = new Map<string, (response: Response) => void>();
  private readonly server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    fetch: (request) => this.answer(request),
  });
  readonly url = `http://127.0.0.1:${this.server.port}/hook`;

  private async answer(request: Request): Promise<Response> {
    const headers = request.headers.toJSON();
    const message = new Webhook(PUSH_SECRET).verify(await request.text(), headers);
    const queue = headers["mufakat-queue"]!;
    if (message === "missed") return new Promise((answer) => this.unanswered.set(queue, answer));
    if (message === "held") return new Promise(() => {});
    if (message === "dead") return new Response("no", { status: 500, headers: { "Mufakat-Dead-Letter": "true" } });
    if (message === "throttled" && headers["mufakat-attempt"] === "1") return new Response("later", { status: 429 });
    const isMissed = typeof message === "number" && message % 25 === 0 && headers["mufakat-attempt"] === "1";
    if (isMissed) return new Response("no upstream", { status: 502 });
    this.acked.set(queue, [...(this.acked.get(queue) ?? []), message]);
    return new Response();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The promise would wait for the handlers of the held messages.
    void this.server.stop(true);
  }
}

/** Describes the stored push. It is plain JSON, so that a recording can hold it. */
export interface SamplePush {
  readonly name: string;
  readonly url: string;
  /** The push's status, as the version that stored it has answered. */
  readonly seen: object;
}

function optionsFor(url: string) {
  const secrets = { secret: PUSH_SECRET, previousSecret: PREVIOUS_SECRET };
  return { url: `${url}?key=k`, ...secrets, headers: { "X-Gateway": "g" }, concurrency: 7, timeoutMs: 3_600_000 };
}

const COUNTS = { acked: 1, dead: 1, inFlight: 1 };
const FAILING = { dead: 3, push: "failing" };

/** Leaves the queue paused, so that a node that opens a recording never dials the endpoint's former port. */
export async function storePush(client: Cluster, endpoint: Endpoint, name: string): Promise<SamplePush> {
  const queue = client.queue(name);
  const counted = (counts: object) =>
    eventually(async () => Bun.deepMatch(counts, await queue.stats()), { what: `the pushes of ${name}` });
  await queue.push(optionsFor(endpoint.url));
  await queue.publish("throttled");
  await counted({ acked: 1 });
  for (const message of ["dead", "held"]) await queue.publish(message);
  await counted(COUNTS);
  await queue.pause();
  await queue.publish("waiting");
  const settled = async () => {
    const status = await queue.pushStatus();
    return status?.state === "working" && status.lastFailure?.reason.includes("500") === true && status;
  };
  return { name, url: endpoint.url, seen: await eventually(settled, { what: "the report of the failure" }) };
}

/** Checks that the push still reads as it did when it was stored. It changes nothing. */
export async function expectPush(client: Cluster, { name, url, seen }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  expect(await queue.pushStatus()).toMatchObject(seen);
  expect(await queue.stats()).toMatchObject({ ...COUNTS, ready: 1, paused: true });
  // No reply shows the secrets, the headers or the query. Only a push that repeats them all changes nothing.
  const { previousSecret, timeoutMs, ...same } = optionsFor(url);
  const again = { queue: name, ...same, previous_secret: previousSecret, request_timeout: timeoutMs / 1_000 };
  expect(await client.call("queues.setPush", again)).toMatchObject({ status: "unchanged" });
}

/** Directs the push to `endpoint`, which then gets the message that waits. */
export async function finishPush(client: Cluster, endpoint: Endpoint, { name }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  await queue.push(optionsFor(endpoint.url));
  await queue.resume();
  await eventually(async () => (await queue.stats()).acked === 2, { what: `the last push of ${name}` });
  expect(endpoint.acked.get(name)).toContain("waiting");
}

/** Leaves a push in the state `failing`. All its messages are dead letters, so no node dials the endpoint again. */
export async function storeFailingPush(client: Cluster, endpoint: Endpoint, name: string): Promise<SamplePush> {
  const queue = client.queue(name);
  // After an election, the deliveries of the former leader return only once their timeout has passed.
  await queue.push({ ...optionsFor(endpoint.url), timeoutMs: 5_000 });
  await queue.publishBatch(Array.from({ length: FAILING.dead }, () => ({ data: "dead" })));
  const isFailing = async (): Promise<boolean> => {
    const stats = await queue.stats();
    if (Bun.deepMatch(FAILING, stats)) return true;
    // A leader reports its count of failures within a second. If it loses the shard first, the messages must fail again.
    if (stats.dead === FAILING.dead) await queue.redrive();
    return false;
  };
  await eventually(isFailing, { intervalMs: 1_500, what: `the failures of ${name}` });
  return { name, url: endpoint.url, seen: (await queue.pushStatus())! };
}

/** Checks that the push still reads as failing. It changes nothing. */
export async function expectFailingPush(client: Cluster, { name, seen }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  expect(await queue.pushStatus()).toMatchObject(seen);
  expect(await queue.stats()).toMatchObject(FAILING);
}

/** Directs the push to `endpoint`, and checks that it works again after a good message. */
export async function finishFailingPush(client: Cluster, endpoint: Endpoint, { name }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  await queue.push(optionsFor(endpoint.url));
  await queue.publish("good");
  const works = async () => Bun.deepMatch({ acked: 1, push: "working" }, await queue.stats());
  await eventually(works, { what: `the recovery of ${name}` });
}

/** Lets the queue's only message go unanswered once, and pauses the queue before it is sent again. */
async function missOnce(client: Cluster, endpoint: Endpoint, name: string): Promise<void> {
  const queue = client.queue(name);
  const answer = await eventually(() => endpoint.unanswered.get(name), { what: `a request of ${name}` });
  endpoint.unanswered.delete(name);
  await queue.pause();
  answer(new Response("no upstream", { status: 502 }));
  await eventually(async () => (await queue.stats()).inFlight === 0, { what: `the miss of ${name}` });
}

/** Leaves a message that has used up its one free miss. */
export async function storeMissedPush(client: Cluster, endpoint: Endpoint, name: string): Promise<SamplePush> {
  const queue = client.queue(name);
  await queue.configure({ maxDeliveries: 1 });
  await queue.push({ ...optionsFor(endpoint.url), freeMisses: 1 });
  await queue.publish("missed");
  await missOnce(client, endpoint, name);
  return { name, url: endpoint.url, seen: { freeMisses: 1 } };
}

/** Checks the push's `freeMisses`, and that the miss was no failure. It changes nothing. */
export async function expectMissedPush(client: Cluster, { name, seen }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  expect(await queue.pushStatus()).toMatchObject(seen);
  expect(await queue.stats()).toMatchObject({ ready: 1, dead: 0 });
}

/** No reply shows a message's misses. If the first is still counted, the second makes a dead letter. */
export async function finishMissedPush(client: Cluster, endpoint: Endpoint, { name }: SamplePush): Promise<void> {
  const queue = client.queue(name);
  // A changed push starts as working. Otherwise the request would be a probe, whose miss does not count.
  await queue.push({ ...optionsFor(endpoint.url), concurrency: 2, freeMisses: 1 });
  await queue.resume();
  await missOnce(client, endpoint, name);
  expect(await queue.stats()).toMatchObject({ ready: 0, dead: 1 });
}
