import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import type { NewMessage } from "../../../../src/core/queue/types.ts";
import { GroupError } from "../../../../src/node/server/plumbing/groups/control-group.ts";
import { recordsFor } from "../../../../src/node/server/features/queues/capabilities.ts";
import { DeadLetterMover } from "../../../../src/node/server/features/queues/embedded/dead-letter-mover.ts";
import { EmbeddedQueues } from "../../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import { decodeEnvelope } from "../../../../src/node/server/features/queues/envelope.ts";
import { LocalShard } from "../../../support/queues/local-shard.ts";
import { message } from "../../core/queue/harness.ts";

type Submit = LocalShard["client"]["submit"];

/** The queue "work" in one shard, and its dead-letter queue "failed" in another. */
class TwoShards implements AsyncDisposable {
  readonly shards = [1, 2].map((group) => new LocalShard(group));
  readonly queues = new EmbeddedQueues({
    shards: this.shards,
    shardOf: (queue) => (queue === "work" ? 0 : 1),
    nonce: () => 7,
    wallMs: () => 5_000,
  });
  readonly warnings: unknown[] = [];

  async create(queue: string, deadLetterQueue?: string): Promise<void> {
    const record = { content: "", retentionMs: 0, deadLetterQueue };
    await recordsFor(this.queues, "test").setRecord(queue, 0, record, { maxDeliveries: 1 });
  }

  /** Publishes the messages, and fails all that the queue can deliver. */
  async fail(queue: string, ...messages: NewMessage[]): Promise<void> {
    for (const each of messages) await this.queues.publish(queue, [each]);
    for (;;) {
      const taken = await this.queues.receive(queue, { max: 100, waitMs: 0, visibilityMs: undefined });
      if (taken.length === 0) return;
      const receipts = taken.map(({ receipt }) => receipt);
      await this.queues.settle(queue, receipts, { type: "nack", delayMs: 0 });
    }
  }

  /** Runs a new mover, as a new leader would. The shards answer within a turn, so each tick ends all its work. */
  async move(ticks = 1): Promise<void> {
    const mover = new DeadLetterMover(
      this.shards,
      { backend: this.queues, wallMs: () => 5_000, hasRoom: () => true },
      {
        warn: (fields: unknown) => this.warnings.push(fields),
      },
    );
    for (let i = 0; i < ticks; i++) {
      mover.tick();
      await new Promise(setImmediate);
    }
  }

  /** Replaces the next submit of this type. */
  intercept(type: ShardCommand["type"], instead: (submit: () => ReturnType<Submit>) => ReturnType<Submit>): void {
    const { client } = this.shards[type === "offerMove" ? 1 : 0]!;
    const { submit } = client;
    client.submit = (command, options) => {
      if (command.type !== type) return submit(command, options);
      client.submit = submit;
      return instead(() => submit(command, options));
    };
  }

  async bodies(queue: string, state: "ready" | "dead"): Promise<string[]> {
    const found = await this.queues.browse(queue, { state, after: undefined, limit: 1_000 });
    return found.map(({ body }) => decodeEnvelope(body).body);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.queues.close();
  }
}

const NUMBERS = Array.from({ length: 150 }, (_, i) => `${i}`);
const never = (): Promise<never> => new Promise(() => {});
const unknown = (): Promise<never> => Promise.reject(new GroupError("outcome_unknown"));

async function withDeadLetters(bodies: readonly string[]): Promise<TwoShards> {
  const world = new TwoShards();
  await world.create("failed");
  await world.create("work", "failed");
  await world.fail("work", ...bodies.map((body) => message(body)));
  return world;
}

// Rule U6.
describe("the mover of dead letters", () => {
  for (const type of ["offerMove", "finishMove"] as const) {
    test.each([
      ["before", never],
      ["after", (submit: () => Promise<unknown>) => submit().then(never)],
    ])(`loses and repeats none if it crashes %s its ${type}`, async (_, crash) => {
      await using world = await withDeadLetters(NUMBERS);
      world.intercept(type, crash);
      await world.move();
      expect((await world.bodies("work", "dead")).length).toBeGreaterThan(0);
      await world.move();
      expect([await world.bodies("work", "dead"), await world.bodies("failed", "ready")]).toEqual([[], NUMBERS]);
    });
  }

  test("keeps them after an offer of unknown outcome, warns and tries again", async () => {
    await using world = await withDeadLetters(["1"]);
    world.intercept("offerMove", unknown);
    await world.move(25);
    expect([world.warnings.length, await world.bodies("failed", "ready")]).toEqual([1, ["1"]]);
  });

  test("makes them ready again if the target is gone", async () => {
    await using world = await withDeadLetters(["1"]);
    await recordsFor(world.queues, "test").delete("failed");
    await world.move();
    expect(await world.bodies("work", "ready")).toEqual(["1"]);
    expect(await world.bodies("failed", "ready")).toEqual([]);
  });

  test("keeps a message's group and first id, and adds up its deliveries", async () => {
    await using world = new TwoShards();
    await world.create("last");
    await world.create("failed", "last");
    await world.create("work", "failed");
    const [first] = await world.queues.publish("work", [message("[1, 2]", { groupKey: "g" })]);
    for (const queue of ["work", "failed"]) {
      await world.fail(queue);
      await world.move();
    }
    const [last] = await world.queues.browse("last", { state: "ready", after: undefined, limit: 1 });
    const moved = { source: "failed", id: first!.id, receives: 2, sent_at_ms: 5_000 };
    expect([last!.groupKey, decodeEnvelope(last!.body)]).toEqual(["g", { body: "[1, 2]", moved }]);
  });

  test("moves the largest messages, in entries that the log accepts", async () => {
    const quoted = (bytes: number): string => JSON.stringify('"'.repeat(bytes / 2 - 1));
    const bodies = [500_000, 500_000, limits.maxBodyBytes].map(quoted);
    await using world = await withDeadLetters(bodies);
    world.intercept("finishMove", async (submit) => {
      expect((await world.queues.statistics("failed")).bytes).toBeLessThanOrEqual(limits.maxStoredBodyBytes);
      return submit();
    });
    await world.move();
    const moved = await world.queues.browse("failed", { state: "ready", after: undefined, limit: 9 });
    expect([world.warnings, moved.length, decodeEnvelope(moved[2]!.body).body === bodies[2]]).toEqual([[], 3, true]);
  });
});
