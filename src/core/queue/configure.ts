import type { QueueSettings } from "./queue-settings.ts";
import { limits } from "../kernel/limits.ts";
import { flag, name, optional, upTo } from "../machine/fields.ts";
import { changeQueue, command, isAbsent } from "./command.ts";
import type { Queue } from "./queue.ts";
import { adjustRate } from "./rate-limit.ts";
import { configured } from "./results.ts";
import { done } from "../tenant/results.ts";
import { hashedSettings, levelOfChanges, someSettings } from "./settings.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import { introduced } from "../migrate/introduced.ts";

export const configure = command({
  type: "configure",
  code: 6,
  keyed: true,
  fields: { queue: name, changes: someSettings },
  levelOf: (request) => levelOfChanges(request.changes),
  result: configured,
  execute: (state, request) =>
    changeQueue(state, request.queue, (queue) => {
      changeSettings(state, queue, request.changes);
      return { type: "configured", settings: queue.settings };
    }),
});

export const pause = command({
  type: "pause",
  code: 7,
  keyed: true,
  fields: { queue: name, paused: flag },
  result: done,
  execute(state, request) {
    if (!request.paused && isAbsent(state, request.queue)) return { type: "done" };
    return changeQueue(state, request.queue, (queue) => {
      state.transitions.note(changes.paused, queue.serial, request.paused ? 1 : 0);
      queue.paused = request.paused;
      return { type: "done" };
    });
  },
});

/** Changes the shard's default bounds. A bound that is omitted keeps its value. */
export const setDefaultBounds = command({
  type: "setDefaultBounds",
  code: 36,
  since: introduced.queueBounds,
  keyed: false,
  fields: { maxMessages: optional(upTo(limits.maxMessages)), maxBytes: optional(upTo(limits.maxQueuedBytes)) },
  result: done,
  execute(state, request) {
    const { maxMessages = state.defaultBounds.maxMessages, maxBytes = state.defaultBounds.maxBytes } = request;
    state.transitions.note(changes.defaultBounds, maxMessages, maxBytes);
    state.defaultBounds = { maxMessages, maxBytes };
    return { type: "done" };
  },
});

export const configureCommands = [configure, pause, setDefaultBounds];

export function changeSettings(state: QueueState, queue: Queue, changed: Partial<QueueSettings>): void {
  const before = queue.settings;
  queue.settings = { ...before, ...changed };
  adjustRate(state, queue, before);
  for (const { value, mark } of hashedSettings(queue.settings)) {
    state.transitions.note(changes.configured, queue.serial, value, mark);
  }
}
