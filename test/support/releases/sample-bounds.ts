/** Full queues and the cluster's default bounds, which one version stores and another must enforce (rule U9). */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";

/** High enough for all other samples and loads. */
export const DEFAULT_BOUNDS = { max_messages: 1_000_000, max_bytes: 1_000_000_000 } as const;

/** Describes the stored bounds. It is plain JSON, so that a recording can hold it. */
export interface SampleBounds {
  /** The prefix of the queues' names. */
  readonly name: string;
  readonly defaults: Partial<typeof DEFAULT_BOUNDS>;
}

const BODY = "x".repeat(600);
/** Settings under which one `BODY` fills a queue, by the limit that its refusal names. */
const FULL_QUEUES = Object.entries({ queueMaxMessages: { maxMessages: 1 }, queueMaxBytes: { maxBytes: 1_000 } });

export async function storeBounds(
  client: Cluster,
  name: string,
  defaults: SampleBounds["defaults"],
): Promise<SampleBounds> {
  await client.call("queues.setDefaults", defaults);
  for (const [limit, settings] of FULL_QUEUES) {
    const queue = client.queue(`${name}-${limit}`);
    await queue.configure(settings);
    await queue.publish(BODY);
  }
  return { name, defaults };
}

/** Checks that the defaults are kept, and that the full queues refuse a message. It changes nothing. */
export async function expectBounds(client: Cluster, { name, defaults }: SampleBounds): Promise<void> {
  expect(await client.call("queues.defaults", {})).toMatchObject(defaults);
  for (const [limit, settings] of FULL_QUEUES) {
    const queue = client.queue(`${name}-${limit}`);
    expect(await queue.publish(BODY).catch((error: unknown) => error)).toMatchObject({ details: { limit } });
    expect(await queue.stats()).toMatchObject({ ...settings, ready: 1 });
  }
}

/** Empties the full queues, which then have room for exactly one message again. */
export async function finishBounds(client: Cluster, sample: SampleBounds): Promise<void> {
  for (const [limit] of FULL_QUEUES) {
    const queue = client.queue(`${sample.name}-${limit}`);
    await queue.purge();
    await queue.publish(BODY);
  }
  await expectBounds(client, sample);
}
