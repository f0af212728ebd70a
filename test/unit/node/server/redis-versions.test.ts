import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { QueueBackend } from "../../../../src/node/server/features/queues/backend.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import type { Delivery, NewMessage } from "../../../../src/core/queue/types.ts";
import { importFrom, lastRelease } from "../../../support/releases/releases.ts";
import { eventually } from "../../../support/eventually.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";
import { has } from "../../../support/needs.ts";
import { variedSeeds } from "../../../support/seed.ts";

const STEPS = 400;

/** The nodes of a rolling upgrade, in one process. */
interface Nodes {
  readonly earlier: QueueBackend;
  readonly later: QueueBackend;
}

/** Below the default `max_deliveries`, so that no message becomes a dead letter. */
const MAX_ATTEMPTS = 3;

/** Runs random operations on one queue through both releases, and records the messages. */
class MixedLoad {
  /** Maps each message to its group, or to undefined if it is delayed or ungrouped and thus unordered. */
  readonly published = new Map<string, string | undefined>();
  readonly acked: string[] = [];
  private readonly out: Delivery[] = [];
  private readonly nodes: readonly QueueBackend[];

  constructor(
    private readonly queue: string,
    nodes: Nodes,
    private readonly random: Prng,
  ) {
    this.nodes = [nodes.earlier, nodes.later];
  }

  private get node(): QueueBackend {
    return this.nodes[this.random.int(2)]!;
  }

  async step(): Promise<void> {
    const choice = this.random.int(10);
    if (choice < 4) await this.publish();
    else if (choice < 6) await this.receive();
    else if (choice < 9) await this.settle();
    else await this.node.statistics(this.queue);
  }

  async receive(max = 1 + this.random.int(3)): Promise<number> {
    const taken = await this.node.receive(this.queue, { max, waitMs: 0, visibilityMs: 600_000 });
    this.out.push(...taken);
    return taken.length;
  }

  async settle(isLast = false): Promise<void> {
    const delivery = this.out.splice(this.random.int(Math.max(1, this.out.length)), 1)[0];
    if (delivery === undefined) return;
    const settlement =
      isLast || delivery.receipt.attempt >= MAX_ATTEMPTS || this.random.int(3) > 0
        ? ({ type: "ack" } as const)
        : ({ type: "nack", delayMs: this.random.int(2) * 5 } as const);
    if (!isLast && this.random.int(8) === 0) return void (await this.node.giveBack([delivery.receipt]));
    expect(await this.node.settle(this.queue, [delivery.receipt], settlement)).toEqual(["done"]);
    if (settlement.type === "ack") this.acked.push(bodyOf(delivery));
  }

  async drain(): Promise<void> {
    while (this.out.length > 0) await this.settle(true);
    await eventually(
      async () => {
        while ((await this.receive()) > 0) while (this.out.length > 0) await this.settle(true);
        const { ready, delayed, inFlight } = await this.nodes[1]!.statistics(this.queue);
        return ready + delayed + inFlight === 0;
      },
      { what: "it is drained" },
    );
  }

  private async publish(): Promise<void> {
    const name = `${this.published.size}`;
    const groupKey = [undefined, "a", "b"][this.random.int(3)];
    const delayMs = this.random.int(4) === 0 ? 1 + this.random.int(20) : 0;
    const options: Partial<NewMessage> = { delayMs, groupKey, priority: this.random.int(2) };
    this.published.set(name, delayMs === 0 ? groupKey : undefined);
    await this.node.publish(this.queue, [message(name, { ...options, dedupeId: name })]);
  }
}

describe.if(has("redis-server", "history"))("the last release and this version on one Redis", () => {
  let server: RedisServer;
  let nodes: Nodes;
  beforeAll(async () => {
    server = await RedisServer.start();
    const earlier = await importFrom<{ openRedisQueues: typeof openRedisQueues }>(
      lastRelease,
      "test/support/redis/redis-queues.ts",
    );
    nodes = {
      earlier: (await earlier.openRedisQueues(server.url, { nodeId: "earlier" })).queues,
      later: (await openRedisQueues(server.url, { nodeId: "later" })).queues,
    };
  }, 20_000);
  afterAll(async () => {
    await nodes?.earlier.close();
    await nodes?.later.close();
    await server?.[Symbol.asyncDispose]();
  });

  test.each(variedSeeds(1, 2))("deliver every message once under mixed operations (seed %d)", async (seed) => {
    const load = new MixedLoad(`random-${seed}`, nodes, new Prng(seed));
    for (let i = 0; i < STEPS; i++) await load.step();
    await load.drain();
    const byNumber = (a: string, b: string): number => Number(a) - Number(b);
    expect(load.acked.toSorted(byNumber)).toEqual([...load.published.keys()]);
    for (const group of ["a", "b"]) {
      const own = load.acked.filter((name) => load.published.get(name) === group);
      expect(own).toEqual(own.toSorted(byNumber));
    }
    expect(await nodes.later.statistics(`random-${seed}`)).toMatchObject({ dead: 0, bytes: 0 });
  });

  test("find and expire each other's grouped and delayed messages", async () => {
    const queue = "groups";
    const grouped = (text: string, options: Partial<NewMessage> = {}) => message(text, { groupKey: "g", ...options });
    await nodes.earlier.publish(queue, [
      grouped("head"),
      grouped("a"),
      grouped("late", { delayMs: 5, expiresMs: 300 }),
    ]);
    await nodes.later.publish(queue, [grouped("b"), grouped("short", { expiresMs: 300 })]);
    const browse = async (state: "ready" | "delayed" | "dead") =>
      (await nodes.later.browse(queue, { state, after: undefined, limit: 10 })).map(bodyOf);
    const [dropped] = await nodes.earlier.publish(queue, [grouped("dropped", { delayMs: 5 })]);
    await eventually(async () => (await nodes.earlier.statistics(queue)).delayed === 0, { what: "none is delayed" });
    expect(await nodes.later.dropMessage(queue, dropped!.id)).toBe("done");
    expect(await browse("ready")).toEqual(["head", "a", "late", "b", "short"]);
    await eventually(async () => (await browse("dead")).length === 2, { what: "two have expired" });
    expect(await browse("ready")).toEqual(["head", "a", "b"]);
    const [, second] = await nodes.later.browse(queue, { state: "ready", after: undefined, limit: 10 });
    expect(await nodes.later.dropMessage(queue, second!.id)).toBe("done");
    for (const text of ["head", "b"]) {
      const [taken] = await nodes.earlier.receive(queue, { max: 10, waitMs: 0, visibilityMs: undefined });
      expect(bodyOf(taken!)).toBe(text);
      await nodes.later.settle(queue, [taken!.receipt], { type: "ack" });
    }
  });

  test("share the deliveries and dead letters of workers that report", async () => {
    const queue = "reported";
    const { earlier, later } = nodes;
    const report = { name: "web-1", capacity: 3, isStopping: false };
    const request = {
      subscription: 1,
      epoch: 1,
      max: 3,
      waitMs: 0,
      visibilityMs: 600_000,
      acks: [],
      held: undefined,
    };
    await earlier.publish(
      queue,
      ["acked", "dead", "kept"].map((text) => message(text)),
    );
    const [acked, dead, kept] = (await later.subscribe(queue, { ...request, report })).deliveries;
    expect(await earlier.settle(queue, [acked!.receipt], { type: "ack" })).toEqual(["done"]);
    await later.settle(queue, [dead!.receipt], { type: "deadLetter", reason: "hopeless" });
    const shown = await earlier.browse(queue, { state: "dead", after: undefined, limit: 10 });
    expect(shown).toMatchObject([{ id: dead!.id, failures: 1, deadReason: "deliveries" }]);
    await earlier.subscribe(queue, { ...request, epoch: 2, held: [kept!.receipt] });
    expect(await later.workers(queue)).toMatchObject([{ name: "web-1", inFlight: 1 }]);
    await earlier.settle(queue, [kept!.receipt], { type: "nack", delayMs: 0 });
    const again = await later.subscribe(queue, { ...request, epoch: 2 });
    expect(again.deliveries).toMatchObject([{ id: kept!.id, history: { failures: 1 } }]);
  });

  // The cursor between the pages of a rebuild holds the group's name and a binary position.
  test.each(["g", "grüppe"])(
    "index a backlog of several pages in group %s",
    async (groupKey) => {
      const queue = `backlog-${groupKey.length}`;
      const texts = Array.from({ length: 800 }, (_, i) => String(i));
      await nodes.earlier.publish(
        queue,
        texts.map((text) => message(text, { groupKey })),
      );
      // Stored data of the first releases has no index.
      expect(await server.ask("UNLINK", `test:{${queue}}:places`)).toBe(1);
      expect(await server.ask("HDEL", `test:{${queue}}:state`, "placed")).toBe(1);
      await nodes.later.statistics(queue);
      const browse = (after?: string) => nodes.later.browse(queue, { state: "ready", after, limit: 100 });
      const found: string[] = [];
      for (let page = await browse(); page.length > 0; page = await browse(page.at(-1)!.id)) {
        found.push(...page.map(bodyOf));
      }
      expect(found.join()).toBe(texts.join());
    },
    20_000,
  );
});
