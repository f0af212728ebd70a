import { capability } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { constant, flag, optional, string, type ValueOf, varint } from "../machine/fields.ts";
import { decode, encode, union, variant } from "../machine/variants.ts";
import { readRequest } from "../topics/fields.ts";
import { readEvents } from "../topics/read.ts";
import type { TopicTable } from "../topics/table.ts";
import { listTopics, viewSubscriptions, viewTopic } from "../topics/views.ts";
import { type FoundPush, type ShardAnswer } from "../queue/answers.ts";
import type { QueueBounds } from "../queue/bounds.ts";
import { messageState } from "../queue/fields.ts";
import type { MoveTask } from "../queue/move-fields.ts";
import { type SearchRequest, searchRequest } from "../queue/search/fields.ts";
import type { SearchStep } from "../queue/search/step.ts";
import type { SpaceHolder } from "./space.ts";
import type { MessageState, StoredRecord, WorkerView } from "../queue/types.ts";
import type { QueueView, ScheduleState, StoredMessageView } from "../queue/views.ts";
import { type JobAnswer, type JobQuery, jobQuery } from "../jobs/queries.ts";

/** See `ShardMachine.messages`. `withReasons` includes nack reasons. */
function messagesQuery(code: number, since: number, withReasons: boolean) {
  return variant({
    type: "messages",
    code,
    since,
    fields: { queue: string, state: messageState, after: varint, limit: varint, withReasons: constant(withReasons) },
    when: (query) => query.withReasons === withReasons,
  });
}

const queries = union([
  variant({ type: "queue", code: 0, fields: { queue: string } }),
  // Lists up to `limit` queues whose names sort after `after`, in code-unit order.
  variant({ type: "queues", code: 1, fields: { prefix: string, after: string, limit: varint } }),
  messagesQuery(2, 0, false),
  // Lists a queue's schedules whose ids sort after `after`.
  variant({ type: "schedules", code: 3, fields: { queue: string, after: string } }),
  messagesQuery(4, capability.queueCorrections, true),
  // Finds one message by its number. The answer has the type `messages`.
  variant({ type: "message", code: 5, since: capability.singleMessages, fields: { queue: string, message: varint } }),
  // The shard's feature level.
  variant({ type: "level", code: 6, since: capability.queueCorrections, fields: {} }),
  variant({ type: "workers", code: 7, since: capability.namedWorkers, fields: { queue: string } }),
  variant({ type: "record", code: 32, since: capability.sqs, fields: { queue: string } }),
  // Like `queues`, but lists only the queues that have an SQS record.
  variant({
    type: "recorded",
    code: 33,
    since: capability.sqs,
    fields: { prefix: string, after: string, limit: varint, deadLetterQueue: optional(string) },
  }),
  variant({ type: "moveTasks", code: 34, since: capability.messageMoves, fields: { queue: string } }),
  variant({ type: "push", code: 35, since: capability.push, fields: { queue: string } }),
  variant({ type: "defaultBounds", code: 36, since: capability.queueBounds, fields: {} }),
  variant({ type: "jobBound", code: 37, since: capability.jobBounds, fields: {} }),
  variant({ type: "largest", code: 38, since: capability.jobBounds, fields: {} }),
  variant({ type: "search", code: 39, since: capability.search, fields: searchRequest }),
  variant({ type: "events", code: 40, since: capability.topics, fields: readRequest }),
  variant({ type: "topic", code: 41, since: capability.topics, fields: { topic: string } }),
  variant({
    type: "topics",
    code: 42,
    since: capability.topics,
    fields: { prefix: string, after: string, limit: varint, isSubscribed: flag, isBySize: flag },
  }),
  variant({ type: "jobs", code: 64, since: capability.jobs, fields: { prefix: string, query: jobQuery } }),
]);

/** A read-only query of a shard. Nodes without a replica send it over the network. */
export type ShardQuery = ValueOf<typeof queries>;

/** The feature level that a node must support to decode the query. */
export function levelOfQuery(query: ShardQuery): number {
  const inner = query.type === "jobs" ? jobQuery.variantOf(query.query).since : 0;
  return Math.max(queries.variantOf(query).since, inner);
}

export function encodeQuery(query: ShardQuery): Uint8Array {
  return encode(queries, query);
}

/** @throws {DecodeError} */
export function decodeQuery(bytes: Uint8Array): ShardQuery {
  return decode(queries, bytes);
}

/** The read methods of `ShardMachine`. */
interface ShardReader {
  readonly leaseTimeMs: number;
  readonly featureLevel: number;
  readonly defaultBounds: QueueBounds;
  readonly jobBoundBytes: number;
  readonly topics: TopicTable;
  largest(): SpaceHolder[];
  view(name: string): QueueView;
  page(options: { prefix: string; after: string; limit: number }): QueueView[];
  messages(name: string, where: MessageState, after: number, limit: number): StoredMessageView[];
  message(name: string, number: number): StoredMessageView | undefined;
  search(request: SearchRequest): SearchStep;
  workers(name: string, nowMs: number): WorkerView[];
  schedules(name: string): ScheduleState[];
  describe(name: string): { record: StoredRecord | undefined; isUsed: boolean; firstClusterId: string | undefined };
  moveTasks(name: string): readonly MoveTask[];
  describePush(name: string): FoundPush | undefined;
  recorded(options: { prefix: string; after: string; limit: number }, target: string | undefined): string[];
  queryJobs(prefix: string, query: JobQuery, nowMs: number): JobAnswer;
}

/** Answers as of the last applied entry. @param nowMs the latest known lease time */
export function answerTo(machine: ShardReader, query: ShardQuery, nowMs: number): ShardAnswer {
  const leaseTimeMs = Math.max(nowMs, machine.leaseTimeMs);
  switch (query.type) {
    case "queue":
      return { type: "queues", queues: [machine.view(query.queue)] };
    case "queues":
      return { type: "queues", queues: machine.page(query) };
    case "messages": {
      const { queue, state, after, limit, withReasons } = query;
      const found = machine.messages(queue, state, after, limit);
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
      const found = machine.message(query.queue, query.message);
      const messages = found === undefined ? [] : [found];
      return { type: "messages", messages, nowMs: leaseTimeMs, isTruncated: false, withReasons: true };
    }
    case "search":
      return { type: "found", nowMs: leaseTimeMs, ...machine.search(query) };
    case "schedules": {
      const found = machine.schedules(query.queue).filter(({ schedule: { id } }) => id > query.after);
      const schedules = fitting(found, ({ schedule }) => schedule.message.body.length);
      return { type: "schedules", schedules, isTruncated: schedules.length < found.length };
    }
    case "workers":
      return { type: "workers", workers: machine.workers(query.queue, leaseTimeMs) };
    case "record":
      return { type: "record", ...machine.describe(query.queue), view: machine.view(query.queue) };
    case "moveTasks":
      return { type: "moveTasks", tasks: machine.moveTasks(query.queue) };
    case "push":
      return { type: "push", found: machine.describePush(query.queue) };
    case "defaultBounds":
      return { type: "defaultBounds", bounds: machine.defaultBounds };
    case "jobBound":
      return { type: "jobBound", maxBytes: machine.jobBoundBytes };
    case "largest":
      return { type: "largest", queues: machine.largest() };
    case "recorded":
      return { type: "names", names: machine.recorded(query, query.deadLetterQueue) };
    case "events":
      return { type: "events", page: machine.topics.isInterrupted ? undefined : readEvents(machine.topics, query) };
    case "topic": {
      const subscriptions = viewSubscriptions(machine.topics, query.topic);
      return { type: "topic", view: viewTopic(machine.topics, query.topic), subscriptions };
    }
    case "topics":
      return { type: "topics", topics: listTopics(machine.topics, query) };
    case "jobs":
      return { type: "jobs", answer: machine.queryJobs(query.prefix, query.query, leaseTimeMs) };
    case "level":
      return { type: "level", level: machine.featureLevel };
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
