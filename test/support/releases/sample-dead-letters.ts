/** Dead letters with their times, of which a search has redriven one and dropped another. */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { releasedPart } from "./clients.ts";

/** Describes the stored dead letters. It is plain JSON, so that a recording can hold it. */
export interface SampleDeadLetters {
  readonly name: string;
  /** The messages, as the version that stored them has answered. */
  readonly seen: readonly object[];
}

/** Publishes a message to a queue that has no other ready one, and makes it a dead letter. @returns its id */
export async function addDeadLetter(client: Cluster, name: string, data: string): Promise<string> {
  const queue = client.queue(name);
  await queue.configure({ maxDeliveries: 1 });
  const { id } = await queue.publish(data);
  const [delivery] = (await client.call("queues.receiveBatch", { queue: name, max: 1, wait: 10 })).messages;
  await client.call("queues.nack", { ack_token: delivery!.ack_token, reason: `cannot handle ${data}` });
  return id;
}

async function read(client: Cluster, queue: string): Promise<object[]> {
  return (await client.call("queues.search", { queue })).messages.map(releasedPart);
}

export async function storeDeadLetters(client: Cluster, queue: string): Promise<SampleDeadLetters> {
  for (const data of ["first", "dropped", "redriven", "last"]) await addDeadLetter(client, queue, data);
  await client.call("queues.dropMatches", { queue, state: "dead", text: "dropped" });
  await client.call("queues.redriveMatches", { queue, text: "redriven" });
  const seen = await read(client, queue);
  expect(seen).toHaveLength(3);
  expect(seen).toContainEqual(expect.objectContaining({ state: "ready", data: "redriven" }));
  for (const data of ["first", "last"]) {
    expect(seen).toContainEqual(expect.objectContaining({ state: "dead", data, dead_at_ms: expect.any(Number) }));
  }
  return { name: queue, seen };
}

/** Checks that the messages still read as they did, to the millisecond. It changes nothing. */
export async function expectDeadLetters(client: Cluster, { name, seen }: SampleDeadLetters): Promise<void> {
  expect(await read(client, name)).toMatchObject(seen);
}
