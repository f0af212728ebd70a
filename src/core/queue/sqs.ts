/** What a shard does for SQS's attributes of queues and messages. */
import { capability, supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import type { Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import type { QueueRecord } from "./types.ts";
import { wallTimeAt } from "./wall-clock.ts";

/** A change of a queue's record replaces the object, so each is parsed once. */
const delays = new WeakMap<QueueRecord, number>();

/**
 * The queue's `DelaySeconds`. The shard reads it itself, because the node that forwards an event to the queue could
 * know an outdated value.
 */
export function sqsDelayMs(record: QueueRecord | undefined): number {
  if (record === undefined) return 0;
  let delayMs = delays.get(record);
  if (delayMs === undefined) delays.set(record, (delayMs = parseDelayMs(record.content)));
  return delayMs;
}

/** The log accepts any text as a record's content, and applying an entry must not throw. */
function parseDelayMs(content: string): number {
  try {
    const delayMs = (JSON.parse(content) as { attributes: { DelaySeconds: number } }).attributes.DelaySeconds * 1000;
    return Number.isInteger(delayMs) && delayMs > 0 && delayMs <= limits.maxDelayMs ? delayMs : 0;
  } catch {
    return 0;
  }
}

/** Gives a message that an SQS receiver gets its `ApproximateFirstReceiveTimestamp`, unless it has one. */
export function noteFirstReceive(state: QueueState, message: Message): void {
  const { attributes, publishedAtMs } = message;
  if (attributes.firstReceivedAtMs !== undefined || !supports(state.featureLevel, capability.firstReceiveTimes)) return;
  message.attributes = { ...attributes, firstReceivedAtMs: Math.max(publishedAtMs, wallTimeAt(state, state.nowMs)) };
}
