import { limits } from "../../src/core/kernel/limits.ts";
import type { Prng } from "../../src/core/kernel/prng.ts";
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import { DEFAULT_TOPIC_SETTINGS } from "../../src/core/topics/fields.ts";
import { findInbox } from "../../src/core/topics/inboxes.ts";
import { findSubscription, nextDelivery } from "../../src/core/topics/subscriptions.ts";
import type { TopicTable } from "../../src/core/topics/table.ts";

export const TOPICS = ["t", "u"];
const QUEUES = ["a", "b"];
const KEYS = ["", "paid", "refund.card"];
const DEDUPE_IDS = [undefined, "x", "y", "z"];
const FILTERS = [["*"], ["*"], ["paid"], ["paid", "refund.*"]];

/**
 * A command of topics or of their queues, which all lie in one shard. It takes its ids and positions from the table, so that
 * most commands have an effect, but it follows no protocol.
 */
export function topicCommand(random: Prng, table: TopicTable, nowMs: number): ShardCommand {
  const key = { topic: random.pick(TOPICS), queue: random.pick(QUEUES) };
  const { topic, queue } = key;
  const wallMs = 1_800_000_000_000 + nowMs;
  const draw = random.int(100);
  if (draw < 25) {
    const events = Array.from({ length: 1 + random.int(4) }, () => ({
      key: random.pick(KEYS),
      body: new TextEncoder().encode(String(random.int(1_000_000))),
    }));
    if (random.chance(0.6)) return { type: "publishEvents", topic, wallMs, events };
    const unique = events.map((event) => ({ ...event, dedupeId: random.pick(DEDUPE_IDS) }));
    return { type: "publishUniqueEvents", topic, wallMs, events: unique };
  }
  if (draw < 30) {
    const retentionMs = random.pick([undefined, limits.minTopicRetentionMs, DEFAULT_TOPIC_SETTINGS.retentionMs]);
    const maxBytes = random.pick([undefined, limits.minTopicBytes, DEFAULT_TOPIC_SETTINGS.maxBytes]);
    if (random.chance(0.5)) return { type: "configureTopic", topic, retentionMs, maxBytes };
    const dedupeWindowMs = random.pick([0, 1_000, DEFAULT_TOPIC_SETTINGS.dedupeWindowMs]);
    return { type: "configureTopicWindow", topic, retentionMs, maxBytes, dedupeWindowMs };
  }
  if (draw < 32) return { type: "setClock", wallMs };
  if (draw < 34) return { type: "deleteQueue", queue };
  if (draw < 37) return { type: "purge", queue, part: "live" };
  const { state, id: inbox, version, mark } = findInbox(table, key);
  if (state === "missing" || draw < 40) return { type: "openInbox", ...key, wallMs };
  if (draw < 44 || (state === "closed" && draw < 70)) return { type: "removeInbox", ...key, version };
  const head = table.find(topic);
  const subscription = head && findSubscription(table, head, queue);
  if (head === undefined || subscription === undefined || draw < 50) {
    const type = random.pick(["subscribeQueue", "subscribeQueueByKey"] as const);
    return { type, ...key, inbox, version, keys: random.pick([...FILTERS, undefined]) };
  }
  if (draw < 58) return { type: "unsubscribeQueue", ...key, dropsBacklog: random.chance(0.3) };
  if (draw < 66) return { type: "forgetSubscription", ...key, version, isQueueDeleted: random.chance(0.5) };
  const due = nextDelivery(table, head, subscription, 0);
  const events = due?.events ?? [];
  const delivery = { ...key, inbox, wallMs, events };
  if (events.length > 0 && draw < 73) return { type: "deliverEvents", ...delivery };
  if (events.length > 0 && draw < 88)
    return { type: "deliverKeyedEvents", ...delivery, groupByKey: subscription.groupByKey };
  const through = events.length > 0 ? mark : (due?.next ?? 0);
  return { type: "advanceSubscriptions", topic, cursors: [{ queue, through }] };
}
