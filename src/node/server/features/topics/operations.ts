import { ApiError } from "../../../../api/errors.ts";
import { type JsonBytes, JsonText } from "../../../../api/json-text.ts";
import { shownName } from "../../../../api/names.ts";
import * as api from "../../../../api/topics.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import {
  configureTopic,
  configureTopicWindow,
  publishEvents,
  publishUniqueEvents,
  unsubscribeQueue,
} from "../../../../core/topics/commands.ts";
import type { RequestId } from "../../../../core/queue/types.ts";
import { ageMs } from "../../../../core/queue/views.ts";
import type { Backlog, TopicSettings, TopicView } from "../../../../core/topics/fields.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { queryShard, submit } from "../../plumbing/shards/shard-client.ts";
import { changeOptions } from "../queues/operations/store.ts";
import { isGrouped } from "./forwarder.ts";
import type { TopicCounters } from "./metrics.ts";
import type { TopicReader } from "./reader.ts";
import type { TopicShards } from "./topic-shards.ts";

export interface TopicDependencies {
  /** @throws {ApiError} if this cluster cannot have topics */
  readonly shards: () => TopicShards;
  readonly reader: TopicReader;
  readonly counters: TopicCounters;
  /** Throws if the nodes have no memory or disk space for further events. */
  readonly admit: () => void;
  readonly wallMs: () => number;
}

interface EventInput {
  readonly data: JsonText;
  readonly key?: string | undefined;
  readonly dedupe_id?: string | undefined;
}

interface ChangeInput {
  readonly topic: string;
  readonly request_id?: RequestId | undefined;
}

export function eventOperations(
  register: Register,
  { shards, reader, counters, admit, wallMs }: TopicDependencies,
): void {
  const publish = async (input: ChangeInput, given: readonly EventInput[], context: RunContext) => {
    const { topic } = input;
    const shard = shards().of(topic);
    const events = given.map(({ data, key = "", dedupe_id: dedupeId }, index) => {
      checkSize(data.bytes, "events" in input ? index : undefined);
      return { key, body: data.bytes, dedupeId };
    });
    const { requestId, ...options } = changeOptions(input.request_id, context);
    admit();
    const request = { topic, wallMs: wallMs(), events };
    if (events.every(({ dedupeId }) => dedupeId === undefined)) {
      const { count: first } = await submit(shard, publishEvents, request, options, requestId);
      counters.published += events.length;
      return { topic, positions: events.map((_, index) => first + index), duplicates: [] };
    }
    const { messages } = await submit(shard, publishUniqueEvents, request, options, requestId);
    const duplicates = messages.flatMap(({ duplicate }, index) => (duplicate ? index : []));
    counters.published += events.length - duplicates.length;
    return { topic, positions: messages.map(({ message }) => message), duplicates };
  };

  register(api.publishEvent, async (input, context) => {
    const { topic, positions, duplicates } = await publish(input, [input], context);
    return { topic, position: positions[0] as number, duplicate: duplicates.length > 0 };
  });

  register(api.publishEventBatch, (input, context) => publish(input, input.events, context));

  register(api.readTopic, async ({ topic, after, key, limit, wait }, context) => {
    shards();
    const start =
      typeof after === "number"
        ? ({ from: "position", after } as const)
        : ({ from: after ?? "now", after: 0 } as const);
    const page = await reader.read(
      { topic, ...start, keys: key.split(","), limit },
      wait,
      wait > 0 ? context.signal : undefined,
    );
    counters.read += page.events.length;
    if (page.hasGap) counters.gaps += 1;
    const events = page.events.map((event) => ({
      position: event.position,
      key: event.key || undefined,
      published_at_ms: event.publishedAtMs,
      // The cast is safe: only `publish` stores events, and it takes only validated JSON.
      data: new JsonText(event.body as JsonBytes),
    }));
    return { topic, events, next: page.next, gap: page.hasGap, more: !page.isLast };
  });
}

export function topicOperations(register: Register, { shards, wallMs }: TopicDependencies): void {
  const describe = (topic: string) => queryShard(shards().of(topic), { type: "topic", topic }, "topic");

  register(api.subscribeToTopic, async ({ topic, queue, keys, group_by_key: groupByKey, request_id }, context) => {
    await shards().subscribe({ topic, queue }, { keys, groupByKey }, changeOptions(request_id, context));
    return { status: "subscribed" as const, topic, queue, keys };
  });

  register(api.unsubscribeFromTopic, async ({ topic, queue, drop_backlog: dropsBacklog, request_id }, context) => {
    const { requestId, ...options } = changeOptions(request_id, context);
    const { count } = await submit(
      shards().of(topic),
      unsubscribeQueue,
      { topic, queue, dropsBacklog },
      options,
      requestId,
    );
    if (count > 0) return { status: "unsubscribed" as const, topic, queue };
    const message = `Queue ${shownName(queue)} is not subscribed to topic ${shownName(topic)}.`;
    throw new ApiError("not_found", { message, details: { topic, queue } });
  });

  register(api.configureTopic, async (input, context) => {
    const { topic, retention: retentionMs, max_bytes: maxBytes, dedupe_window: dedupeWindowMs } = input;
    const { requestId, ...options } = changeOptions(input.request_id, context);
    const shard = shards().of(topic);
    const changes = { topic, retentionMs, maxBytes };
    const { settings } =
      dedupeWindowMs === undefined
        ? await submit(shard, configureTopic, changes, options, requestId)
        : await submit(shard, configureTopicWindow, { ...changes, dedupeWindowMs }, options, requestId);
    return { topic, ...settingFields(settings) };
  });

  register(api.topicStatistics, async ({ topic }) => {
    const { view, subscriptions } = await describe(topic);
    const nowMs = wallMs();
    return {
      ...topicFigures(view, nowMs),
      subscriptions: subscriptions.map(({ queue, keys, groupByKey, isEnding, backlog }) => ({
        queue,
        keys,
        group_by_key: isGrouped({ queue, groupByKey }),
        ending: isEnding,
        ...backlogFigures(backlog, nowMs),
      })),
    };
  });

  register(api.listTopics, async ({ prefix, after, limit, subscribed, largest }) => {
    const views = await shards().list({ prefix, after, limit: limit + 1, isSubscribed: subscribed, isBySize: largest });
    const nowMs = wallMs();
    const topics = views
      .slice(0, limit)
      .map((view) => ({ ...topicFigures(view, nowMs), subscription_count: view.subscriptions }));
    return { topics, next: views.length > limit && !largest ? topics.at(-1)?.topic : undefined };
  });
}

/** @param index the event's place in its batch, if it has one */
function checkSize(body: JsonBytes, index: number | undefined): void {
  if (body.length <= limits.maxEventBytes) return;
  const message = `${index === undefined ? "An event" : `events.${index}.data:`} has ${body.length} bytes: the limit is ${limits.maxEventBytes}. Store the data elsewhere, and publish its id.`;
  throw new ApiError("too_large", { message, details: { max_bytes: limits.maxEventBytes } });
}

function topicFigures({ topic, settings, events, bytes, published, backlog }: TopicView, nowMs: number) {
  return { topic, ...settingFields(settings), events, bytes, published, ...backlogFigures(backlog, nowMs) };
}

function settingFields({ retentionMs, maxBytes, dedupeWindowMs }: TopicSettings) {
  return { retention_ms: retentionMs, max_bytes: maxBytes, dedupe_window_ms: dedupeWindowMs };
}

function backlogFigures({ events, bytes, oldestAtMs }: Backlog, nowMs: number) {
  return { backlog_events: events, backlog_bytes: bytes, backlog_age_ms: ageMs(oldestAtMs, nowMs) ?? 0 };
}
