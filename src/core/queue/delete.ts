import { name } from "../machine/fields.ts";
import { command } from "./command.ts";
import { changeSettings } from "./configure.ts";
import { forgetIdOf } from "./dedupe.ts";
import { isMoving, removeAcked } from "./messages.ts";
import { withdrawMove } from "./move-tasks.ts";
import { purgeDead, purgeLive } from "./purge.ts";
import { storePush } from "./push.ts";
import { COUNTERS, type Queue } from "./queue.ts";
import type { Message } from "./records.ts";
import { counted } from "../tenant/results.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import { inFlightOf } from "./views.ts";
import { introduced } from "../migrate/introduced.ts";

/** Drops all messages. Before the rule `movesMessages`, it kept the dead letters. */
export const purgeAll = command({
  type: "purgeAll",
  code: 20,
  since: introduced.sqs,
  keyed: false,
  fields: { queue: name },
  result: counted,
  execute: (state, request) => dropFrom(state, request.queue, state.rules.movesMessages ? dropMessages : dropLive),
});

/**
 * Drops a queue's messages and configuration. Its receivers keep waiting, as they would for a queue that never existed.
 */
export const deleteQueue = command({
  type: "deleteQueue",
  code: 21,
  since: introduced.sqs,
  keyed: true,
  fields: { queue: name },
  result: counted,
  execute(state, request) {
    state.shard.queueDeleted(request.queue);
    return dropFrom(state, request.queue, dropEverything);
  },
});

export const deleteCommands = [purgeAll, deleteQueue];

function dropFrom(
  state: QueueState,
  key: string,
  drop: (state: QueueState, queue: Queue) => number,
): { type: "counted"; count: number } {
  const queue = state.queues.find(key);
  if (queue === undefined) return { type: "counted", count: 0 };
  state.touched.add(queue);
  return { type: "counted", count: drop(state, queue) };
}

function dropLive(state: QueueState, queue: Queue): number {
  const count = purgeLive(state, queue);
  // A move task reports how many messages reached the other queue, so its unfinished move cannot simply be forgotten.
  // The move is withdrawn instead, and stays open until the target says whether it accepted the messages.
  if (queue.move?.task === 0) state.moves.close(queue);
  else withdrawMove(state, queue, "purge");
  const inFlight = [...inFlightOf(state, queue)].filter((message) => queue.move === undefined || !isMoving(message));
  // Sort by number, because a snapshot does not keep the order of delivery.
  for (const message of inFlight.sort((a, b) => a.number - b.number)) purgeInFlight(state, message);
  return count + inFlight.length;
}

export function purgeInFlight(state: QueueState, message: Message): void {
  forgetIdOf(state, message);
  removeAcked(state, message);
  message.queue.counters.purged += 1;
}

function dropMessages(state: QueueState, queue: Queue): number {
  return dropLive(state, queue) + purgeDead(state, queue);
}

function dropEverything(state: QueueState, queue: Queue): number {
  state.moves.close(queue);
  const count = dropMessages(state, queue);
  // Setting `deletedAt` invalidates the queue's dedupe ids. There may be too many to remove in one entry (rule D10).
  queue.deletedAt = state.shard.nextSerial();
  state.transitions.note(changes.deleted, queue.serial, queue.deletedAt);
  changeSettings(state, queue, DEFAULT_SETTINGS);
  queue.paused = false;
  queue.record = undefined;
  queue.retention = undefined;
  queue.schedules.clear();
  state.scheduled.delete(queue);
  if (queue.push !== undefined) storePush(state, queue, undefined);
  queue.tasks = [];
  queue.moved = 0;
  state.moves.track(queue);
  for (const counter of COUNTERS) queue.counters[counter] = 0;
  return count;
}
