/** The sessions, tokens, ids and receipts that one version gives its clients, and that another version must accept. */
import { expect } from "bun:test";
import type { Cluster } from "../../../../src/library/client/index.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { type NodeClient, success } from "../../cluster/node-client.ts";
import type { ProcessCluster } from "../../cluster/process-cluster.ts";
import { currentLibrary, type Library, type Sqs } from "../clients.ts";
import { DEFAULT_BOUNDS, expectBounds, finishBounds, storeBounds } from "../sample-bounds.ts";
import { expectDeadLetters, storeDeadLetters } from "../sample-dead-letters.ts";
import { expectFlows, finishFlows, storeFlows } from "../sample-flows.ts";
import { expectJobBound, finishJobBound, storeJobBound } from "../sample-job-bound.ts";
import { expectJobs, finishJobs, storeJobs } from "../sample-jobs.ts";
import { expectJsonJobs, finishJsonJobs, storeJsonJobs } from "../sample-json-jobs.ts";
import { expectMoves, finishMoves, storeMoves } from "../sample-moves.ts";
import { finishOrder, storeOrder } from "../sample-order.ts";
import {
  type Endpoint,
  expectFailingPush,
  expectMissedPush,
  expectPush,
  finishFailingPush,
  finishMissedPush,
  finishPush,
  storeFailingPush,
  storeMissedPush,
  storePush,
} from "../sample-push.ts";
import { expectReplies, storeReplies } from "../sample-replies.ts";
import { drainSqs, expectSqs, storeSqs } from "../sample-sqs.ts";
import { expectTopic, finishTopic, storeTopic } from "../sample-topics.ts";
import { DEADLINE_MS } from "./load.ts";

export interface Handles {
  /** Checks that the cluster accepts every handle, without using any of them up. */
  check?(): Promise<void>;
  /** Uses the handles up: it releases the locks, acks the messages and resumes the subscriptions. */
  spend(): Promise<void>;
}

interface Message {
  readonly id: string;
  readonly ack_token: string;
  readonly data: unknown;
}

const HOUR = 3_600;
/** The bound applies to every job queue, so it is above the ballast that `outrunStoppedReplica` holds at one time. */
const JOB_BOUND_BYTES = 6_000_000;

/** Repeats a request that had no effect because a group was electing its leader. */
export function retryingCaller(node: NodeClient) {
  return async <Body>(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) => {
    for (let tries = 1; ; tries++) {
      const reply = await node.call<Body>(method, path, { body, headers });
      if (reply.status !== 503 || tries === 100) return success(reply);
      await Bun.sleep(100);
    }
  };
}

/**
 * The cluster forgets an idempotency key after ten minutes, which a trip on a busy machine can outlast.
 *
 * @returns a function that tells whether a key that is first used now can still be checked
 */
function remembered(name: string): () => boolean {
  const keptUntilMs = performance.now() + limits.idempotencyKeyKeepMs - 60_000;
  return () => {
    if (performance.now() < keptUntilMs) return true;
    console.warn(`The idempotency key ${name} is too old to be checked again.`);
    return false;
  };
}

/** A session with a lock, a grant under an idempotency key, a delivery, dedupe ids, a delay and a schedule. */
export async function basicHandles(node: NodeClient, name: string): Promise<Handles> {
  const call = retryingCaller(node);
  const queue = `/queue/${name}`;
  const { session } = await call<{ session: string }>("POST", `/session?ttl=${HOUR}`);
  const { fencing_token } = await call<{ fencing_token: number }>("POST", `/lock/${name}`, { session });
  const acquireOnce = () =>
    call<{ session: string }>("POST", `/lock/${name}-keyed`, { ttl: HOUR }, { "Idempotency-Key": name });
  const isRemembered = remembered(name);
  const keyed = await acquireOnce();
  await call("PUT", `${queue}/settings`, { dedupe_window: HOUR, visibility: HOUR });
  const publish = (data: string) => call<Message>("POST", `${queue}?group=g&dedupe_id=${data}`, data);
  const first = await publish("first");
  const second = await publish("second");
  await call("POST", `${queue}?delay=${HOUR}`, "delayed");
  await call("PUT", `${queue}/schedules/rare`, { cron: "0 0 29 2 *", data: "report" });
  const { ack_token } = await call<Message>("GET", `${queue}?wait=10`);
  return {
    async check() {
      await call("PUT", `/session/${session}`);
      expect(await call("GET", `/lock/${name}`)).toMatchObject({ fencing_token });
      if (isRemembered()) expect((await acquireOnce()).session).toBe(keyed.session);
      await call("POST", "/queue/extend", { ack_token, visibility: HOUR });
      expect(await publish("second")).toMatchObject({ id: second.id, duplicate: true });
      expect(await call("GET", `${queue}/browse?state=in_flight`)).toMatchObject({ messages: [{ id: first.id }] });
      expect(await call("GET", `${queue}/schedules`)).toMatchObject({ schedules: [{ cron: "0 0 29 2 *" }] });
    },
    async spend() {
      await call("DELETE", `/lock/${name}?session=${session}&fencing_token=${fencing_token}`);
      await call("POST", `/queue/ack/${ack_token}`);
      expect(await call("GET", `${queue}?wait=10`)).toMatchObject({ id: second.id, data: "second" });
      expect(await call("GET", `${queue}/stats`)).toMatchObject({ ready: 0, delayed: 1, in_flight: 1 });
    },
  };
}

/** A request id, and a subscription with one delivery that its worker holds and one that it missed. */
export async function workerHandles(node: NodeClient, name: string, client: number): Promise<Handles> {
  const call = retryingCaller(node);
  const queue = `/queue/${name}-work`;
  const publish = (number: number) => call<Message>("POST", `${queue}?request_id=${client}:${number}:1`, number);
  const subscribe = (fields: object) =>
    call<{ messages: Message[] }>("POST", `${queue}/subscribe`, { subscription: client, visibility: HOUR, ...fields });
  const first = await publish(1);
  const second = await publish(2);
  const held = (await subscribe({ epoch: 1, credit: 2 })).messages[0]!.ack_token;
  return {
    async check() {
      expect((await publish(1)).id).toBe(first.id);
      expect(await call("GET", `${queue}/stats`)).toMatchObject({ ready: 0, in_flight: 2 });
    },
    async spend() {
      expect(await subscribe({ epoch: 2, credit: 2, held: [held] })).toMatchObject({ messages: [{ id: second.id }] });
      expect(await subscribe({ epoch: 2, credit: 0, ack_tokens: [held] })).toMatchObject({ results: ["acknowledged"] });
    },
  };
}

/** A token with grants, and a revoked one. */
export async function tokenHandles(cluster: ProcessCluster, name: string): Promise<Handles> {
  const call = retryingCaller(cluster.client("node1"));
  const create = () =>
    call<{ id: string; token: string }>("POST", "/tokens", { role: "writer", allow: [`locks:${name}`], expires: HOUR });
  const kept = await create();
  const revoked = await create();
  await call("DELETE", `/tokens/${revoked.id}`);
  return {
    async check() {
      for (const id of cluster.runningIds) {
        await retryingCaller(cluster.client(id, kept.token))("GET", `/lock/${name}`);
        expect((await cluster.client(id, kept.token).inspect("other")).status).toBe(403);
        expect((await cluster.client(id, revoked.token).inspect(name)).status).toBe(401);
      }
    },
    async spend() {
      await call("DELETE", `/tokens/${kept.id}`);
      expect((await cluster.client("node1", kept.token).inspect(name)).status).toBe(401);
    },
  };
}

/** Runs `work` with a new client of the library. */
export async function through<Result>(
  cluster: ProcessCluster,
  library: Library,
  work: (client: Cluster) => Promise<Result>,
): Promise<Result> {
  const urls = cluster.ids.map((id) => cluster.url(id));
  await using client = library.connect(urls, { ...cluster.credentials, timeoutMs: DEADLINE_MS });
  return await work(client);
}

/** Jobs in every state, which the release's library stores. Both libraries read them, and today's finishes them. */
export async function jobHandles(cluster: ProcessCluster, released: Library, name: string): Promise<Handles> {
  const jobs = await through(cluster, released, (client) => storeJobs(released.bullmq(client), name));
  return {
    async check() {
      for (const library of [released, currentLibrary]) {
        await through(cluster, library, (client) => expectJobs(library.bullmq(client), jobs));
      }
    },
    spend: () => through(cluster, currentLibrary, (client) => finishJobs(currentLibrary.bullmq(client), jobs)),
  };
}

/** A large flow and a moved job, which the release's library stores. */
export async function flowHandles(cluster: ProcessCluster, released: Library, name: string): Promise<Handles> {
  const flows = await through(cluster, released, (client) => storeFlows(released, client, `flows-${name}`));
  return {
    async check() {
      for (const library of [released, currentLibrary]) {
        await through(cluster, library, (client) => expectFlows(library, client, flows));
      }
    },
    spend: () => through(cluster, currentLibrary, (client) => finishFlows(currentLibrary, client, flows)),
  };
}

/** A push with its secrets, and a request that its endpoint never answers. */
export async function pushHandles(cluster: ProcessCluster, endpoint: Endpoint, name: string): Promise<Handles> {
  const push = await through(cluster, currentLibrary, (client) => storePush(client, endpoint, `push-${name}`));
  return {
    check: () => through(cluster, currentLibrary, (client) => expectPush(client, push)),
    spend: () => through(cluster, currentLibrary, (client) => finishPush(client, endpoint, push)),
  };
}

/** SQS's move tasks, of which one keeps running. */
export async function moveHandles(cluster: ProcessCluster, sqs: Sqs, name: string): Promise<Handles> {
  const moves = await through(cluster, currentLibrary, (client) => storeMoves(client, sqs, `moves-${name}`));
  return {
    check: () => through(cluster, currentLibrary, (client) => expectMoves(client, sqs, moves)),
    spend: () => finishMoves(sqs, moves),
  };
}

/** SQS queues with their attributes, and messages with their ids and receipt handles. */
export async function sqsHandles(sqs: Sqs, name: string): Promise<Handles> {
  const sample = await storeSqs(sqs, `sqs-${name}`);
  return {
    check: () => expectSqs(sqs, sample),
    spend: async () => expect(sample.ids).toMatchObject(await drainSqs(sqs, sample)),
  };
}

/** Full queues and the default bounds, which the release's library stores. */
export async function boundHandles(cluster: ProcessCluster, released: Library, name: string): Promise<Handles> {
  const bounds = await through(cluster, released, (client) => storeBounds(client, `bounds-${name}`, DEFAULT_BOUNDS));
  return {
    check: () => through(cluster, released, (client) => expectBounds(client, bounds)),
    spend: () => through(cluster, currentLibrary, (client) => finishBounds(client, bounds)),
  };
}

/** A full job queue with a job that expires during the trip. The release's library stores it. */
export async function jobBoundHandles(cluster: ProcessCluster, released: Library, name: string): Promise<Handles> {
  const sample = { name: `full-${name}`, maxBytes: JOB_BOUND_BYTES };
  await through(cluster, released, (client) => storeJobBound(released, client, sample));
  return {
    check: () => through(cluster, released, (client) => expectJobBound(released, client, sample)),
    spend: () => through(cluster, currentLibrary, (client) => finishJobBound(currentLibrary, client, sample)),
  };
}

/** A push whose messages have all failed. */
export async function failingPushHandles(cluster: ProcessCluster, endpoint: Endpoint, name: string): Promise<Handles> {
  const push = await through(cluster, currentLibrary, (client) =>
    storeFailingPush(client, endpoint, `failing-${name}`),
  );
  return {
    check: () => through(cluster, currentLibrary, (client) => expectFailingPush(client, push)),
    spend: () => through(cluster, currentLibrary, (client) => finishFailingPush(client, endpoint, push)),
  };
}

/** A streak of jobs and released SQS messages. Checking their order uses them up. */
export async function orderHandles(
  cluster: ProcessCluster,
  released: Library,
  sqs: Sqs,
  name: string,
): Promise<Handles> {
  const order = await through(cluster, released, (client) => storeOrder(released.bullmq(client), sqs, `order-${name}`));
  return {
    spend: () => through(cluster, currentLibrary, (client) => finishOrder(currentLibrary.bullmq(client), sqs, order)),
  };
}

/**
 * A topic with backlogs, jobs and schedulers as JSON, dead letters and remembered claims. The release's library stores
 * them, both libraries read them, and today's finishes them.
 *
 * @param client a number for request ids, which no other handles use
 */
export async function topicAndJsonHandles(
  cluster: ProcessCluster,
  released: Library,
  name: string,
  client: number,
): Promise<Handles> {
  const isRemembered = remembered(`replies-${name}`);
  const { topic, jobs, letters, replies } = await through(cluster, released, async (writer) => ({
    replies: await storeReplies(writer, `replies-${name}`, client),
    topic: await storeTopic(writer, `topic-${name}`),
    jobs: await storeJsonJobs(writer, `json-${name}`),
    letters: await storeDeadLetters(writer, `dead-${name}`),
  }));
  return {
    async check() {
      for (const library of [released, currentLibrary]) {
        await through(cluster, library, async (reader) => {
          if (isRemembered()) await expectReplies(reader, replies);
          await expectTopic(reader, topic);
          await expectJsonJobs(reader, jobs);
          await expectDeadLetters(reader, letters);
        });
      }
    },
    spend: () =>
      through(cluster, currentLibrary, async (reader) => {
        await finishTopic(reader, topic, false);
        await finishJsonJobs(reader, jobs);
      }),
  };
}

/** A pushed message that has used up its free misses. */
export async function missedPushHandles(cluster: ProcessCluster, endpoint: Endpoint, name: string): Promise<Handles> {
  const push = await through(cluster, currentLibrary, (client) => storeMissedPush(client, endpoint, `missed-${name}`));
  return {
    check: () => through(cluster, currentLibrary, (client) => expectMissedPush(client, push)),
    spend: () => through(cluster, currentLibrary, (client) => finishMissedPush(client, endpoint, push)),
  };
}
