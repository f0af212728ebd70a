/** A store with keys, a dedupe id and blocked effects, which one version stores and another must serve (rules S1–S5). */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";

/** Describes the stored store. It is plain JSON, so that a recording can hold it. */
export interface SampleStore {
  /** The store's name, with which the name of its target begins. */
  readonly name: string;
  /** The version of each key. */
  readonly versions: Readonly<Record<string, string>>;
}

const DAY_MS = 86_400_000;
const DEDUPE_ID = "order-7";
/** Enough keys for several blocks of the index, which then also has pending keys. */
const NUMBERED = Array.from({ length: 600 }, (_, at) => [`numbered/${String(at).padStart(4, "0")}`, at] as const);
/** In the order of a listing. `large` does not fit into its row's head. */
const VALUES = {
  count: 3,
  expiring: null,
  large: "large ".repeat(5_000),
  ...Object.fromEntries(NUMBERED),
  ü: { a: 1 },
};
/** The target has room for one message, so the others stay in the store's outbox. */
const EFFECTS = ["first", "second", "third"];

function targetOf(client: Cluster, name: string) {
  return client.queue<string>(`${name}-full`);
}

function commitEffects(client: Cluster, name: string) {
  const transaction = client.store(name).transaction({ dedupeId: DEDUPE_ID });
  for (const data of EFFECTS) transaction.increment("count").publish(targetOf(client, name), data);
  return transaction.commit();
}

async function waitingIn(client: Cluster, name: string): Promise<unknown[]> {
  const { messages } = await client.call("queues.browse", { queue: targetOf(client, name).name });
  return messages.map(({ data }) => data.toJSON());
}

export async function fillStore(client: Cluster, name: string): Promise<SampleStore> {
  const store = client.store(name);
  const { count: _count, expiring, ...plain } = VALUES;
  await targetOf(client, name).configure({ maxMessages: 1 });
  await Promise.all(Object.entries({ ...plain, deleted: 1 }).map(([key, value]) => store.set(key, value)));
  await store.set("expiring", expiring, { ttlMs: DAY_MS });
  await store.delete("deleted");
  await commitEffects(client, name);
  const entries = await Array.fromAsync(store.list());
  const sample = { name, versions: Object.fromEntries(entries.map(({ key, version }) => [key, version])) };
  await eventually(() => expectStore(client, sample).then(() => true), { what: `the blocked effects of ${name}` });
  return sample;
}

/** Checks the keys, the dedupe id and the effects. It changes nothing. */
export async function expectStore(client: Cluster, { name, versions }: SampleStore): Promise<void> {
  const store = client.store(name);
  expect(await Array.fromAsync(store.list())).toMatchObject(
    Object.entries(VALUES).map(([key, value]) => ({ key, value, version: versions[key] })),
  );
  expect((await store.read("expiring"))?.expiresInMs).toBeWithin(DAY_MS / 2, DAY_MS + 1);
  expect(await commitEffects(client, name)).toMatchObject({ duplicate: true, version: versions["count"] });
  expect(await store.stats()).toMatchObject({ dedupeIds: 1, blockedEffects: EFFECTS.length - 1 });
  expect(await waitingIn(client, name)).toEqual(EFFECTS.slice(0, 1));
}

/** Writes with a stored version, and makes room for the effects. Each must enter its target once and in order. */
export async function finishStore(client: Cluster, { name, versions }: SampleStore): Promise<void> {
  const store = client.store(name);
  const { version } = await store.set("large", "small", { ifVersion: versions["large"]! });
  expect(Number(version)).toBeGreaterThan(Math.max(...Object.values(versions).map(Number)));
  await targetOf(client, name).configure({ maxMessages: 0 });
  await eventually(async () => (await store.stats()).effects === 0, {
    intervalMs: 100,
    what: `the effects of ${name}`,
  });
  expect(await waitingIn(client, name)).toEqual(EFFECTS);
}
