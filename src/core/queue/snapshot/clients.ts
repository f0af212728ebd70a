import { type ByteReader, type ByteWriter, demand, readPositive } from "../../kernel/bytes.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readUpTo } from "../../machine/codec.ts";
import { optional } from "../../machine/fields.ts";
import { workerReport } from "../fields.ts";
import type { Queue } from "../queue.ts";
import { type Subscriber, Subscription } from "../records.ts";
import type { QueueState } from "../state.ts";
import { addSubscription } from "../subscribe.ts";
import { shardHas } from "../../migrate/snapshot-layouts.ts";

// The snapshot section for subscriptions.

/** A worker's latest report about itself. */
const latestReport = optional(workerReport);

export function* writeSubscriptions(out: BlockWriter, { subscriptions }: Queue): Pieces {
  out.bytes.varint(subscriptions.size);
  // The map is in order of creation on every replica, because a restore keeps that order.
  for (const { serial, id, epoch, deadlineMs, report, reportedAtMs } of subscriptions.values()) {
    if (out.isFull) yield out.take();
    for (const value of [serial, id, epoch, deadlineMs]) out.bytes.varint(value);
    latestReport.write(out.bytes, report);
    if (report !== undefined) out.bytes.varint(reportedAtMs);
  }
}

export function* readSubscriptions(input: BlockReader, state: QueueState, queue: Queue): Steps {
  const count = readUpTo(input.bytes, state.limits.maxRequestClients - state.subscriptions);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const subscription = new Subscription(readUpTo(bytes, state.shard.serialCounter), queue, readPositive(bytes));
    demand(!queue.subscriptions.has(subscription.id), "duplicate subscription");
    subscription.epoch = bytes.varint();
    addSubscription(state, subscription);
    state.deadlines.schedule(subscription, bytes.varint());
    if (!shardHas(input, "workers")) continue;
    subscription.report = latestReport.read(bytes);
    if (subscription.report !== undefined) subscription.reportedAtMs = bytes.varint();
  }
}

export function writeSubscriber(bytes: ByteWriter, subscriber: Subscriber | undefined): void {
  bytes.varint(subscriber?.subscription.id ?? 0);
  if (subscriber !== undefined) bytes.varint(subscriber.epoch);
}

export function readSubscriber(bytes: ByteReader, queue: Queue): Subscriber | undefined {
  const id = bytes.varint();
  if (id === 0) return undefined;
  const subscription = queue.subscriptions.get(id);
  demand(subscription !== undefined, "a delivery or receiver refers to an unknown subscription");
  return { subscription, epoch: readPositive(bytes) };
}
