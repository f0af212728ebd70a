// A request for a message queue neither takes a job queue's name nor creates a queue without need.
import { expect, test } from "bun:test";
import type { Input, OperationName } from "../../../src/library/client/operations.ts";
import { createToken } from "../../../src/api/tokens.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

const call = ({ cluster }: JsonJobs, name: string, input: object) =>
  cluster.call(name as OperationName, input as Input<OperationName>);
const listed = async ({ cluster }: JsonJobs) => (await cluster.call("queues.list", {})).queues;

test.each([
  ["queues.publish", { data: 1 }],
  ["queues.publishBatch", { messages: [{ data: 1 }] }],
  ["queues.pause", {}],
  ["queues.purge", {}],
  ["schedules.set", { schedule: "s", data: 1, every: 60 }],
  ["topics.subscribe", { topic: "t" }],
])("%s refuses the name of a job queue", async (name, input) => {
  await using jobs = new JsonJobs();
  await jobs.call("add");
  const refusal = await call(jobs, name, { queue: "bull:mail", ...input }).catch((error) => error);
  expect(refusal).toMatchObject({ code: "bad_request", message: expect.stringContaining("job queue") });
  expect(await listed(jobs)).toEqual([]);
});

test("a subscription refuses BullMQ's prefix before the job queue exists", async () => {
  await using jobs = new JsonJobs();
  const refusal = await call(jobs, "topics.subscribe", { topic: "t", queue: "bull:mail" }).catch((error) => error);
  expect(refusal).toMatchObject({ code: "bad_request" });
});

test("a message queue that was set up on purpose may share its name with a job queue", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add");
  await jobs.cluster.queue("bull:mail").configure({ maxDeliveries: 2 });
  await jobs.cluster.queue("bull:mail").publish(1);
  expect(await listed(jobs)).toMatchObject([{ queue: "bull:mail", ready: 1 }]);
});

test("a queue can be paused and subscribed before its first message", async () => {
  await using jobs = new JsonJobs();
  await jobs.cluster.queue("shop:orders").pause();
  await jobs.cluster.topic("t").subscribe("shop:audit");
  expect(await jobs.cluster.queue("shop:orders").stats()).toMatchObject({ paused: true });
});

test.each(["queues.purge", "queues.redrive", "queues.resume"])("%s of a missing queue creates none", async (name) => {
  await using jobs = new JsonJobs();
  await call(jobs, name, { queue: "maill" });
  expect(await listed(jobs)).toEqual([]);
});

test("resuming a missing job queue creates none", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("resume");
  expect(await jobs.call("stats")).toMatchObject({ exists: false });
});

test.each([
  ["jobs:mail", false],
  ["jobs:bull:mail", true],
  ["jobs:bull*", true],
  ["jobs:*", true],
])("the grant %s is accepted: %p", (grant, isAccepted) => {
  expect(createToken.input.shape.allow.safeParse([grant]).success).toBe(isAccepted);
});
