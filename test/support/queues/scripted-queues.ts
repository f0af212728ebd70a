import type { QueueError } from "../../../src/node/server/plumbing/shards/errors.ts";
import { EmbeddedQueues } from "../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import type { QueueShard } from "../../../src/node/server/plumbing/shards/shard-client.ts";
import { localNonce } from "./local-queues.ts";
import { type LeaseClock, LocalShard } from "./local-shard.ts";

const SHARD = 3;
const START_MS = 1_000_000;

/** A clock that moves only on `advance`. */
class StoppedClock implements LeaseClock {
  private timeMs = START_MS;
  private alarm: { readonly atMs: number; readonly ring: () => void } | undefined;

  nowMs(): number {
    return this.timeMs;
  }

  ringAt(atMs: number, ring: () => void): void {
    this.alarm = { atMs, ring };
  }

  stop(): void {
    this.alarm = undefined;
  }

  advance(ms: number): void {
    this.timeMs += ms;
    while (this.alarm !== undefined && this.alarm.atMs <= this.timeMs) this.alarm.ring();
  }
}

/**
 * In-process embedded queues for tests of the layers above a backend. The test controls their time, injects failures
 * and can inspect the idempotency keys that they received.
 */
export class ScriptedQueues extends EmbeddedQueues {
  /** The next call throws this error. */
  failure: QueueError | undefined;
  readonly idempotencyKeys: (string | undefined)[] = [];
  readonly local: LocalShard;
  private readonly clock: StoppedClock;

  constructor(clock = new StoppedClock(), shard = new LocalShard(SHARD, clock)) {
    const { client } = shard;
    const watched: QueueShard = {
      group: shard.group,
      client: {
        submit: async (command, options) => {
          this.fail();
          this.idempotencyKeys.push(options?.idempotencyKey);
          return client.submit(command, options);
        },
        close: () => client.close(),
      },
      read: async (query) => {
        this.fail();
        return shard.read(query);
      },
      hasLevel: (level) => shard.hasLevel(level),
    };
    super({ shards: [watched], shardOf: () => 0, nonce: localNonce, wallMs: () => clock.nowMs() });
    this.clock = clock;
    this.local = shard;
  }

  advance(ms: number): void {
    this.clock.advance(ms);
  }

  private fail(): void {
    const { failure } = this;
    this.failure = undefined;
    if (failure !== undefined) throw failure;
  }
}
