import { expect, test } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";

/** Publishes orders, of which two are dead with one error, one with another, and one each is in the other states. */
async function orders(cluster: Cluster, queue: string): Promise<string> {
  const publish = (id: number, delay = 0) =>
    cluster.call("queues.publish", { queue, data: { customer: { id }, note: "Téh" }, delay });
  const take = async () => (await cluster.call("queues.receiveBatch", { queue, max: 1, visibility: 600 })).messages[0]!;
  for (const [id, reason] of [
    [7, "no mailbox a@example.com"],
    [8, "no mailbox b@example.com"],
    [7, "timeout"],
  ] as const) {
    await publish(id);
    await cluster.call("queues.nack", { ack_token: (await take()).ack_token, reason, dead_letter: true });
  }
  await publish(7);
  await take();
  await Promise.all([publish(7), publish(7, 600)]);
  return queue;
}

const customer = { field: "customer.id", value: 7 };

/** The searches that every store and every node must answer alike. */
export function searchCases(connected: () => Cluster, newName = (): string => crypto.randomUUID()): void {
  const call: Cluster["call"] = (...request) => connected().call(...request);

  test("finds a field's value in every state, a page at a time", async () => {
    const queue = await orders(connected(), newName());
    const states: string[] = [];
    let after: string | undefined;
    do {
      const { messages, next } = await call("queues.search", { queue, ...customer, limit: 1, after });
      states.push(...messages.map(({ state }) => state));
      after = next;
    } while (after !== undefined);
    expect(states).toEqual(["delayed", "ready", "in_flight", "dead", "dead"]);
  });

  test("lists the dead letters first, and each state's newest first", async () => {
    const queue = await orders(connected(), newName());
    for (const delay of [0, 0, 600, 600]) await call("queues.publish", { queue, data: 1, delay });
    await call("queues.receiveBatch", { queue, max: 1, visibility: 600 });
    const expected: string[] = [];
    for (const state of ["dead", "delayed", "ready", "in_flight"] as const) {
      expected.push(...(await call("queues.search", { queue, state })).messages.map(({ id }) => id).reverse());
    }
    const ids: string[] = [];
    let after: string | undefined;
    do {
      const { messages, next } = await call("queues.search", { queue, order: "newest", limit: 1, after });
      ids.push(...messages.map(({ id }) => id));
      after = next;
    } while (after !== undefined);
    expect(ids).toEqual(expected);
    expect(ids).toHaveLength(10);
  });

  test("looks anywhere: in the data, the error and the id", async () => {
    const queue = await orders(connected(), newName());
    const { id } = (await call("queues.dead", { queue })).messages[0]!;
    const count = async (anywhere: string) =>
      (await call("queues.dropMatches", { queue, anywhere, state: "dead", dry_run: true })).count;
    expect(await count("TÉH")).toBe(3);
    expect(await count("Mailbox")).toBe(2);
    expect(await count(id)).toBe(1);
    expect(await count("coffee")).toBe(0);
  });

  test("tells when each dead letter failed, and each group's first and last", async () => {
    const queue = await orders(connected(), newName());
    const [first, second] = (await call("queues.search", { queue, state: "dead" })).messages;
    expect(Math.abs(first!.dead_at_ms! - first!.published_at_ms)).toBeLessThan(5_000);
    expect((await call("queues.search", { queue, id: first!.id })).messages[0]).toEqual(first!);
    const [group] = (await call("queues.errors", { queue })).groups;
    expect(group!.first_at_ms).toBe(Math.min(first!.dead_at_ms!, second!.dead_at_ms!));
    expect(group!.last_at_ms).toBe(Math.max(first!.dead_at_ms!, second!.dead_at_ms!));
  });

  test("finds by text, error and state together", async () => {
    const queue = await orders(connected(), newName());
    const { messages } = await call("queues.search", { queue, text: "TÉH", error: "B@example", state: "dead" });
    expect(messages).toMatchObject([{ reason: "no mailbox b@example.com" }]);
  });

  test("finds by id only what meets the filter", async () => {
    const queue = await orders(connected(), newName());
    const { id } = (await call("queues.dead", { queue })).messages[0]!;
    expect((await call("queues.search", { queue, id })).messages).toMatchObject([{ id }]);
    expect((await call("queues.search", { queue, id, state: "ready" })).messages).toEqual([]);
    expect((await call("queues.search", { queue, id, text: "coffee" })).messages).toEqual([]);
  });

  test("finds a dead letter by the time of its failure", async () => {
    const queue = await orders(connected(), newName());
    const { id, dead_at_ms: ms = 0 } = (await call("queues.search", { queue, state: "dead" })).messages[0]!;
    expect(
      (await call("queues.search", { queue, since_ms: ms, until_ms: ms })).messages.map((each) => each.id),
    ).toContain(id);
    expect((await call("queues.search", { queue, id, until_ms: ms - 1 })).messages).toEqual([]);
  });

  test("groups the dead letters by error", async () => {
    const queue = await orders(connected(), newName());
    expect((await call("queues.errors", { queue })).groups).toMatchObject([
      { error: "no mailbox <email>", count: 2 },
      { error: "timeout", count: 1 },
    ]);
  });

  test("redrives one group of errors", async () => {
    const queue = await orders(connected(), newName());
    expect(await call("queues.redriveMatches", { queue, error_group: "no mailbox <email>" })).toMatchObject({
      count: 2,
    });
    expect((await call("queues.dead", { queue })).messages).toMatchObject([{ reason: "timeout" }]);
  });

  test.each([
    [true, { ready: 1, delayed: 1, in_flight: 1, dead: 3 }],
    [false, { ready: 0, delayed: 0, in_flight: 1, dead: 1 }],
  ])("drops the matches that are not in flight, with dry_run %p", async (dry_run, left) => {
    const queue = await orders(connected(), newName());
    expect(await call("queues.dropMatches", { queue, ...customer, dry_run })).toMatchObject({
      count: 4,
      skipped: 1,
      scanned: 6,
    });
    expect(await call("queues.stats", { queue })).toMatchObject(left);
  });

  test("redrives a long list once, although its messages die again", async () => {
    const queue = newName();
    const killAll = async (): Promise<void> => {
      for (;;) {
        const { messages } = await call("queues.receiveBatch", { queue, max: 1_000, wait: 0 });
        if (messages.length === 0) return;
        await call("queues.nack", { ack_tokens: messages.map((each) => each.ack_token), dead_letter: true });
      }
    };
    const batch = Array.from({ length: 700 }, (_, i) => ({ data: i % 7 === 0 ? "needle" : "hay" }));
    for (let i = 0; i < 3; i++) await connected().queue(queue).publishBatch(batch);
    await killAll();
    let total = 0;
    let after: string | undefined;
    do {
      const { count, next } = await call("queues.redriveMatches", { queue, text: "needle", after });
      total += count;
      after = next;
      await killAll();
    } while (after !== undefined);
    expect(total).toBe(300);
  });
}
