import { SQS_LEVEL } from "../kernel/feature-level.ts";
import { name } from "../machine/fields.ts";
import { command } from "./command.ts";
import { changeSettings } from "./configure.ts";
import { forgetIdOf } from "./dedupe.ts";
import { removeAcked } from "./messages.ts";
import { closeMove } from "./move-tasks.ts";
import { purgeDead, purgeLive } from "./purge.ts";
import { COUNTERS, type Queue } from "./queue.ts";
import { counted } from "./results.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";
import { inFlightOf } from "./views.ts";

/** Drops the messages that are ready, delayed or in flight, and from `MOMENT_LEVEL` on the dead letters. */
export const purgeAll = command({
  type: "purgeAll",
  code: 20,
  since: SQS_LEVEL,
  keyed: false,
  fields: { queue: name },
  result: counted,
  execute: (state, request) => dropFrom(state, request.queue, state.keepsMoves ? dropMessages : dropLive),
});

/** Drops all that a queue has. Its receivers go on waiting, as they would for a queue that never existed. */
export const deleteQueue = command({
  type: "deleteQueue",
  code: 21,
  since: SQS_LEVEL,
  keyed: true,
  fields: { queue: name },
  result: counted,
  execute: (state, request) => dropFrom(state, request.queue, dropEverything),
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
  // Sort by number, because a snapshot does not keep the order of delivery.
  const inFlight = [...inFlightOf(state, queue)].sort((a, b) => a.number - b.number);
  for (const message of inFlight) {
    forgetIdOf(state, message);
    removeAcked(state, message);
  }
  closeMove(state, queue, 0);
  queue.counters.purged += inFlight.length;
  return count + inFlight.length;
}

function dropMessages(state: QueueState, queue: Queue): number {
  return dropLive(state, queue) + purgeDead(state, queue);
}

function dropEverything(state: QueueState, queue: Queue): number {
  const count = dropMessages(state, queue);
  // This voids its dedupe ids. There may be a million, too many to remove in one entry (rule D10).
  queue.deletedAt = state.nextSerial();
  state.transitions.note(changes.deleted, queue.serial, queue.deletedAt);
  changeSettings(state, queue, DEFAULT_SETTINGS);
  queue.paused = false;
  queue.record = undefined;
  queue.retention = undefined;
  queue.schedules.clear();
  state.scheduled.delete(queue);
  queue.tasks = [];
  queue.moved = 0;
  state.moves.track(queue);
  for (const counter of COUNTERS) queue.counters[counter] = 0;
  return count;
}
