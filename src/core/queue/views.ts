import { limits } from "../kernel/limits.ts";
import { type MessageAttributes, withAttributes } from "./message-attributes.ts";
import { bytesOf } from "./bodies.ts";
import { boundsInForce, type QueueBounds } from "./bounds.ts";
import { lowestNumbers } from "./lowest-numbers.ts";
import type { PagedList } from "./paged-list.ts";
import { COUNTERS, type Queue, type QueueCounters } from "./queue.ts";
import { Message } from "./records.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import type { Found } from "./single.ts";
import type { QueueState } from "./state.ts";
import type { QueueSettings } from "./queue-settings.ts";
import type { DeadReason, MessageState, QueueStatistics, Schedule, ScheduleView, WorkerView } from "./types.ts";

/** A queue, read from one replica's state. */
export interface QueueView extends Readonly<QueueCounters> {
  readonly queue: string;
  readonly settings: QueueSettings;
  readonly paused: boolean;
  readonly ready: number;
  readonly delayed: number;
  readonly inFlight: number;
  readonly dead: number;
  readonly bytes: number;
  readonly receivers: number;
  /** Wall time at which the oldest ready message was published, if there is one. */
  readonly oldestReadyAtMs: number | undefined;
  readonly sqs?: QueueStatistics["sqs"];
  readonly bounds?: QueueStatistics["bounds"];
  readonly push?: QueueStatistics["push"];
}

/** The statistics by which the metrics rank queues. They are much cheaper to compute than a `QueueView`. */
export type QueueLoad = Pick<
  QueueStatistics,
  "queue" | "ready" | "delayed" | "inFlight" | "dead" | "bytes" | "bounds" | "oldestReadyMs"
>;

/** A message in one replica's state. */
export interface StoredMessageView extends MessageAttributes {
  readonly message: number;
  readonly state: MessageState;
  readonly body: Uint8Array;
  readonly attempt: number;
  readonly failures: number;
  readonly priority: number;
  /** Wall time. */
  readonly publishedAtMs: number;
  /** The lease time at which its delay or visibility timeout ends; 0 if it has neither. */
  readonly dueAtMs: number;
  readonly deadReason: DeadReason | undefined;
  /** The wall time at which the message became a dead letter, if that was recorded. */
  readonly deadAtMs?: number | undefined;
  /** The most recent nack reason. */
  readonly reason: string | undefined;
}

export interface ScheduleState {
  readonly schedule: Schedule;
  /** Wall times at which the schedule was set and last fired (0 if never). */
  readonly setAtMs: number;
  readonly firedAtMs: number;
  /** How many firings `overlap` has skipped since the last message. */
  readonly skipped: number;
}

const NO_COUNTERS = Object.fromEntries(COUNTERS.map((name) => [name, 0])) as unknown as QueueCounters;

export function viewOf(state: Pick<QueueState, "defaultBounds">, name: string, queue: Queue | undefined): QueueView {
  const { settings = DEFAULT_SETTINGS, paused = false, counters = NO_COUNTERS } = queue ?? {};
  const bounds = boundsInForce(settings, state.defaultBounds);
  return {
    ...counters,
    queue: name,
    settings,
    paused,
    ready: queue?.readyCount ?? 0,
    delayed: queue?.delayed.size ?? 0,
    inFlight: queue?.inFlight ?? 0,
    dead: queue?.dead.size ?? 0,
    bytes: queue?.bytes ?? 0,
    receivers: queue?.receivers.size ?? 0,
    oldestReadyAtMs: queue === undefined ? undefined : oldestReady(queue),
    ...(bounds && { bounds }),
    ...(queue?.push !== undefined && { push: queue.push.health.state }),
    ...(queue?.record !== undefined && {
      sqs: {
        retentionMs: queue.record.retentionMs,
        deadLetterQueue: queue.record.deadLetterQueue,
        moved: queue.moved,
      },
    }),
  };
}

export function loadOf(queue: Queue, defaults: QueueBounds, wallMs: number): QueueLoad {
  const { key, readyCount: ready, delayed, inFlight, dead, bytes } = queue;
  const bounds = boundsInForce(queue.settings, defaults);
  const oldestReadyMs = ready === 0 ? undefined : ageMs(oldestReady(queue), wallMs);
  return { queue: key, ready, delayed: delayed.size, inFlight, dead: dead.size, bytes, bounds, oldestReadyMs };
}

/** A message's age. It is clamped at 0, because a node whose clock is ahead may have stamped the message. */
export function ageMs(publishedAtMs: number | undefined, wallMs: number): number | undefined {
  return publishedAtMs === undefined ? undefined : Math.max(0, wallMs - publishedAtMs);
}

/** See `QueueBackend.workers`. @param nowMs lease time */
export function workersOf(queue: Queue | undefined, nowMs: number): WorkerView[] {
  const found: WorkerView[] = [];
  for (const { id, report, reportedAtMs, deliveries } of queue?.subscriptions.values() ?? []) {
    if (report === undefined) continue;
    const worker = { ...report, subscription: id, inFlight: deliveries.size, lastSeenMs: nowMs - reportedAtMs };
    if (isListed(worker) && found.push(worker) > limits.maxListedWorkers) break;
  }
  return found;
}

/** Whether the worker has neither stopped nor fallen silent. */
export function isListed({ isStopping, inFlight, lastSeenMs }: WorkerView): boolean {
  return lastSeenMs < limits.workerKeepMs && (!isStopping || inFlight > 0);
}

export function schedulesOf(queue: Queue | undefined): ScheduleState[] {
  const all = Array.from(queue?.schedules.values() ?? [], ({ lastMessage: _, ...state }) => state);
  return all.sort((a, b) => (a.schedule.id < b.schedule.id ? -1 : 1));
}

export function viewSchedule({ schedule, firedAtMs, skipped }: ScheduleState): ScheduleView {
  const view = { ...schedule, firedAtMs: firedAtMs === 0 ? undefined : firedAtMs };
  return schedule.overlap === undefined ? view : { ...view, skipped };
}

/**
 * Lists a queue's messages in one state. It skips the pages before `after` without reading them, and reads at most one
 * page more than it returns. For delayed and in-flight messages, which are not sorted by number, each call scans them
 * all. The list ends with the first message that exceeds `maxAnswerBytes`, so that no further body is read.
 */
export function viewMessages(
  state: QueueState,
  queue: Queue,
  where: MessageState,
  after: number,
  limit: number,
): StoredMessageView[] {
  const views: StoredMessageView[] = [];
  let bytes = 0;
  for (const message of listMessages(state, queue, where, after, limit)) {
    bytes += message.body.length;
    if (views.push(viewFound({ state: where, message })) > 1 && bytes > limits.maxAnswerBytes) break;
  }
  return views;
}

type Listed = Found["message"];

function listMessages(state: QueueState, queue: Queue, where: MessageState, after: number, limit: number): Listed[] {
  switch (where) {
    case "ready":
      return readyMessages(queue, after, limit);
    case "delayed":
      return records(queue.delayed.values(), after, limit);
    case "in_flight":
      return records(inFlightOf(state, queue), after, limit);
    case "dead":
      return deadMessages(queue.dead, after, limit);
  }
}

/**
 * When the oldest ready message was published. This is approximate: it checks only the front of each priority and
 * group, although a delayed or redriven message may wait behind a younger one.
 */
function oldestReady(queue: Queue): number | undefined {
  let oldest = Number.POSITIVE_INFINITY;
  for (const lane of queue.ready.lanes) {
    if (lane === undefined) continue;
    oldest = Math.min(oldest, lane.fresh.firstPublishedAtMs ?? oldest, lane.oldestReturned?.publishedAtMs ?? oldest);
  }
  // Include messages that wait behind an earlier message of their group, so that a stuck group is visible.
  if (queue.grouped > 0) {
    for (const { waiting } of queue.groups.values()) oldest = Math.min(oldest, waiting.first?.publishedAtMs ?? oldest);
  }
  return oldest === Number.POSITIVE_INFINITY ? undefined : oldest;
}

function readyMessages(queue: Queue, after: number, limit: number): Listed[] {
  const found: Listed[] = [];
  for (const lane of queue.ready.lanes) {
    if (lane === undefined) continue;
    found.push(...records(lane.allReturned(), after, limit));
    found.push(...listed(lane.fresh, after, limit));
  }
  // Sorting the first messages of a thousand groups would stall the event loop, so skip those whose numbers are too
  // high to be among the first `limit`.
  const highest = found.sort((a, b) => a.number - b.number)[limit - 1]?.number ?? Number.POSITIVE_INFINITY;
  for (const group of queue.groups.values()) {
    let room = limit;
    for (let next = group.waiting.first; next !== undefined && room > 0; next = next.next) {
      if (next.number <= after) continue;
      if (next.number < highest) found.push(next);
      room -= 1;
    }
  }
  return found.sort((a, b) => a.number - b.number).slice(0, limit);
}

/** Lists part of a list that is sorted by number. */
function listed(list: PagedList, after: number, limit: number): Listed[] {
  const found: Listed[] = [];
  for (const message of list.afterNumber(after, (page) => list.read(page))) if (found.push(message) >= limit) break;
  return found;
}

/** Lists dead letters in arrival order, after message `after`. Returns none if that message is gone. */
function deadMessages(list: PagedList, after: number, limit: number): Listed[] {
  const found: Listed[] = [];
  let passed = after === 0;
  const add = (message: Listed): boolean => {
    if (passed) found.push(message);
    passed ||= message.number === after;
    return found.length < limit;
  };
  for (let next = list.head.first; next !== undefined; next = next.next) if (!add(next)) return found;
  for (const page of list.allPages()) {
    if (!passed && (after < page.minNumber || after > page.maxNumber)) continue;
    for (const paged of list.read(page)) if (!add(paged)) return found;
  }
  for (let next = list.tail.first; next !== undefined; next = next.next) if (!add(next)) return found;
  return found;
}

export function* inFlightOf(state: QueueState, queue: Queue): Generator<Message> {
  for (const message of state.inFlight.values()) if (message.queue === queue) yield message;
}

function records(messages: Iterable<Message>, after: number, limit: number): Listed[] {
  const all = [...messages];
  const highest = lowestNumbers(all, after, Math.min(limit, all.length)).at(-1) ?? 0;
  return all.filter(({ number }) => number > after && number <= highest).sort((a, b) => a.number - b.number);
}

export function viewFound({ state, message }: Found, body = bytesOf(message.body)): StoredMessageView {
  const { number, attempt, failures, priority, publishedAtMs, deadReason, deadAtMs, reason } = message;
  const isTimed = message instanceof Message && (state === "delayed" || state === "in_flight");
  const view = {
    message: number,
    state,
    body,
    attempt,
    failures,
    priority,
    publishedAtMs,
    dueAtMs: isTimed ? message.deadlineMs : 0,
    deadReason,
    ...(deadAtMs > 0 && { deadAtMs }),
    reason,
  };
  return withAttributes(view, message.attributes);
}
