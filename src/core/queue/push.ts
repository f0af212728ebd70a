import { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { between, list, name, optional, positive, text, upTo, varint } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import type { Tagged, VariantValue } from "../machine/variants.ts";
import { changeQueue, command } from "./command.ts";
import { deliveryId, nonce } from "./fields.ts";
import { freeMisses, pushHealth, pushTarget, pushVisibilityMs, type StoredPush } from "./push-fields.ts";
import type { Queue } from "./queue.ts";
import { emptyResult, roomInFlight, takeOrWait } from "./receive.ts";
import type { Message } from "./records.ts";
import { counted, done, type ShardRefusal } from "../tenant/results.ts";
import { received } from "./results.ts";
import { isRetry, retryOrder, slotsForRetries } from "./retries.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import { delivered, giveBackOne, settleOne } from "./settle.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import { introduced } from "../migrate/introduced.ts";

// Push delivery to a webhook. The queue's state stores the target and counts the deliveries in flight. The shard's
// leader sends the requests (rule U8).

const pushFields = { queue: name, wallMs: varint, target: pushTarget };
export type SetPush = Tagged<"setPush", typeof pushFields> & { readonly freeMisses?: number | undefined };

/** Sets a queue's webhook. The result's `count` is 1 if the configuration has changed. */
export const setPush = command({
  type: "setPush",
  code: 31,
  since: introduced.push,
  keyed: true,
  fields: pushFields,
  when: (request: Omit<SetPush, "type">) => request.freeMisses === undefined,
  result: counted,
  // Omit `wallMs` from the fingerprint, because it differs in a retry.
  fingerprint: (hash, { queue, target }) => hash.text(queue).value(target),
  execute: executeSetPush,
});

export const setPushWithFreeMisses = command({
  type: "setPush",
  code: 39,
  since: introduced.pushMisses,
  keyed: true,
  fields: { ...pushFields, freeMisses },
  result: counted,
  fingerprint: (hash, request) => hash.text(request.queue).value(request.target).integer(request.freeMisses),
  execute: executeSetPush,
});

function executeSetPush(state: QueueState, request: SetPush): VariantValue<typeof counted> | ShardRefusal {
  return changeQueue(state, request.queue, (queue) => {
    const { push } = queue;
    const { target, wallMs } = request;
    if (push === undefined && state.pushing.size >= state.limits.maxPushes) return limitReached("maxPushes");
    const isSame = JSON.stringify(push?.target) === JSON.stringify(target) && push?.freeMisses === request.freeMisses;
    if (isSame) return { type: "counted", count: 0 };
    const health = { state: "working", sinceMs: wallMs, failure: undefined } as const;
    storePush(state, queue, { target, freeMisses: request.freeMisses, version: state.shard.nextSerial(), health });
    return { type: "counted", count: 1 };
  });
}

/** Removes a queue's webhook. The result's `count` is 1 if the queue had one. Deliveries in flight stay in flight. */
export const stopPush = command({
  type: "stopPush",
  code: 32,
  since: introduced.push,
  keyed: true,
  fields: { queue: name },
  result: counted,
  execute(state, request) {
    const queue = state.queues.find(request.queue);
    if (queue?.push === undefined) return { type: "counted", count: 0 };
    state.touched.add(queue);
    storePush(state, queue, undefined);
    return { type: "counted", count: 1 };
  },
});

/**
 * Takes messages for the leader to send to the webhook, without waiting. It limits the deliveries in flight to the
 * target's concurrency, and retries to their quota of that concurrency (see `retries.ts`).
 */
export const takePush = command({
  type: "takePush",
  code: 33,
  since: introduced.push,
  keyed: false,
  fields: {
    queue: name,
    version: positive,
    max: between(1, limits.maxPushConcurrency),
    nonce,
    /**
     * Messages that the leader has already tried, to be skipped while others are ready. They are listed in the order in
     * which to try them again. If the list is not empty, retries are taken last instead of first.
     */
    tried: list(positive, 0, limits.maxPushConcurrency),
  },
  result: received,
  execute(state, request, operation) {
    const queue = state.queues.find(request.queue);
    if (queue?.push?.version !== request.version) return emptyResult(undefined, DEFAULT_SETTINGS);
    const max = Math.min(request.max, freeSlots(queue));
    const visibilityMs = pushVisibilityMs(queue.push.target);
    if (max <= 0) return emptyResult(visibilityMs, queue.settings);
    const aside = setAside(queue, request.tried);
    const parameters = {
      operation,
      max,
      visibilityMs,
      nonce: request.nonce,
      subscriber: undefined,
      takesRuns: false,
      isSqs: false,
      retryRoom: request.tried.length > 0 ? lastRetrySlots(queue) : freeRetrySlots(queue),
    };
    const result = takeOrWait(state, queue, parameters, 0);
    for (const message of aside) queue.ready.add(message, false);
    if (result?.type === "received")
      for (const { message } of result.messages) markPushed(state.inFlight.get(message) as Message);
    return result;
  },
});

/** The health is replicated, so that every node can show it and the next leader knows of an outage. */
export const reportPush = command({
  type: "reportPush",
  code: 34,
  since: introduced.push,
  keyed: false,
  fields: { queue: name, version: positive, health: pushHealth },
  levelOf: ({ health }) => (health.state === "failing" ? introduced.pushHealth : 0),
  result: done,
  execute(state, { queue: key, version, health }) {
    const queue = state.queues.find(key);
    if (queue?.push?.version === version) storePush(state, queue, { ...queue.push, health });
    return { type: "done" };
  },
});

/** Returns a delivery without a failure, like `giveBack`, but after a delay. */
export const deferPush = command({
  type: "deferPush",
  code: 35,
  since: introduced.push,
  keyed: false,
  reserved: true,
  fields: { queue: name, receipt: deliveryId, delayMs: between(1, limits.maxPushPauseMs) },
  result: done,
  execute(state, { queue, receipt, delayMs }) {
    const message = delivered(state, queue, receipt);
    if (typeof message !== "string") giveBackOne(state, message, delayMs);
    return { type: "done" };
  },
});

/**
 * Ends a delivery whose webhook request got no answer (a *miss*), and stores the message's count of misses. The leader
 * decides the delay, and whether the miss counts as a failure.
 */
export const missPush = command({
  type: "missPush",
  code: 40,
  since: introduced.pushMisses,
  keyed: false,
  reserved: true,
  fields: {
    queue: name,
    receipt: deliveryId,
    misses: varint,
    delayMs: upTo(limits.maxDelayMs),
    /** Set if the unanswered request counts as a failed delivery. */
    reason: optional(text(0, limits.maxReasonBytes)),
  },
  result: done,
  execute(state, { queue, receipt, misses, delayMs, reason }) {
    const message = delivered(state, queue, receipt);
    if (typeof message === "string") return { type: "done" };
    state.transitions.note(changes.missed, message.number, misses);
    message.misses = misses;
    if (reason === undefined) giveBackOne(state, message, delayMs);
    else settleOne(state, queue, receipt, { type: "nack", delayMs, reason });
    return { type: "done" };
  },
});

export const pushCommands = [setPush, setPushWithFreeMisses, stopPush, takePush, reportPush, deferPush, missPush];

/** Counts an in-flight message against the concurrency limit of its queue's webhook. */
export function markPushed(message: Message): void {
  const { queue, number } = message;
  (queue.pushed ??= new Set()).add(number);
  if (isRetry(message)) (queue.pushedRetries ??= new Set()).add(number);
}

export function storePush(state: QueueState, queue: Queue, push: StoredPush | undefined): void {
  state.transitions.note(changes.push, queue.serial, new Hash().value(push).finish());
  queue.push = push;
  if (push === undefined) state.pushing.delete(queue);
  else state.pushing.add(queue);
}

/** What the leader reads from its replica before it takes messages for a webhook. */
export interface PushView extends StoredPush {
  /** The webhook's concurrency, or the queue's `maxInFlight` if that is lower. */
  readonly slots: number;
  /** How many messages `takePush` would get at `dueAtMs`, if the rate limit allows that many. */
  readonly available: number;
  /** The ready messages, including those that wait for their group. A paused queue has none. */
  readonly waiting: number;
  /** Whether the queue has no messages other than dead letters. */
  readonly isEmpty: boolean;
  /** The lease time from which the queue's rate limit allows a delivery. */
  readonly dueAtMs: number;
}

/** Must not change the state: only the leader calls it, so a change would make the replicas diverge. */
export function pushViewOf(state: QueueState, queue: Queue): PushView | undefined {
  const { push, settings } = queue;
  if (push === undefined) return undefined;
  const { target, version, health } = push;
  const blockedRetries = Math.max(0, queue.ready.retryCount - freeRetrySlots(queue));
  return {
    target,
    freeMisses: push.freeMisses,
    version,
    health,
    slots: slotsOf(queue),
    available: Math.min(queue.ready.size - blockedRetries, freeSlots(queue), roomInFlight(state, queue)),
    waiting: queue.paused ? 0 : queue.readyCount,
    isEmpty: queue.messageCount === queue.dead.size,
    dueAtMs: settings.rateLimit === 0 ? 0 : queue.rate.freeAtMs(settings),
  };
}

/** Whether a ready message is neither a retry nor among `tried`. */
export function hasUntried({ ready }: Queue, tried: readonly number[]): boolean {
  if (ready.size - ready.retryCount > tried.length) return true;
  const known = new Set(tried);
  return ready.lanes.some(
    (lane) => lane && (lane.fresh.size > 0 || lane.returnedExceptRetries().some(({ number }) => !known.has(number))),
  );
}

function freeSlots({ push, pushed }: Queue): number {
  return (push?.target.concurrency ?? 0) - (pushed?.size ?? 0);
}

function slotsOf({ push, settings }: Queue): number {
  return Math.min(push?.target.concurrency ?? 0, settings.maxInFlight || Infinity);
}

function freeRetrySlots(queue: Queue): number {
  return Math.max(0, slotsForRetries(slotsOf(queue)) - (queue.pushedRetries?.size ?? 0));
}

/** How many retries `takePush` may take when retries go last: none while any other message is ready. */
function lastRetrySlots(queue: Queue): number {
  return queue.ready.size > queue.ready.retryCount ? 0 : freeRetrySlots(queue);
}

/**
 * Temporarily removes the `tried` messages from the front of the queue, so that `takePush` gets other messages. If
 * nothing else could be taken, the earliest in `tried` stays. The caller puts the returned messages back.
 */
function setAside(queue: Queue, tried: readonly number[]): Message[] {
  const { ready } = queue;
  const turns = new Map(tried.map((number, turn) => [number, turn]));
  const aside: Message[] = [];
  const peek = (): Message | undefined => ready.returnedNext(retryOrder(lastRetrySlots(queue)));
  for (let next = peek(); next !== undefined && turns.has(next.number); next = peek()) {
    ready.remove(next);
    aside.push(next);
  }
  aside.sort((a, b) => (turns.get(b.number) ?? 0) - (turns.get(a.number) ?? 0));
  const first = ready.sizeFor(retryOrder(freeRetrySlots(queue))) === 0 ? aside.pop() : undefined;
  if (first !== undefined) ready.add(first, false);
  return aside;
}
