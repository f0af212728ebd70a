/** The store client refuses the common mistakes that would silently lose a write or its condition. */
import { afterEach, beforeEach, describe, expect, mock, test } from "bun:test";
import { handlePush, type Job, RawJson, type Store } from "../../../../src/library/client/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

const secret = `whsec_${"A".repeat(32)}`;
let cluster: MemoryCluster;
let store: Store;
let endpoint: (request: Request) => Promise<Response>;

beforeEach(() => {
  cluster = memoryCluster({ fetch: (request) => endpoint(request) });
  store = cluster.store("s");
});
afterEach(() => cluster.close());

const messageOf = (call: Promise<unknown>): Promise<string> => call.then(() => "no error", String);

describe.each([undefined, null])("a condition that is %p", (missing) => {
  const ifVersion = missing as never;

  test.each<[string, () => Promise<unknown>]>([
    ["set", () => store.set("k", 2, { ifVersion })],
    ["delete", () => store.delete("k", { ifVersion })],
    ["a transaction's set", () => store.transaction().set("k", 2, { ifVersion }).commit()],
    ["a transaction's delete", () => store.transaction().delete("k", { ifVersion }).commit()],
    ["inherited options", () => store.set("k", 2, Object.create({ ifVersion }))],
  ])("is refused in %s", async (_, write) => {
    await store.set("k", 1);
    expect(await messageOf(write())).toMatch(/ifVersion.*"none"/);
    expect(await store.get("k")).toBe(1);
  });

  test.each(["min", "max"])("is refused as an increment's %s", async (bound) => {
    const options = { [bound]: missing };
    expect(await messageOf(store.increment("k", 1, options))).toContain("Infinity");
    expect(await messageOf(store.transaction().increment("k", 1, options).commit())).toContain("Infinity");
  });
});

test("an infinite bound is none, and so is an undefined dedupeId", async () => {
  const unbounded = { min: -Infinity, max: Infinity };
  await store.transaction({ dedupeId: undefined }).increment("k", 1, unbounded).commit();
  expect(await store.increment("k", 1, unbounded)).toBe(2);
});

describe("a value that JSON would turn into null", () => {
  test.each<[string, unknown]>([
    ["NaN", { balance: NaN }],
    ["-Infinity", [1, { a: [-Infinity] }]],
    ["Invalid Date", new Date("never")],
    ["Invalid Date", { at: new Date("never") }],
    ["NaN", { toJSON: () => ({ n: NaN }) }],
  ])("is refused: %s", async (shown, value) => {
    await store.set("k", 1);
    const expected = new RegExp(`"k".*${shown}`);
    expect(await messageOf(store.set("k", value))).toMatch(expected);
    expect(await messageOf(store.update("k", () => value))).toMatch(expected);
    expect(await messageOf(store.transaction().set("k", value).commit())).toMatch(expected);
    expect(await store.get("k")).toBe(1);
  });

  test.each([{ a: null, b: "null" }, { n: NaN, toJSON: (): null => null }, new RawJson("[null, 1e999]")])(
    "is not confused with a real null",
    async (value) => expect(await messageOf(store.set("k", value))).toBe("no error"),
  );

  test("passes if the client's stringify can write it", async () => {
    const stringify = (value: unknown) => JSON.stringify(value, (_, each) => (Number.isNaN(each) ? "NaN" : each));
    await using own = memoryCluster({ stringify });
    await own.store("s").set("k", [null, NaN]);
    expect(await own.store("s").get("k")).toEqual([null, "NaN"]);
  });
});

describe("an update that returns undefined", () => {
  test("is refused if it has changed its argument", async () => {
    const counts = cluster.store<{ n: number }>("s");
    await counts.set("k", { n: 1 });
    expect(await messageOf(counts.update("k", (value) => void value!.n++))).toMatch(/"k".*Return/);
  });

  test("passes otherwise, however the value was formatted", async () => {
    await store.set("k", new RawJson('{ "n": 1.0 }'));
    expect(await store.update("k", () => undefined)).toEqual({ n: 1 });
  });
});

describe("a transaction", () => {
  test.each([[[async () => {}]], [[{ dedupeId: "a" }, async () => {}]], [[[]]]])(
    "takes no callback or list",
    (args) => {
      expect(() => store.transaction(...(args as []))).toThrow("commit()");
    },
  );

  test("can be returned by an async helper", async () => {
    const prepare = async () => store.transaction().set("k", 1);
    await (await prepare()).commit();
    expect(await store.get("k")).toBe(1);
  });
});

type Handle = (job: Job) => unknown;
type OnError = (error: unknown) => void;

describe.each<[string, (handle: Handle, onError: OnError) => unknown]>([
  ["a worker", (handle, onError) => cluster.queue("s").work((_, job) => handle(job), { onError })],
  ["a batch worker", (handle, onError) => cluster.queue("s").workBatch(([job]) => handle(job!), { onError, size: 2 })],
  [
    "a webhook",
    (handle, onError) => {
      endpoint = (request) => handlePush(request, { secret, onError }, (_, job) => handle(job));
      return cluster.queue("s").push({ url: "http://shop.invalid/hook", secret });
    },
  ],
])("the message of %s", (_, start) => {
  async function deliver(handle: Handle) {
    const onError = mock();
    await cluster.queue("s").configure({ maxDeliveries: 1 });
    await start(handle, onError);
    await cluster.queue("s").publish(1);
    await cluster.advance(60_000);
    return { ...(await cluster.queue("s").stats()), error: String(onError.mock.calls[0]?.[0]) };
  }

  test.each<[string, Handle]>([
    ["after the ack", (job) => store.transaction().ack(job).increment("n")],
    ["before the ack", (job) => store.transaction().increment("n").ack(job)],
    ["that is invalid", (job) => store.transaction().increment("").ack(job)],
  ])("fails if a transaction with an operation %s is never committed", async (_name, handle) => {
    const { dead, error } = await deliver(handle);
    expect(dead).toBe(1);
    expect(error).toContain("commit()");
  });

  test("fails if a commit that was not awaited fails", async () => {
    const handle: Handle = (job) => void messageOf(store.transaction().ack(job).check("n", "7").commit());
    expect((await deliver(handle)).dead).toBe(1);
  });

  test.each<[string, Handle]>([
    ["its unused transaction has only the ack", (job) => store.transaction().ack(job)],
    ["the handler catches a refusal", (job) => messageOf(store.transaction().ack(job).check("n", "7").commit())],
    [
      "another transaction commits",
      (job) => (store.transaction().ack(job).increment("n"), store.transaction().ack(job).commit()),
    ],
  ])("is acked if %s", async (_name, handle) => {
    expect(await deliver(handle)).toMatchObject({ acked: 1, error: "undefined" });
  });
});
