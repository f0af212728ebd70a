/**
 * What a shard did at level 17, and does differently at later levels. A node that replays the log of that time must
 * reach the same state, or it would bring back deleted messages and hold back jobs that were released (rule R7).
 */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";
import type { Library, Sqs } from "./clients.ts";
import { addDeadLetter } from "./sample-dead-letters.ts";
import { queueUrl } from "./sample-sqs.ts";

/** The shortest retention of SQS, in seconds. */
const RETENTION = "60";
const REMOVALS = ["singly", "by-filter"];

/** It takes a minute, in which dead letters outlive their retention. @param name the prefix of the queues' names */
export async function storeOldRules(library: Library, client: Cluster, sqs: Sqs, name: string): Promise<void> {
  await redriveOverdue(client, sqs, `${name}-retention`);
  await client.call("queues.purge", { queue: `${name}-purged` });
  await client.call("queues.pause", { queue: `${name}-paused` });
  await client.call("jobs.pause", { queue: `${name}-paused` });
  for (const way of REMOVALS) await removeFailedChild(library, client, `${name}-${way}`);
  const queue = `${name}-edited`;
  await client.jobQueue(queue).add("job", "before", { id: "done" });
  await client.call("jobs.complete", await claim(client, queue));
  await client.call("jobs.setData", { queue, id: "done", data: "after" });
  await expectOldRules(client, name);
}

async function claim(client: Cluster, queue: string): Promise<{ queue: string; id: string; token: string }> {
  const [job] = (await client.call("jobs.claim", { queue })).jobs;
  return { queue, id: job!.id, token: job!.token };
}

async function redriveOverdue(client: Cluster, sqs: Sqs, queue: string): Promise<void> {
  await sqs("CreateQueue", { QueueName: queue, Attributes: { MessageRetentionPeriod: RETENTION } });
  await addDeadLetter(client, queue, "oldest");
  const id = await addDeadLetter(client, queue, "single");
  for (const data of ["found", "kept"]) await addDeadLetter(client, queue, data);
  await client.queue(queue).publish("expires");
  const hasExpired = async () => (await client.queue(queue).stats()).ready === 0;
  await eventually(hasExpired, { deadlineMs: 180_000, intervalMs: 500, what: `the retention of ${queue}` });
  await client.call("queues.redrive", { queue, max: 1 });
  await client.call("queues.redriveMessage", { queue, id });
  await client.call("queues.redriveMatches", { queue, text: "found" });
  // If a replay wrongly keeps these messages, they must not expire again before a test looks.
  await sqs("SetQueueAttributes", { ...queueUrl(queue), Attributes: { MessageRetentionPeriod: "1209600" } });
}

async function removeFailedChild(library: Library, client: Cluster, queue: string): Promise<void> {
  const flows = new (library.bullmq(client).FlowProducer)({ connection: {} });
  const job = (jobId: string) => ({ name: jobId, queueName: queue, opts: { jobId } });
  await flows.add({ ...job("parent"), children: [job("child")] });
  await flows.close();
  await client.call("jobs.fail", { ...(await claim(client, queue)), reason: "declined" });
  if (queue.endsWith("singly")) await client.call("jobs.remove", { queue, id: "child" });
  else await client.call("jobs.removeMatches", { queue, error: "declined" });
}

/** Checks what those commands have left. It changes nothing. */
export async function expectOldRules(client: Cluster, name: string): Promise<void> {
  const { messages } = await client.call("queues.search", { queue: `${name}-retention` });
  expect(messages.map(({ state, data }) => [state, data.toJSON()])).toEqual([["dead", "kept"]]);
  const { queues } = await client.call("queues.list", { prefix: `${name}-p` });
  expect(queues).toMatchObject([{ queue: `${name}-paused`, paused: true }, { queue: `${name}-purged` }]);
  expect(await client.call("jobs.stats", { queue: `${name}-paused` })).toMatchObject({ paused: true });
  for (const way of REMOVALS) {
    const jobs = await Array.fromAsync(client.jobQueue(`${name}-${way}`).search());
    expect(jobs).toMatchObject([{ id: "parent", state: "waiting" }]);
  }
  expect(await client.jobQueue(`${name}-edited`).get("done")).toMatchObject({ state: "completed", data: "after" });
}

/** A dead letter that had outlived its retention at level 17 must survive a redrive at today's level. */
export async function finishOldRules(client: Cluster, name: string): Promise<void> {
  const queue = client.queue(`${name}-retention`);
  await queue.redrive();
  expect(await queue.stats()).toMatchObject({ ready: 1, dead: 0 });
}
