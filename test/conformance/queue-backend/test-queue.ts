import { expect } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import type {
  QueryOptions,
  QueueBackend,
  ReceiveRequest,
  Subscribed,
  SubscribeOptions,
  SubscribeRequest,
} from "../../../src/node/server/features/queues/backend.ts";
import type { QueueSettings } from "../../../src/core/queue/queue-settings.ts";
import type {
  Delivery,
  MessageState,
  MessageView,
  NewMessage,
  Published,
  QueueStatistics,
  Receipt,
  Settlement,
  SettlementResult,
} from "../../../src/core/queue/types.ts";
import { eventually } from "../../support/eventually.ts";
import { HOUR_MS, message, SOON_MS, textsOf } from "./messages.ts";

/** Generous, so that a busy machine does not fail a test. */
export const TIMEOUT_MS = 20_000;

/** One test's private queue. The visibility timeout defaults to an hour. */
export class TestQueue {
  private others = 0;

  constructor(
    readonly backend: QueueBackend,
    readonly name: string,
    readonly deadlineMs = TIMEOUT_MS,
  ) {}

  another(): TestQueue {
    this.others += 1;
    return new TestQueue(this.backend, `${this.name}/${this.others}`, this.deadlineMs);
  }

  publish(...messages: readonly (string | NewMessage)[]): Promise<readonly Published[]> {
    const whole = messages.map((given) => (typeof given === "string" ? message(given) : given));
    return this.backend.publish(this.name, whole);
  }

  /** Receives up to ten messages without waiting. */
  receive(request: Partial<ReceiveRequest> = {}, options?: QueryOptions): Promise<readonly Delivery[]> {
    return this.backend.receive(this.name, { max: 10, waitMs: 0, visibilityMs: HOUR_MS, ...request }, options);
  }

  /** By default, takes up to ten messages in epoch 1 of one subscription, without waiting. */
  subscribe(request: Partial<SubscribeRequest> = {}, options?: SubscribeOptions): Promise<Subscribed> {
    const worker = { subscription: Number.MAX_SAFE_INTEGER, epoch: 1, acks: [], held: undefined };
    return this.backend.subscribe(
      this.name,
      { ...worker, max: 10, waitMs: 0, visibilityMs: HOUR_MS, ...request },
      options,
    );
  }

  /** Waits for one message, and throws if none arrives. */
  async take(request: Partial<ReceiveRequest> = {}): Promise<Delivery> {
    const [delivery] = await this.receive({ max: 1, waitMs: this.deadlineMs, ...request });
    if (delivery === undefined) throw new Error(`no message came within ${this.deadlineMs} ms`);
    return delivery;
  }

  settle(
    settlement: Settlement,
    ...deliveries: readonly Pick<Delivery, "receipt">[]
  ): Promise<readonly SettlementResult[]> {
    const receipts = deliveries.map(({ receipt }) => receipt);
    return this.backend.settle(this.name, receipts, settlement);
  }

  ack(...deliveries: readonly Pick<Delivery, "receipt">[]): Promise<readonly SettlementResult[]> {
    return this.settle({ type: "ack" }, ...deliveries);
  }

  /** @param delayMs defaults to the queue's backoff */
  async nack(delivery: Delivery, delayMs?: number): Promise<SettlementResult | undefined> {
    return (await this.settle({ type: "nack", delayMs }, delivery))[0];
  }

  giveBack(...deliveries: readonly Delivery[]): Promise<readonly Receipt[]> {
    return this.backend.giveBack(deliveries.map(({ receipt }) => receipt));
  }

  browse(state: MessageState, page: { after?: string; limit?: number } = {}): Promise<readonly MessageView[]> {
    return this.backend.browse(this.name, { state, after: page.after, limit: page.limit ?? 100 });
  }

  async texts(state: MessageState): Promise<string[]> {
    return textsOf(await this.browse(state));
  }

  statistics(): Promise<QueueStatistics> {
    return this.backend.statistics(this.name);
  }

  configure(changes: Partial<QueueSettings>): Promise<QueueSettings> {
    return this.backend.configure(this.name, changes);
  }

  /** Waits until the statistics show these figures. */
  async shows(figures: Partial<QueueStatistics>): Promise<void> {
    let last: QueueStatistics | undefined;
    await eventually(
      async () => {
        last = await this.statistics();
        return Bun.deepMatch(figures, last);
      },
      { deadlineMs: this.deadlineMs, what: () => `${JSON.stringify(figures)} in ${JSON.stringify(last)}` },
    );
  }

  /** Expects a waiting receiver to get this message after `bring` runs, and not before. */
  async wakes(text: string, bring: () => Promise<unknown>): Promise<Delivery> {
    let isAnswered = false;
    // The receiver would wait longer than this method polls, so the end of its wait cannot be what wakes it.
    const waiting = inBackground(this.take({ waitMs: limits.maxWaitMs }).finally(() => (isAnswered = true)));
    await this.shows({ receivers: 1 });
    await bring();
    await eventually(() => isAnswered, { deadlineMs: this.deadlineMs, what: "the receiver wakes" });
    const delivery = await waiting;
    expect(textsOf([delivery])).toEqual([text]);
    return delivery;
  }
}

/** Prevents an unhandled rejection if the test fails before it awaits the request. */
export function inBackground<Value>(request: Promise<Value>): Promise<Value> {
  request.catch(() => {});
  return request;
}

/**
 * Runs a setup that must finish before a TTL or timeout that it sets. If a busy machine misses it, retries in a fresh
 * queue with twice the limit. The setup must not wait for a message, which may have expired.
 *
 * @returns the queue, the setup's result, and the limit that it met
 */
export async function inTime<Value>(
  queue: TestQueue,
  prepare: (own: TestQueue, limitMs: number) => Promise<Value>,
): Promise<[own: TestQueue, prepared: Value, limitMs: number]> {
  for (let limitMs = 3 * SOON_MS; ; limitMs *= 2) {
    const own = queue.another();
    const startMs = performance.now();
    const [result] = await Promise.allSettled([prepare(own, limitMs)]);
    if (performance.now() - startMs >= limitMs) continue;
    if (result.status === "rejected") throw result.reason;
    return [own, result.value, limitMs];
  }
}
