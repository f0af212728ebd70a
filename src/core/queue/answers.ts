import {
  blob,
  constant,
  type Field,
  flag,
  joined,
  list,
  oneOf,
  optional,
  string,
  struct,
  type ValueOf,
  varint,
} from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import { searchCursor } from "../search/message-cursor.ts";
import { sentAttributes } from "./attributes.ts";
import { queueBounds } from "./bounds.ts";
import { messageState, schedule, storedRecord } from "./fields.ts";
import { moveTasks } from "./move-fields.ts";
import { pushHealth, pushState } from "./push-fields.ts";
import { COUNTERS } from "./queue.ts";
import { deadRange } from "./search/fields.ts";
import { allSettings } from "./settings.ts";
import type { WorkerView } from "./types.ts";
import type { QueueView, ScheduleState, StoredMessageView } from "./views.ts";

// The answers to the queues' queries, and their wire format. An answer has the first variant that can hold its fields.

const counters = Object.fromEntries(COUNTERS.map((name) => [name, varint]));

const viewFields = {
  queue: string,
  paused: flag,
  settings: allSettings,
  ...(counters as Record<(typeof COUNTERS)[number], Field<number>>),
  ready: varint,
  delayed: varint,
  inFlight: varint,
  dead: varint,
  bytes: varint,
  receivers: varint,
  oldestReadyAtMs: optional(varint),
};
const queueView: Field<QueueView> = struct(viewFields);
const sqsFigures = optional(struct({ retentionMs: varint, deadLetterQueue: optional(string), moved: varint }));
const viewWithSqs: Field<QueueView> = struct({ ...viewFields, sqs: sqsFigures });
const fullView: Field<QueueView> = struct({
  ...viewFields,
  sqs: sqsFigures,
  bounds: optional(queueBounds),
  push: optional(pushState),
});
const lacksBoundsAndPush = ({ bounds, push }: QueueView): boolean => bounds === undefined && push === undefined;
const isPlain = (view: QueueView): boolean => view.sqs === undefined && lacksBoundsAndPush(view);
const described = { record: optional(storedRecord), isUsed: flag };

const scheduleTimes = struct({ schedule, setAtMs: varint, firedAtMs: varint });
/** `skipped` is written only for a schedule with `overlap`. */
const scheduleState: Field<ScheduleState> = {
  write(writer, state) {
    scheduleTimes.write(writer, state);
    if (state.schedule.overlap !== undefined) writer.varint(state.skipped);
  },
  read(reader) {
    const state = scheduleTimes.read(reader);
    return { ...state, skipped: state.schedule.overlap === undefined ? 0 : reader.varint() };
  },
};

const workerView: Field<WorkerView> = struct({
  name: string,
  capacity: varint,
  isStopping: flag,
  subscription: varint,
  inFlight: varint,
  lastSeenMs: varint,
});

const pushFields = { url: string, concurrency: varint, timeoutMs: varint, health: pushHealth, inFlight: varint };
const foundPush = struct({ ...pushFields, freeMisses: constant<number | undefined>(undefined) });
const pushWithFreeMisses = struct({ ...pushFields, freeMisses: optional(varint) });
export type FoundPush = ValueOf<typeof foundPush>;

function messageView(withReasons: boolean): Field<StoredMessageView> {
  return joined(
    struct({ message: varint, state: messageState, body: blob, attempt: varint, failures: varint, priority: varint }),
    sentAttributes,
    struct({
      publishedAtMs: varint,
      dueAtMs: varint,
      deadReason: oneOf([undefined, "deliveries", "expired"]),
      reason: withReasons ? optional(string) : constant<string | undefined>(undefined),
    }),
  );
}

const viewWithDeathTime: Field<StoredMessageView> = {
  write(writer, view) {
    viewWithReason.write(writer, view);
    writer.varint(view.deadAtMs ?? 0);
  },
  read(reader) {
    const view = viewWithReason.read(reader);
    const deadAtMs = reader.varint();
    return deadAtMs === 0 ? view : { ...view, deadAtMs };
  },
};
const viewWithReason = messageView(true);

function messagesAnswer(code: number, withReasons: boolean, withDeathTimes = false) {
  return variant({
    type: "messages",
    code,
    fields: {
      /** The lease time to compare `dueAtMs` with. */
      nowMs: varint,
      /** Whether the answer was truncated at the size limit; the caller must then query the rest. */
      isTruncated: flag,
      messages: list(withDeathTimes ? viewWithDeathTime : messageView(withReasons)),
      withReasons: constant(withReasons),
    },
    when: (answer) =>
      answer.withReasons === withReasons &&
      withDeathTimes === (withReasons && answer.messages.some(({ deadAtMs }) => deadAtMs !== undefined)),
  });
}

export const queueAnswers = [
  variant({
    type: "queues",
    code: 0,
    fields: { queues: list(queueView) },
    when: ({ queues }) => queues.every(isPlain),
  }),
  messagesAnswer(1, false),
  variant({ type: "schedules", code: 2, fields: { isTruncated: flag, schedules: list(scheduleState) } }),
  messagesAnswer(3, true),
  variant({ type: "workers", code: 5, fields: { workers: list(workerView) } }),
  variant({
    type: "record",
    code: 32,
    fields: { ...described, view: queueView, firstClusterId: constant<string | undefined>(undefined) },
    when: ({ view }) => isPlain(view),
  }),
  variant({ type: "names", code: 33, fields: { names: list(string) } }),
  variant({
    type: "queues",
    code: 34,
    fields: { queues: list(viewWithSqs) },
    when: ({ queues }) => queues.every(lacksBoundsAndPush),
  }),
  variant({
    type: "record",
    code: 35,
    fields: { ...described, view: viewWithSqs, firstClusterId: optional(string) },
    when: ({ view }) => lacksBoundsAndPush(view),
  }),
  variant({ type: "moveTasks", code: 36, fields: { tasks: moveTasks } }),
  variant({
    type: "push",
    code: 37,
    fields: { found: optional(foundPush) },
    when: ({ found }) => found?.freeMisses === undefined,
  }),
  variant({ type: "defaultBounds", code: 38, fields: { bounds: queueBounds } }),
  variant({ type: "queues", code: 39, fields: { queues: list(fullView) } }),
  variant({
    type: "record",
    code: 40,
    fields: { ...described, view: fullView, firstClusterId: optional(string) },
  }),
  variant({ type: "push", code: 43, fields: { found: optional(pushWithFreeMisses) } }),
  variant({
    type: "found",
    code: 44,
    fields: {
      nowMs: varint,
      messages: list(viewWithDeathTime),
      scanned: varint,
      start: searchCursor,
      next: optional(searchCursor),
      dead: deadRange,
    },
  }),
  messagesAnswer(45, true, true),
] as const;

export type QueueAnswer = VariantValue<(typeof queueAnswers)[number]>;
