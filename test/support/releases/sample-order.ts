/**
 * State that shows in the order of later deliveries, which one version stores and another must continue: the streak of
 * the jobs without a group (rule J6), and the SQS messages that go behind those that wait (rule U10).
 */
import { expect } from "bun:test";
import { eventually } from "../eventually.ts";
import type { Bullmq, Sqs } from "./clients.ts";
import { queueUrl, receive } from "./sample-sqs.ts";

/** Describes the stored jobs and messages. It is plain JSON, so that a recording can hold it. */
export interface SampleOrder {
  /** The name of both the job queue and the SQS queue. */
  readonly name: string;
  /** The receipt handle of the SQS message in flight. */
  readonly handle: string;
}

const WORKER = { connection: {}, lockDuration: 12 * 3_600_000, skipStalledCheck: true };
const SLOTS = 6;

/** Leaves a streak of six jobs, which a Worker has claimed as its share (rule J7) and never finishes. */
async function storeStreak({ Queue, Worker }: Bullmq, name: string): Promise<void> {
  const queue = new Queue(name, { connection: {} });
  await queue.add("grouped", {}, { group: { id: "g" } });
  await queue.addBulk(Array.from({ length: 10 }, () => ({ name: "plain", data: {} })));
  let started = 0;
  const worker = new Worker(name, () => new Promise(() => started++), { ...WORKER, concurrency: SLOTS });
  await eventually(() => started === SLOTS, { what: `the Worker of ${name} fills its slots` });
  await Promise.all([worker.close(true), queue.close()]);
}

async function release(sqs: Sqs, name: string, handle: string): Promise<void> {
  await sqs("ChangeMessageVisibility", { ...queueUrl(name), ReceiptHandle: handle, VisibilityTimeout: 0 });
}

export async function storeOrder(bullmq: Bullmq, sqs: Sqs, name: string): Promise<SampleOrder> {
  await storeStreak(bullmq, name);
  await sqs("CreateQueue", { QueueName: name });
  for (const body of ["held", "released", "waiting"])
    await sqs("SendMessage", { ...queueUrl(name), MessageBody: body });
  const held = await receive(sqs, name);
  await release(sqs, name, (await receive(sqs, name)).ReceiptHandle);
  return { name, handle: held.ReceiptHandle };
}

/** Takes all jobs and messages, and checks their order. */
export async function finishOrder({ Worker }: Bullmq, sqs: Sqs, { name, handle }: SampleOrder): Promise<void> {
  const worker = new Worker(name, null, WORKER);
  const jobs: (string | undefined)[] = [];
  while (jobs.length < 5) jobs.push((await worker.getNextJob("holder:1", { block: false }))?.name);
  await worker.close();
  // The group gets the tenth start. If the streak were lost, its job would come last.
  expect(jobs).toEqual(["plain", "plain", "plain", "grouped", "plain"]);

  await release(sqs, name, handle);
  for (const body of ["waiting", "released", "held"]) expect((await receive(sqs, name)).Body).toBe(body);
}
