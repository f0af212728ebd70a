import { HashTable } from "../kernel/hash-table.ts";
import { limits } from "../kernel/limits.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import { between, name, oneOf } from "../machine/fields.ts";
import { changeQueue, command, isAbsent } from "./command.ts";
import { noteMove, notePurge } from "./dedupe.ts";
import { makeReady } from "./messages.ts";
import { pageOutBodies } from "./page-out.ts";
import { DelayedMessages, newExpiries, type Queue } from "./queue.ts";
import type { Message } from "./records.ts";
import { counted } from "../tenant/results.ts";
import { restartRetention } from "./retention.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";

const NONE = { type: "counted", count: 0 } as const;

export const purge = command({
  type: "purge",
  code: 8,
  keyed: true,
  fields: { queue: name, part: oneOf(["live", "dead"]) },
  result: counted,
  execute: (state, { queue: key, part }) =>
    isAbsent(state, key)
      ? NONE
      : changeQueue(state, key, (queue) => ({
          type: "counted",
          count: part === "live" ? purgeLive(state, queue) : purgeDead(state, queue),
        })),
});

export const redrive = command({
  type: "redrive",
  code: 9,
  keyed: true,
  fields: { queue: name, max: between(1, limits.maxReceiveMessages) },
  result: counted,
  execute: (state, { queue: key, max }) =>
    isAbsent(state, key)
      ? NONE
      : changeQueue(state, key, (queue) => ({ type: "counted", count: redriveOldest(state, queue, max) })),
});

export const purgeCommands = [purge, redrive];

/**
 * Drops all ready and delayed messages; those in flight stay. It does not visit individual messages, so a backlog of
 * millions is dropped in one step (rule D10).
 *
 * @returns the number of messages dropped
 */
export function purgeLive(state: QueueState, queue: Queue): number {
  const count = queue.readyCount + queue.delayed.size;
  const { liveBytes } = queue;
  const { paged, pagedBytes } = queue.ready.clear();
  queue.delayed = new DelayedMessages();
  queue.records = new HashTable();
  queue.expiries = newExpiries();
  queue.grouped = 0;
  for (const group of queue.groups.values()) {
    group.waiting = new LinkedList();
    if (group.head?.state === "in_flight") continue;
    group.head = group.followers?.shift();
    if (group.followers?.length === 0) group.followers = undefined;
    if (group.head === undefined) queue.groups.delete(group.key);
  }
  queue.liveBytes = 0;
  notePurge(state, queue, "live");
  dropped(state, queue, count, liveBytes);
  state.countHot(paged - count, pagedBytes + queue.bodies.purge("live") - liveBytes);
  return count;
}

/** Drops the dead letters. @returns their number */
export function purgeDead(state: QueueState, queue: Queue): number {
  const { size: count } = queue.dead;
  const { deadBytes } = queue;
  const { paged, pagedBytes } = queue.dead.clear();
  queue.deadBytes = 0;
  notePurge(state, queue, "dead");
  dropped(state, queue, count, deadBytes);
  state.countHot(paged - count, pagedBytes + queue.bodies.purge("dead") - deadBytes);
  return count;
}

/** Makes the oldest dead letters ready again and resets their failure counts. @returns their number */
function redriveOldest(state: QueueState, queue: Queue, max: number): number {
  let count = 0;
  for (; count < max; count++) {
    const message = queue.dead.shift();
    if (message === undefined) break;
    redriveOne(state, message);
    // Page out as the loop goes. Otherwise one log entry could load a thousand large bodies into memory.
    pageOutBodies(state, queue);
  }
  return count;
}

/** Makes a dead letter ready again. The caller has already removed it from the list of dead letters. */
export function redriveOne(state: QueueState, message: Message): void {
  const { queue } = message;
  state.transitions.note(changes.redriven, message.number);
  message.failures = 0;
  message.deadReason = undefined;
  message.deadAtMs = 0;
  message.reason = undefined;
  queue.deadBytes -= message.body.length;
  queue.liveBytes += message.body.length;
  queue.counters.redriven += 1;
  noteMove(state, message, "live");
  restartRetention(state, message);
  makeReady(state, message, false);
}

function dropped(state: QueueState, queue: Queue, count: number, bytes: number): void {
  state.transitions.note(changes.purged, queue.serial, count, bytes);
  queue.counters.purged += count;
  state.messages -= count;
  state.bytes -= bytes;
}
