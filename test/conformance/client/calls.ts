import { expect, test } from "bun:test";
import { MufakatError, RawJson } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

export function describeArea(subject: ClientSubject): void {
  const failure = (call: Promise<unknown>) =>
    call.then(
      () => undefined,
      (error: MufakatError) => error,
    );

  test("the status lists the answering node as a member", async () => {
    await using cluster = subject.connect();
    const { members, node_id } = await cluster.status();
    expect(members.map((member) => member.node_id)).toContain(node_id);
  });

  test.each(["a/b", "a b+c", "100%", "%2F", "?x=1#y", "é😀", '"\\\n', "{queue}", "$&"])(
    "the name %j stays text",
    async (part) => {
      await using cluster = subject.connect();
      const lock_name = part + uniqueName();
      expect(await cluster.call("locks.acquire", { lock_name, owner: part })).toMatchObject({ lock_name, owner: part });
      expect(await cluster.call("locks.release", { lock_name, owner: part })).toMatchObject({ released_by: part });
    },
  );

  test("an invalid name is refused, and the message names the field", async () => {
    await using cluster = subject.connect();
    for (const lock_name of ["", ".", "..", "\ud800", "x".repeat(513), "x".repeat(100_000), undefined as never]) {
      const error = await failure(cluster.call("locks.acquire", { lock_name }));
      expect(error).toMatchObject({ code: "bad_request", outcome: "definite", retryable: false });
      expect(error?.message).toContain("lock_name");
    }
  });

  test("a refusal has the node's code and details", async () => {
    await using cluster = subject.connect();
    const lock_name = uniqueName();
    await cluster.call("locks.acquire", { lock_name, owner: "a" });
    const error = await failure(cluster.call("locks.acquire", { lock_name, timeout: 0 }));
    expect(error).toBeInstanceOf(MufakatError);
    expect(error).toMatchObject({ code: "lock_held", status: 423, details: { holders: [{ owner: "a" }] } });
    expect((await failure(cluster.call("locks.list", { colour: 1 } as never)))?.message).toBe(
      "colour: unknown field (locks.list)",
    );
  });

  test("the user's JSON comes back as written", async () => {
    await using cluster = subject.connect();
    const queue = uniqueName();
    const texts = ['{"id": 12345678901234567890, "data": "é]}\\""}', "null", "1.0"];
    await cluster.call("queues.publishBatch", { queue, messages: texts.map((text) => ({ data: RawJson.from(text) })) });
    const { messages } = await cluster.call("queues.receiveBatch", { queue, max: 3 });
    expect(messages.map(({ data }) => data.text)).toEqual(texts);
  });

  test("a cached value that is not JSON travels as base64", async () => {
    await using cluster = subject.connect();
    const entry = { key: uniqueName(), content: { type: "image/png", base64: "AP+A/w==" } };
    const { version } = await cluster.call("cache.writeContent", entry);
    expect(await cluster.call("cache.read", { key: entry.key })).toMatchObject({ ...entry, version });
  });

  test("an oversized or too deep message fails alone", async () => {
    await using cluster = subject.connect();
    const sized = [0, 1, 4 * limits.maxBodyBytes].map((extra) => "x".repeat(limits.maxBodyBytes - 2 + extra));
    const deep = RawJson.from("[".repeat(2000) + "]".repeat(2000));
    const queue = uniqueName();
    const errors = await Promise.all(
      [...sized, deep, 1n, 1].map((data) => failure(cluster.call("queues.publish", { queue, data }))),
    );
    expect(errors.map((error) => error?.code)).toEqual([
      undefined,
      "too_large",
      "too_large",
      "bad_request",
      "bad_request",
      undefined,
    ]);
  });

  test("an idempotency key executes a change once", async () => {
    await using cluster = subject.connect();
    const options = { idempotencyKey: uniqueName() };
    const { session } = await cluster.call("sessions.open", {}, options);
    expect(await cluster.call("sessions.open", {}, options)).toMatchObject({ session });
  });

  test.each(["aborted", "closed"])("a wait that is %s leaves the lock's queue", async (code) => {
    await using observer = subject.connect();
    await using cluster = subject.connect();
    const lock_name = uniqueName();
    const waiters = async () => (await observer.call("locks.inspect", { lock_name })).waiters.length;
    await observer.call("locks.acquire", { lock_name, ttl: 600 });
    const controller = new AbortController();
    const waiting = failure(cluster.call("locks.acquire", { lock_name, timeout: 60 }, { signal: controller.signal }));
    await eventually(async () => (await waiters()) === 1, { what: "the request to wait" });
    if (code === "aborted") controller.abort();
    else await cluster.close();
    expect(await waiting).toMatchObject({ code, outcome: "unknown" });
    await eventually(async () => (await waiters()) === 0, { what: "the waiter to leave" });
  });
}
