import { describe, expect, test } from "bun:test";
import { localSqs } from "../../../../support/sqs/local-sqs.ts";

const WAYS = ["a change", "a batch of changes", "the receive's 0", "the queue's 0", "a timeout"] as const;

/** A body's first letter is its group. */
async function queueWith(QueueUrl: string, bodies: string) {
  const node = await localSqs();
  const sqs = (action: string, input: object) => node.sqs(action, { QueueUrl, ...input });
  const send = (MessageBody: string) =>
    sqs("SendMessage", { MessageBody, MessageGroupId: MessageBody[0], MessageDeduplicationId: MessageBody });
  await sqs("CreateQueue", { QueueName: QueueUrl, Attributes: { FifoQueue: String(QueueUrl.endsWith(".fifo")) } });
  for (const body of bodies.split(" ")) await send(body);

  /** Receives and releases, `times` in a row. @returns the bodies */
  async function fail(way: (typeof WAYS)[number], times: number, MaxNumberOfMessages = 1): Promise<string> {
    if (way === "the queue's 0") await sqs("SetQueueAttributes", { Attributes: { VisibilityTimeout: "0" } });
    const seen: string[] = [];
    for (let time = 0; time < times; time++) {
      const VisibilityTimeout = way === "the receive's 0" ? 0 : undefined;
      const { Messages = [] } = await sqs("ReceiveMessage", { MaxNumberOfMessages, VisibilityTimeout });
      seen.push(...Messages.map(({ Body }) => Body));
      const Entries = Messages.map(({ Body, ReceiptHandle }) => ({ Id: Body, ReceiptHandle, VisibilityTimeout: 0 }));
      if (way === "a change") for (const entry of Entries.toReversed()) await sqs("ChangeMessageVisibility", entry);
      if (way === "a batch of changes") await sqs("ChangeMessageVisibilityBatch", { Entries });
      if (way === "a timeout") node.pass(30_000);
    }
    return seen.join(" ");
  }
  return { ...node, send, fail };
}

// Rule U10.
describe.each([...WAYS])("a message that is released by %s", (way) => {
  describe.each(["q", "q.fifo"])("in %s", (name) => {
    test("goes behind those that wait, and before later ones", async () => {
      const { fail, send } = await queueWith(name, "a b c");
      expect(await fail(way, 4)).toBe("a b c a");
      await send("d");
      expect(await fail(way, 5)).toBe("b c a d b");
    });

    test("returns at once if no other waits", async () => {
      expect(await (await queueWith(name, "a")).fail(way, 3)).toBe("a a a");
    });
  });

  test("takes its FIFO group along, in order", async () => {
    const { fail } = await queueWith("q.fifo", "a1 a2 a3 b1 b2");
    expect(await fail(way, 3, 2)).toBe("a1 a2 b1 b2 a1 a2");
    expect(await fail(way, 1, 10)).toBe("b1 b2 a1 a2 a3");
  });
});

test.each(["q", "q.fifo"])("a native nack, timeout or return keeps the message's place in %s", async (name) => {
  const { queues, fail, pass } = await queueWith(name, "a b");
  const take = async () => (await queues.receive(name, { max: 1, waitMs: 0, visibilityMs: 1_000 }))[0]!;
  await fail("a change", 2);
  const { id, receipt } = await take();
  await queues.settle(name, [receipt], { type: "nack", delayMs: 0 });
  expect((await take()).id).toBe(id);
  pass(1_000);
  const third = await take();
  await queues.giveBack([third.receipt]);
  expect([third.id, (await take()).id]).toEqual([id, id]);
});
