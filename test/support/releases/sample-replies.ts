/**
 * Requests whose replies one version remembers, and another must give to a retry (rule Q1). A cluster forgets them after
 * ten minutes of its running time.
 */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { releasedPart } from "./clients.ts";
import { HALF_DAY } from "./sample-json-jobs.ts";

/** Describes the remembered replies. It is plain JSON, so that a recording can hold it. */
export interface SampleReplies {
  /** The name of the job queue and of the topic. */
  readonly name: string;
  /** The client's number in the request id. */
  readonly client: number;
  readonly seen: object;
}

const DATA = "job ".repeat(5_000);

/** Each of these is the first request with its key or id, or a retry. */
async function send(client: Cluster, { name, client: number }: Omit<SampleReplies, "seen">) {
  const claim = { queue: name, visibility: HALF_DAY };
  const keyed = (what: string) => ({ idempotencyKey: `${name}-${what}` });
  const replies = {
    added: await client.call("jobs.add", { queue: name, data: DATA, delay: HALF_DAY }, keyed("add")),
    byKey: await client.call("jobs.claim", claim, keyed("claim")),
    byRequestId: await client.call("jobs.claim", { ...claim, request_id: `${number}:1:1` }),
    published: await client.call("topics.publish", { topic: name, data: "once" }, keyed("publish")),
  };
  // After a rollback, the reply lacks `duplicate`. The position shows whether the publish has run again.
  const { topic, position } = replies.published;
  return releasedPart({ ...replies, published: { topic, position } });
}

function claimAndForget(client: Cluster, queue: string) {
  return client.call("jobs.claim", { queue, visibility: HALF_DAY }, { idempotencyKey: `${queue}-gone` });
}

export async function storeReplies(client: Cluster, name: string, number: number): Promise<SampleReplies> {
  const jobs = ["gone", "by-key", "by-request-id", "unclaimed"].map((id) => ({ name: "large", data: DATA, id }));
  await client.jobQueue(name).addBatch(jobs.map((job) => ({ ...job, removeOnComplete: true })));
  const [gone] = (await claimAndForget(client, name)).jobs;
  await client.call("jobs.complete", { queue: name, id: "gone", token: gone!.token });
  const seen = await send(client, { name, client: number });
  expect(seen).toMatchObject({
    byKey: { jobs: [{ id: "by-key", data: DATA }] },
    byRequestId: { jobs: [{ id: "by-request-id", data: DATA }] },
  });
  return { name, client: number, seen };
}

/** Repeats each request, and checks that none of them runs again. */
export async function expectReplies(client: Cluster, sample: SampleReplies): Promise<void> {
  expect(await send(client, sample)).toMatchObject(sample.seen);
  // The reply about a job that is gone is of no use to a worker, so only its effect counts.
  await claimAndForget(client, sample.name);
  expect(await client.jobQueue(sample.name).get("unclaimed")).toMatchObject({ state: "waiting" });
}
