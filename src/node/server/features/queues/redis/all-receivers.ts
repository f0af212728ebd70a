import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import type { ReceiveRequest } from "../backend.ts";
import type { RedisKeys } from "./keys.ts";
import type { Delivery } from "../../../../../core/queue/types.ts";
import { type ReceiverStore, type Subscribing, WaitingReceivers } from "./waiting-receivers.ts";

/** This node's waiting receivers, for all queues. */
export class AllReceivers {
  /** Keyed by the queue's `state` key, which notifications carry. */
  private readonly byKey = new Map<string, WaitingReceivers>();
  private count = 0;

  /** @param process a globally unique id of this process */
  constructor(
    private readonly process: string,
    private readonly keys: RedisKeys,
    private readonly store: ReceiverStore,
  ) {}

  async receive(
    queue: string,
    request: ReceiveRequest,
    signal: CancelSignal | undefined,
    subscribing?: Subscribing,
  ): Promise<readonly Delivery[]> {
    const key = this.keys.one(queue, "state");
    let waiting = this.byKey.get(key);
    if (waiting === undefined) this.byKey.set(key, (waiting = new WaitingReceivers(queue, this.store)));
    try {
      return await waiting.receive(this.nextName(request.waitMs), request, signal, subscribing);
    } finally {
      if (waiting.isEmpty && this.byKey.get(key) === waiting) this.byKey.delete(key);
    }
  }

  /**
   * Handles a notification that the queue may have a message for the named receiver, or that a worker has resumed its
   * subscription under a new epoch.
   */
  poll(name: string, key: string): void {
    const waiting = this.byKey.get(key);
    if (name.startsWith("resumed:")) {
      const [, subscription, epoch] = name.split(":");
      waiting?.supersede(Number(subscription), Number(epoch));
    } else if (name.includes(`:${this.process}:`)) waiting?.poll();
    else waiting?.lookLater();
  }

  /** Checks every queue after notifications may have been missed. */
  lookEverywhere(): void {
    for (const waiting of this.byKey.values()) waiting.poll();
  }

  /** Builds a unique receiver name. The name must begin with the receiver's wait in ms, which the Lua scripts parse. */
  private nextName(waitMs: number): string {
    return `${Math.ceil(waitMs)}:${this.process}:${(this.count += 1)}`;
  }

  /** Ends all waits with an empty result. */
  close(): void {
    for (const waiting of this.byKey.values()) waiting.close();
  }

  /** Registers all receivers again after an outage, in which Redis may have lost them. */
  reregister(): void {
    for (const waiting of this.byKey.values()) void waiting.reregister();
  }
}
