import { expect, test } from "bun:test";
import { RawJson, type StoreChange } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

export function describeArea(subject: Pick<ClientSubject, "connect">): void {
  describeKeys(subject);
  describeTransactions(subject);
}

function describeKeys(subject: Pick<ClientSubject, "connect">): void {
  test("an entry has its exact text, its version and its TTL", async () => {
    await using cluster = subject.connect();
    const store = cluster.store(uniqueName());
    const key = 'a/é?"\n';
    const { version } = await store.set(key, RawJson.from("12345678901234567890"), { ttlMs: 3_600_000 });
    const entry = { key, value: Number("12345678901234567890"), text: "12345678901234567890", version };
    expect(await store.readMany(["missing", key])).toEqual([undefined, { ...entry, expiresInMs: expect.any(Number) }]);
  });

  test("null is a value, and delete says whether the key existed", async () => {
    await using cluster = subject.connect();
    const store = cluster.store(uniqueName());
    await store.set("k", null);
    expect(await store.get("k")).toBeNull();
    expect(await Promise.all([store.delete("k"), store.delete("k")])).toEqual([true, false]);
    expect(await store.get("k")).toBeUndefined();
  });

  test("calls that share a request keep their own results and errors", async () => {
    await using cluster = subject.connect();
    const store = cluster.store(uniqueName());
    const calls = [
      store.set("k", "text", { ifVersion: "none" }),
      store.set("k", "again", { ifVersion: "none" }),
      store.increment("k"),
      store.transaction().set("lost", 1).publish("q", 1, { priority: 99 }).commit(),
      store.increment("n", 5),
      store.increment("n", -6, { min: 0 }),
    ];
    expect(await Promise.all(calls.map(failure))).toMatchObject([
      { version: expect.any(String) },
      { code: "version_mismatch", status: 412, outcome: "definite", details: { key: "k" } },
      { code: "not_integer", status: 409 },
      { code: "bad_request", message: expect.stringMatching(/^operations\.1\.priority/) },
      5,
      { code: "out_of_range", details: { key: "n", value: 5 } },
    ]);
  });

  test("updates from two clients are all counted", async () => {
    await using first = subject.connect();
    await using second = subject.connect();
    const name = uniqueName();
    const counts = Array.from({ length: 20 }, (_, at) =>
      (at % 2 === 0 ? first : second).store<number>(name).update("n", (n = 0) => n + 1),
    );
    expect(new Set(await Promise.all(counts)).size).toBe(20);
    expect(await first.store(name).get("n")).toBe(20);
  });

  test("a listing follows the keys' UTF-8 bytes, and its bounds narrow its prefix", async () => {
    await using cluster = subject.connect();
    const store = cluster.store(uniqueName());
    await Promise.all(["a", "p:😀", "p:\uffff", "p:+ &", "z"].map((key) => store.set(key, 1)));
    const keys = async (options: object) => (await Array.fromAsync(store.list(options))).map(({ key }) => key);
    expect(await keys({ prefix: "p:", after: "0" })).toEqual(["p:+ &", "p:\uffff", "p:😀"]);
    expect(await keys({ prefix: "p:", before: "p:😀", reverse: true, limit: 1 })).toEqual(["p:\uffff"]);
  });
}

function describeTransactions(subject: Pick<ClientSubject, "connect">): void {
  test("a listener gets the entries, then each transaction's changes, and the deletions of a drop", async () => {
    await using cluster = subject.connect();
    const store = cluster.store<number>(uniqueName());
    await Promise.all([store.set("p:a", 1), store.set("other", 1)]);
    const seen: StoreChange<number>[][] = [];
    const listener = await store.listen((changes) => seen.push(changes), { prefix: "p:" });
    expect([...listener.values]).toEqual([["p:a", 1]]);
    const { version } = await store.transaction().delete("p:a").set("p:b", 2).set("other", 2).commit();
    await eventually(() => seen.length === 2, { what: "the transaction's changes" });
    expect(seen[1]).toEqual([
      { key: "p:a", value: undefined, version },
      { key: "p:b", value: 2, version },
    ]);
    expect(await store.drop()).toBe(2);
    await eventually(() => listener.values.size === 0, { what: "an empty copy" });
  });

  test("a transaction acks a received message, and sends a message, an event and a job", async () => {
    await using cluster = subject.connect();
    const name = uniqueName();
    const [queue, topic, jobs] = [cluster.queue(uniqueName()), cluster.topic(uniqueName()), cluster.jobQueue(name)];
    const seen: unknown[] = [];
    queue.work((data, { group }) => seen.push([data, group]));
    await topic.listen((data, { key }) => seen.push([data, key]));
    await cluster.queue(name).publish("order");
    const { messages } = await cluster.call("queues.receiveBatch", { queue: name });
    const transaction = cluster.store(name).transaction().ack(messages[0]!);
    transaction.publish(queue, "message", { group: "g" }).publish(topic, "event", { key: "k" });
    await transaction.add(jobs, "render", { id: 7 }, { id: "j", attempts: 3, delayMs: 60_000 }).commit();
    expect(await cluster.queue(name).stats()).toMatchObject({ acked: 1, inFlight: 0 });
    const job = await eventually(async () => (await jobs.get("j")) ?? false, { what: "the job" });
    expect(job).toMatchObject({ name: "render", data: { id: 7 }, attempts: 3, options: { delay: 60_000 } });
    await eventually(() => seen.length === 2, { what: "the message and the event" });
    expect(seen.map(String).sort()).toEqual(["event,k", "message,g"]);
  });

  test("a repeated dedupe id reports the first commit's version, and changes nothing", async () => {
    await using cluster = subject.connect();
    const store = cluster.store(uniqueName());
    const commit = () => store.transaction({ dedupeId: "d" }).increment("n").commit();
    const { version } = await commit();
    expect(await commit()).toEqual({ version, duplicate: true });
    expect(await store.get("n")).toBe(1);
    expect(await store.stats()).toMatchObject({ keys: 1, dedupeIds: 1, blockedEffects: 0, targets: [] });
  });
}
