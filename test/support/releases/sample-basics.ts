/** Locks, messages, a ledger entry and tokens, which every recording has. They are stored over plain HTTP. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NodeClient, success } from "../cluster/node-client.ts";
import type { RecordedNode } from "./recorded-data.ts";

/** One day in seconds. */
export const DAY = 86_400;
/** This many locks and messages trigger snapshots under the limits of `small-snapshots.ts`. */
const MANY = 1_000;

/** Writes what the checks need to `session.json` and `receipt.json` in `path`. */
export async function storeBasics(client: NodeClient, path: string): Promise<void> {
  for (let i = 0; i < MANY; i += 100) {
    const names = Array.from({ length: 100 }, (_, j) => `many-${i + j}`);
    await Promise.all(names.map(async (name) => success(await client.acquire(name, { owner: "a", ttl: DAY }))));
    const publish = (data: string) => client.call("POST", "/queue/backlog", { body: { data } });
    await Promise.all(names.map(async (name) => success(await publish(name))));
  }
  success(await client.acquire("exclusive", { owner: "a", ttl: DAY, value: "10.0.0.1:80" }));
  success(await client.acquire("shared", { owner: "b", lock_type: "shared", ttl: DAY }));
  success(await client.acquireAll(["account-7", "account-9"], { owner: "a", ttl: DAY }));
  success(await client.acquirePermits("gpu", { owner: "a", limit: 3, permits: 2, ttl: DAY }));
  const { session } = success(await client.openSession(DAY));
  const { owner } = success(await client.acquire("of-a-session", { session }));
  writeFileSync(join(path, "session.json"), JSON.stringify({ owner }));
  success(await client.fence("table", 7));
  const keyed = { headers: { "Idempotency-Key": "once" } };
  success(await client.acquire("with-a-key", { owner: "a", ttl: DAY }, keyed));
  await storeQueue(client);
  const body = { operation: "transfer", amount: 100 };
  const receipt = success(await client.call("POST", "/pbft/request", { body }));
  writeFileSync(join(path, "receipt.json"), JSON.stringify(receipt));
}

async function storeQueue(client: NodeClient): Promise<void> {
  const call = async <Body>(method: string, target: string, body?: unknown): Promise<Body> =>
    success(await client.call<Body>(method, `/queue/orders${target}`, body === undefined ? {} : { body }));
  const take = async () => (await call<{ ack_token: string }>("GET", "?wait=5&visibility=43200")).ack_token;
  await call("PUT", "/settings", { max_deliveries: 1, dedupe_window: DAY });
  for (const data of ["acked", "dead", "out"]) await call("POST", "", { data });
  success(await client.call("POST", `/queue/ack/${await take()}`));
  success(await client.call("POST", `/queue/nack/${await take()}`));
  await take();
  await call("POST", `?delay=${30 * DAY}`, { data: "later" });
  await call("POST", "?priority=9&dedupe_id=d", { data: "urgent" });
  for (const data of ["one", "two"]) await call("POST", "?group=g", { data });
  await call("PUT", "/schedules/yearly", { cron: "0 0 1 1 *", zone: "Asia/Jakarta", data: "report" });
}

/**
 * Stores a request id and a subscription in the queue `name`, and writes three tokens to `name`.json. The valid token
 * never expires.
 */
export async function storeWorkAndTokens(client: NodeClient, path: string, name: Stage): Promise<void> {
  const post = async <Body>(target: string, body: unknown) =>
    success(await client.call<Body>("POST", target, { body }));
  const { id } = await post<{ id: string }>(`/queue/${name}?request_id=${name.length}:1:1`, name);
  await post(`/queue/${name}/subscribe`, { subscription: name.length, epoch: 1, credit: 1, visibility: 43_200 });
  const create = (fields: object) => post<{ id: string; token: string }>("/tokens", { role: "writer", ...fields });
  const valid = await create({ label: name, allow: ["locks:billing.*"], rate: 1_000 });
  const revoked = await create({});
  const expired = await create({ expires: 1 });
  success(await client.call("DELETE", `/tokens/${revoked.id}`));
  writeFileSync(join(path, `${name}.json`), JSON.stringify({ id, valid, revoked, expired }));
}

export async function expectLocks(client: NodeClient, path: string): Promise<void> {
  expect(success(await client.inspect("exclusive"))).toMatchObject({ owners: ["a"], value: "10.0.0.1:80" });
  expect(success(await client.inspect("shared")).owners).toEqual(["b"]);
  for (const name of ["account-7", "account-9", "many-0", "many-999", "with-a-key"]) {
    expect(success(await client.inspect(name)).owners).toEqual(["a"]);
  }
  // From 0.3.0 on, the names of sessions start from the clock.
  const session = Bun.file(join(path, "session.json"));
  const { owner } = (await session.exists()) ? ((await session.json()) as { owner: string }) : { owner: "session-1" };
  expect(success(await client.inspect("of-a-session")).owners).toEqual([owner]);
  expect(success(await client.semaphore("gpu"))).toMatchObject({ limit: 3, available: 1 });
  expect((await client.fence("table", 6)).status).toBe(409);
}

export async function expectQueues(client: NodeClient): Promise<void> {
  const get = async <Body>(path: string) => success(await client.call<Body>("GET", `/queue/${path}`));
  const bodies = async (path: string) => {
    const { messages } = await get<{ messages: { data: { data: unknown } | "report" }[] }>(path);
    // The schedule makes up for a missed run once a new year has begun since the recording.
    return messages.flatMap(({ data }) => (data === "report" ? [] : [data.data]));
  };
  expect(await get("orders/settings")).toMatchObject({ max_deliveries: 1, dedupe_window_ms: 86_400_000 });
  expect(await bodies("orders/browse")).toEqual(["urgent", "one", "two"]);
  expect(await bodies("orders/browse?state=delayed")).toEqual(["later"]);
  expect(await bodies("orders/browse?state=in_flight")).toEqual(["out"]);
  expect(await bodies("orders/dead")).toEqual(["dead"]);
  expect(await get("orders/schedules")).toMatchObject({ schedules: [{ cron: "0 0 1 1 *", zone: "Asia/Jakarta" }] });
  expect(await get("backlog/stats")).toMatchObject({ ready: 1_000 });
  const again = await client.call("POST", "/queue/orders?dedupe_id=d", { body: { data: "urgent" } });
  expect(success(again)).toMatchObject({ duplicate: true });
}

/** `early` was written before the backup and is in snapshots. `late` is only in the data directory's log. */
export type Stage = "early" | "late";
type Issued = { readonly id: string } & Readonly<
  Record<"valid" | "revoked" | "expired", { id: string; token: string }>
>;

export function issued(path: string, stage: Stage): Issued {
  return JSON.parse(readFileSync(join(path, `${stage}.json`), "utf8")) as Issued;
}

/** @param epoch above the subscription's last one */
export async function expectWork(client: NodeClient, path: string, stage: Stage, epoch: number): Promise<void> {
  const post = async (target: string, body: unknown) =>
    success(await client.call("POST", `/queue/${stage}${target}`, { body }));
  const { id } = issued(path, stage);
  expect(await post(`?request_id=${stage.length}:1:1`, stage)).toMatchObject({ id });
  const resume = { subscription: stage.length, epoch, credit: 5, held: [], visibility: 600 };
  expect(await post("/subscribe", resume)).toMatchObject({ messages: [{ id, data: stage }] });
}

export async function expectTokens(
  { client, ca }: Pick<RecordedNode, "client" | "ca">,
  path: string,
  stage: Stage,
): Promise<void> {
  const { valid, revoked, expired } = issued(path, stage);
  const acquire = (token: string | undefined, lock: string) =>
    new NodeClient(client.url, token, ca).acquire(lock, { owner: "a" });
  expect(success(await acquire(valid.token, `billing.${stage}`)).owner).toBe(`${stage}/a`);
  expect((await acquire(valid.token, "other")).status).toBe(403);
  for (const token of [revoked.token, expired.token, undefined])
    expect((await acquire(token, "billing.x")).status).toBe(401);
}
