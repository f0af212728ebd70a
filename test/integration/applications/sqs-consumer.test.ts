/** A consumer of an SQS queue with a dead-letter queue, in virtual time. */
import { test } from "bun:test";
import { localSqs } from "../../support/sqs/local-sqs.ts";
import { expectWithin, release } from "./subject.ts";

test("an SQS consumer fails one message in 50, and crashes once with a batch", async () => {
  const node = await localSqs(release && { release });
  const mover = await node.createMover();
  const counts = { failedCalls: 0, repeatedRuns: 0, runsOfBad: 0, longestWaitS: 0 };
  async function sqs(action: string, input: object) {
    const reply = await node.sqs(action, input);
    counts.failedCalls += Number(Boolean(reply.error));
    return reply;
  }
  const attributes = async (QueueUrl: unknown) =>
    (await sqs("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes!;
  const dead = (await sqs("CreateQueue", { QueueName: "failed-orders" }))["QueueUrl"];
  const RedrivePolicy = JSON.stringify({
    deadLetterTargetArn: (await attributes(dead))["QueueArn"],
    maxReceiveCount: 3,
  });
  const { QueueUrl } = await sqs("CreateQueue", { QueueName: "orders", Attributes: { RedrivePolicy } });
  const [started, finished] = [new Set<number>(), new Set<number>()];
  for (let second = 0; second < 220; second++, node.pass(1_000)) {
    mover.tick();
    const Entries = [0, 1, 2, 3, 4].map((at) => ({ Id: String(at), MessageBody: String(5 * second + at) }));
    if (second < 100) await sqs("SendMessageBatch", { QueueUrl, Entries });
    // The consumer dies in second 41, and is back five seconds later.
    if (second > 41 && second < 46) continue;
    const { Messages = [] } = await sqs("ReceiveMessage", { QueueUrl, MaxNumberOfMessages: 10 });
    for (const { Body, ReceiptHandle } of Messages) {
      const order = Number(Body);
      const isBad = order % 50 === 0;
      if (isBad) counts.runsOfBad++;
      else if (started.has(order)) counts.repeatedRuns++;
      started.add(order);
      if (isBad || second === 41) continue;
      await sqs("DeleteMessage", { QueueUrl, ReceiptHandle });
      finished.add(order);
      counts.longestWaitS = Math.max(counts.longestWaitS, second - Math.floor(order / 5));
    }
  }
  const deadLetters = Number((await attributes(dead))["ApproximateNumberOfMessages"]);
  expectWithin(
    "an SQS consumer",
    { ...counts, deadLetters, unended: 500 - finished.size - deadLetters },
    { failedCalls: 0, repeatedRuns: 5, runsOfBad: 30, longestWaitS: 31, deadLetters: 10, unended: 0 },
  );
});
