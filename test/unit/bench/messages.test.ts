import { describe, expect, test } from "bun:test";
import { Hono } from "hono";
import { jsonBodyOfSize } from "../../../bench/load/clients/body.ts";
import { Credits } from "../../../bench/load/clients/credits.ts";
import { HttpClients } from "../../../bench/load/clients/http-clients.ts";
import { httpPass, queueRoutes } from "../../../bench/load/workloads/messages/http-pass.ts";
import { repeatPasses } from "../../../bench/load/workloads/messages/pass.ts";

/** Queue routes backed by an array. Every third batch receive returns only one message. */
class ArrayQueue implements Disposable {
  readonly ready: unknown[] = [];
  readonly requests: string[] = [];
  private readonly held = new Map<string, unknown>();
  private readonly server: Bun.Server<undefined>;

  constructor(private readonly faults: { readonly loses?: boolean; readonly acksInPart?: boolean } = {}) {
    const app = new Hono()
      .use(async (c, next) => {
        const { pathname, search } = new URL(c.req.url);
        this.requests.push(`${c.req.method} ${pathname}${search}`);
        await next();
      })
      .post("/queue/ack", async (c) => {
        const input = await c.req.json<{ ack_token?: string; ack_tokens?: string[] }>();
        for (const token of input.ack_tokens ?? [input.ack_token ?? ""]) {
          if (!this.held.delete(token)) return c.json({ detail: "stale" }, 409);
        }
        return c.json({ status: this.faults.acksInPart === true ? "partial" : "acknowledged" });
      })
      .post("/queue/:name", async (c) => {
        this.publish(await c.req.json());
        return c.json({ status: "produced" });
      })
      .get("/queue/:name", (c) => {
        const [token] = this.take(1);
        return c.json(token === undefined ? { status: "empty" } : { status: "consumed", ack_token: token });
      })
      .post("/queue/:name/batch", async (c) => {
        const { messages } = await c.req.json<{ messages: { data: unknown }[] }>();
        for (const { data } of messages) this.publish(data);
        return c.json({ ids: [] });
      })
      .post("/queue/:name/receive", async (c) => {
        const { max } = await c.req.json<{ max: number }>();
        const tokens = this.take(this.requests.length % 3 === 0 ? 1 : max);
        return c.json({ messages: tokens.map((token) => ({ ack_token: token })) });
      });
    this.server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch });
  }

  get port(): number {
    return this.server.port ?? 0;
  }

  get inFlight(): number {
    return this.held.size;
  }

  [Symbol.dispose](): void {
    void this.server.stop(true);
  }

  private publish(message: unknown): void {
    if (this.faults.loses !== true) this.ready.push(message);
  }

  private take(max: number): string[] {
    return this.ready.splice(0, max).map((message) => {
      const token = crypto.randomUUID();
      this.held.set(token, message);
      return token;
    });
  }
}

async function pass({ port }: { readonly port?: number | undefined }, batch: number): Promise<void> {
  using clients = await HttpClients.open([port ?? 0], 2);
  await clients.share(2, (connection) => httpPass(connection, queueRoutes(batch)));
}

describe("a pass over HTTP", () => {
  test.each([1, 7])("receives and acks as many messages as it published, in batches of %i", async (batch) => {
    using queue = new ArrayQueue();
    await pass(queue, batch);
    expect([queue.ready.length, queue.inFlight]).toEqual([0, 0]);
  });

  test("uses the single-message routes for batches of one", async () => {
    using queue = new ArrayQueue();
    await pass(queue, 1);
    const asked = new Set(queue.requests);
    expect([...asked].toSorted()).toEqual(["GET /queue/bench?wait=5", "POST /queue/ack", "POST /queue/bench?echo=0"]);
  });

  test("fails when confirmed messages are not delivered", async () => {
    using queue = new ArrayQueue({ loses: true });
    await expect(pass(queue, 3)).rejects.toThrow("3 confirmed messages were not delivered");
  });

  test("fails when a batch is only partly acknowledged", async () => {
    using queue = new ArrayQueue({ acksInPart: true });
    await expect(pass(queue, 3)).rejects.toThrow("some acks failed: partial");
  });

  test("reports a missing route", async () => {
    using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("no", { status: 404 }) });
    await expect(pass(server, 10)).rejects.toThrow("POST /queue/bench/batch: 404 no");
  });
});

describe("credits", () => {
  test("go to waiters in arrival order", async () => {
    const credits = new Credits();
    const order: string[] = [];
    const waits = [credits.take(2).then(() => order.push("first")), credits.take(1).then(() => order.push("second"))];
    for (let i = 0; i < 3; i++) credits.give();
    await Promise.all(waits);
    expect(order).toEqual(["first", "second"]);
  });

  test("are kept for later callers", async () => {
    const credits = new Credits();
    credits.give();
    credits.give();
    await credits.take(2);
    let early = true;
    const third = credits.take(1).then(() => (early = false));
    await Promise.resolve();
    expect(early).toBe(true);
    credits.give();
    await third;
  });
});

test("a body has exactly the requested size", () => {
  for (const bytes of [26, 100, 10_000]) {
    expect(Buffer.byteLength(JSON.stringify(JSON.parse(jsonBodyOfSize(bytes))))).toBe(bytes);
  }
});

test("a rate counts messages, not batches", async () => {
  let passes = 0;
  const { operations } = await repeatPasses(10, 0, async () => void passes++);
  expect(operations).toBe(10 * passes);
});
