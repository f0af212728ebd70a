import { capability } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { list, name, positive, struct, varint } from "../machine/fields.ts";
import { command } from "./command.ts";
import { noteAck } from "./dedupe.ts";
import { type DeliveryId, messageState } from "./fields.ts";
import { addDeadLetter, advanceGroup, discard, makeReady, subtractFromTotals, takeOut } from "./messages.ts";
import type { PagedMessage } from "./pages.ts";
import { redriveOne } from "./purge.ts";
import type { Queue } from "./queue.ts";
import { Message } from "./records.ts";
import { counted } from "../tenant/results.ts";
import { settled, single } from "./results.ts";
import { settleOne, someReceipts } from "./settle.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import type { DropResult, MessageState, RedriveResult, SettlementResult } from "./types.ts";
import { introduced } from "../migrate/introduced.ts";

// Operations on a single message, addressed by number.

export const dropMessage = command({
  type: "dropMessage",
  code: 14,
  since: introduced.singleMessages,
  keyed: true,
  fields: { queue: name, message: positive },
  result: single,
  execute: (state, request) => changeMessage(state, request, drop),
});

/** Like `dropMessage`. A message in another state counts as not found. */
export const dropMessageIn = command({
  type: "dropMessageIn",
  code: 52,
  since: capability.guardedDrops,
  keyed: true,
  fields: { queue: name, message: positive, state: messageState },
  result: single,
  execute: (state, request) =>
    changeMessage(state, request, (_, queue, number) => {
      const where = findLive(state, queue, number)?.state ?? "dead";
      return where === request.state || where === "in_flight" ? drop(state, queue, number) : "not_found";
    }),
});

export const redriveMessage = command({
  type: "redriveMessage",
  code: 15,
  since: introduced.singleMessages,
  keyed: true,
  fields: { queue: name, message: positive },
  result: single,
  execute: (state, request) => changeMessage(state, request, redrive),
});

/** Ends a message's delay. A message that is ready stays so, and a dead letter counts as not found. */
export const promoteMessage = command({
  type: "promoteMessage",
  code: 57,
  since: capability.messageRepairs,
  keyed: true,
  fields: { queue: name, message: positive },
  result: single,
  execute: (state, request) => changeMessage(state, request, promote),
});

/** Makes a ready or delayed message a dead letter, so that its group goes on. A dead letter counts as not found. */
export const deadLetterMessage = command({
  type: "deadLetterMessage",
  code: 58,
  since: capability.messageRepairs,
  keyed: true,
  fields: { queue: name, message: positive },
  result: single,
  execute: (state, request) => changeMessage(state, request, setAside),
});

/** An ack that also removes a message whose delivery has ended, unless a later delivery has begun (rule U1). */
export const ackLate = command({
  type: "ackLate",
  code: 23,
  since: introduced.sqs,
  keyed: false,
  reserved: true,
  fields: { queue: name, receipts: someReceipts },
  result: settled,
  execute: (state, { queue, receipts }) => ({
    type: "settled",
    ends: receipts.map((receipt) => ackOneLate(state, queue, receipt)),
  }),
});

/**
 * Drops dead letters that the leader has copied to a dead-letter queue, oldest first, and stops at the first that is
 * not listed. It occurs only in old logs.
 */
export const dropMoved = command({
  type: "dropMoved",
  code: 24,
  since: introduced.sqs,
  keyed: false,
  fields: { queue: name, messages: list(struct({ message: positive, attempt: varint }), 1, limits.maxPublishMessages) },
  result: counted,
  execute(state, request) {
    const queue = state.queues.find(request.queue);
    if (queue === undefined) return { type: "counted", count: 0 };
    state.touched.add(queue);
    const attempts = new Map(request.messages.map(({ message, attempt }) => [message, attempt]));
    let count = 0;
    for (let next; (next = queue.dead.peek()) !== undefined && attempts.get(next.number) === next.attempt; count++) {
      queue.dead.shift();
      queue.deadBytes -= next.body.length;
      discard(state, next);
    }
    return { type: "counted", count };
  },
});

export const singleMessageCommands = [
  dropMessage,
  dropMessageIn,
  redriveMessage,
  promoteMessage,
  deadLetterMessage,
  ackLate,
  dropMoved,
];

function ackOneLate(state: QueueState, key: string, receipt: DeliveryId): SettlementResult {
  const end = settleOne(state, key, receipt, { type: "ack" });
  const queue = end === "stale_attempt" ? state.queues.find(key) : undefined;
  const found = queue && findLive(state, queue, receipt.message);
  // Match the delivery by its attempt alone, because a paged-out message does not keep its nonce.
  if (queue === undefined || found?.message.attempt !== receipt.attempt || found.state === "in_flight") return end;
  const message = takeLive(queue, found.message);
  if (message === undefined) return end;
  state.touched.add(queue);
  queue.liveBytes -= message.body.length;
  queue.counters.acked += 1;
  noteAck(state, message);
  advanceGroup(state, message);
  state.transitions.note(changes.left, message.number);
  subtractFromTotals(state, message);
  return "done";
}

function changeMessage<Result>(
  state: QueueState,
  request: { readonly queue: string; readonly message: number },
  change: (state: QueueState, queue: Queue, number: number) => Result,
): { type: "single"; end: Result | "not_found" } {
  const queue = state.queues.find(request.queue);
  if (queue === undefined) return { type: "single", end: "not_found" };
  state.touched.add(queue);
  return { type: "single", end: change(state, queue, request.message) };
}

/** A message and its state, which a paged message does not store. */
export interface Found {
  readonly state: MessageState;
  readonly message: Message | PagedMessage;
}

/**
 * Finds a message in any state. Most lookups use a hash table. Dead letters, and ready messages without a group or
 * expiry, need a scan, which takes about 1 ms for a long backlog.
 */
export function findMessage(state: QueueState, queue: Queue, number: number): Found | undefined {
  const live = findLive(state, queue, number);
  if (live !== undefined) return live;
  const message = queue.dead.find(number);
  return message === undefined ? undefined : { state: "dead", message };
}

/** Drops a message unless it is in flight. */
function drop(state: QueueState, queue: Queue, number: number): DropResult {
  const live = findLive(state, queue, number);
  if (live?.state === "in_flight") return "in_flight";
  const message = live === undefined ? queue.dead.take(number) : takeLive(queue, live.message);
  if (message === undefined) return "not_found";
  if (live === undefined) queue.deadBytes -= message.body.length;
  else {
    queue.liveBytes -= message.body.length;
    advanceGroup(state, message);
  }
  discard(state, message);
  return "done";
}

function redrive(state: QueueState, queue: Queue, number: number): RedriveResult {
  const message = queue.dead.take(number);
  if (message === undefined) return findLive(state, queue, number) === undefined ? "not_found" : "not_dead";
  redriveOne(state, message);
  return "done";
}

function promote(state: QueueState, queue: Queue, number: number): DropResult {
  const live = findLive(state, queue, number);
  if (live === undefined) return "not_found";
  if (live.state === "in_flight") return "in_flight";
  const delayed = queue.delayed.get(number);
  if (delayed !== undefined) {
    queue.delayed.remove(delayed);
    makeReady(state, delayed, false);
  }
  return "done";
}

function setAside(state: QueueState, queue: Queue, number: number): DropResult {
  const live = findLive(state, queue, number);
  if (live?.state === "in_flight") return "in_flight";
  const message = live && takeLive(queue, live.message);
  if (message === undefined) return "not_found";
  queue.liveBytes -= message.body.length;
  message.reason ??= "moved to the dead letters by hand";
  addDeadLetter(state, message, "deliveries");
  return "done";
}

/** Finds a message that is ready, delayed or in flight. */
export function findLive(state: QueueState, queue: Queue, number: number): Found | undefined {
  const out = state.inFlight.get(number);
  if (out !== undefined) return out.queue === queue ? { state: "in_flight", message: out } : undefined;
  const delayed = queue.delayed.get(number);
  if (delayed !== undefined) return { state: "delayed", message: delayed };
  const message = queue.records.get(number) ?? queue.ready.find(number);
  return message === undefined ? undefined : { state: "ready", message };
}

function takeLive(queue: Queue, message: Message | PagedMessage): Message | undefined {
  if (!(message instanceof Message)) return queue.ready.takePaged(message);
  takeOut(queue, message);
  return message;
}
