import { limits } from "../kernel/limits.ts";
import { constant, optional, string, varint } from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import type { QueueAnswer } from "./answers.ts";
import { messageState } from "./fields.ts";
import type { QueueReader } from "./reader.ts";
import { searchRequest } from "./search/fields.ts";

/** See `QueueReader.messages`. `withReasons` includes nack reasons. */
function messagesQuery(code: number, withReasons: boolean) {
  return variant({
    type: "messages",
    code,
    fields: { queue: string, state: messageState, after: varint, limit: varint, withReasons: constant(withReasons) },
    when: (query) => query.withReasons === withReasons,
  });
}

export const queueQueries = [
  variant({ type: "queue", code: 0, fields: { queue: string } }),
  // Lists up to `limit` queues whose names sort after `after`, in code-unit order.
  variant({ type: "queues", code: 1, fields: { prefix: string, after: string, limit: varint } }),
  messagesQuery(2, false),
  // Lists a queue's schedules whose ids sort after `after`.
  variant({ type: "schedules", code: 3, fields: { queue: string, after: string } }),
  messagesQuery(4, true),
  // Finds one message by its number. The answer has the type `messages`.
  variant({ type: "message", code: 5, fields: { queue: string, message: varint } }),
  variant({ type: "workers", code: 7, fields: { queue: string } }),
  variant({ type: "record", code: 32, fields: { queue: string } }),
  // Like `queues`, but lists only the queues that have an SQS record.
  variant({
    type: "recorded",
    code: 33,
    fields: { prefix: string, after: string, limit: varint, deadLetterQueue: optional(string) },
  }),
  variant({ type: "moveTasks", code: 34, fields: { queue: string } }),
  variant({ type: "push", code: 35, fields: { queue: string } }),
  variant({ type: "defaultBounds", code: 36, fields: {} }),
  variant({ type: "search", code: 39, fields: searchRequest }),
] as const;

export type QueueQuery = VariantValue<(typeof queueQueries)[number]>;

export function answerQuery(queues: QueueReader, query: QueueQuery, leaseTimeMs: number): QueueAnswer {
  switch (query.type) {
    case "queue":
      return { type: "queues", queues: [queues.view(query.queue)] };
    case "queues":
      return { type: "queues", queues: queues.page(query) };
    case "messages": {
      const { queue, state, after, limit, withReasons } = query;
      const found = queues.messages(queue, state, after, limit);
      const messages = fitting(found, ({ body }) => body.length);
      return {
        type: "messages",
        messages,
        nowMs: leaseTimeMs,
        isTruncated: messages.length < found.length,
        withReasons,
      };
    }
    case "message": {
      const found = queues.message(query.queue, query.message);
      const messages = found === undefined ? [] : [found];
      return { type: "messages", messages, nowMs: leaseTimeMs, isTruncated: false, withReasons: true };
    }
    case "search":
      return { type: "found", nowMs: leaseTimeMs, ...queues.search(query) };
    case "schedules": {
      const found = queues.schedules(query.queue).filter(({ schedule: { id } }) => id > query.after);
      const schedules = fitting(found, ({ schedule }) => schedule.message.body.length);
      return { type: "schedules", schedules, isTruncated: schedules.length < found.length };
    }
    case "workers":
      return { type: "workers", workers: queues.workers(query.queue, leaseTimeMs) };
    case "record":
      return { type: "record", ...queues.describe(query.queue), view: queues.view(query.queue) };
    case "moveTasks":
      return { type: "moveTasks", tasks: queues.moveTasks(query.queue) };
    case "push":
      return { type: "push", found: queues.describePush(query.queue) };
    case "defaultBounds":
      return { type: "defaultBounds", bounds: queues.defaultBounds };
    case "recorded":
      return { type: "names", names: queues.recorded(query, query.deadLetterQueue) };
  }
}

/** The longest prefix that fits in a frame, but at least one value. */
function fitting<Value>(values: readonly Value[], bytesOf: (value: Value) => number): readonly Value[] {
  let bytes = 0;
  const end = values.findIndex((value, i) => {
    bytes += bytesOf(value);
    return i > 0 && bytes > limits.maxAnswerBytes;
  });
  return end < 0 ? values : values.slice(0, end);
}
