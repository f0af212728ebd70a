import { hashText } from "../kernel/hash-table.ts";
import { name, varint } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { levelOfMessages } from "./attributes.ts";
import { changeQueue, command } from "./command.ts";
import { hashMessage, schedule as scheduleField } from "./fields.ts";
import { intervalMsOf } from "./intervals.ts";
import { checkRoomForSchedule, publishNew } from "./publish.ts";
import { counted, done } from "../tenant/results.ts";
import { findLive } from "./single.ts";
import { changes } from "../tenant/transitions.ts";
import type { Schedule } from "./types.ts";
import { introduced } from "../migrate/introduced.ts";

/**
 * Creates or replaces a schedule. Scheduled times (*instants*) before `wallMs`, the sender's wall time, do not fire.
 *
 * A replacement keeps the last firing, so that no instant fires twice. It also keeps the start time, unless the cron
 * expression or zone changes. Otherwise an application that sets its schedules on every start would lose an instant
 * that had just passed and not fired yet.
 */
export const setSchedule = command({
  type: "setSchedule",
  code: 10,
  keyed: true,
  fields: { queue: name, wallMs: varint, schedule: scheduleField },
  levelOf: ({ schedule }) => levelOfSchedule(schedule),
  result: done,
  // Omit `wallMs` from the fingerprint, because it differs in a retry.
  fingerprint(hash, { queue, schedule: { id, cron, zone, missed, overlap, message } }) {
    hash.text(queue).text(id).text(cron).text(zone).text(missed);
    if (overlap !== undefined) hash.text(overlap);
    return hashMessage(hash, { ...message, dedupeId: undefined });
  },
  execute: (state, { queue: key, schedule, wallMs }) =>
    changeQueue(state, key, (queue) => {
      const known = queue.schedules.get(schedule.id);
      if (known === undefined && queue.schedules.size >= state.limits.maxSchedulesPerQueue) {
        return limitReached("maxSchedulesPerQueue");
      }
      state.transitions.note(changes.scheduled, queue.serial, hashText(schedule.id), hashText(schedule.cron));
      state.scheduled.add(queue);
      const keepsTime =
        state.rules.scheduleKeepsStart && known !== undefined && hasSameInstants(known.schedule, schedule);
      const setAtMs = keepsTime ? Math.min(known.setAtMs, wallMs) : wallMs;
      const { lastMessage = 0, skipped = 0 } = (schedule.overlap && known) ?? {};
      queue.schedules.set(schedule.id, { schedule, setAtMs, firedAtMs: known?.firedAtMs ?? 0, lastMessage, skipped });
      return { type: "done" };
    }),
});

/** The feature level that every node needs before the schedule may be stored. */
export function levelOfSchedule({ cron, overlap, message }: Schedule): number {
  const isPlain = overlap === undefined && intervalMsOf(cron) === undefined;
  return Math.max(isPlain ? 0 : introduced.intervalSchedules, levelOfMessages([message]));
}

function hasSameInstants(a: Schedule, b: Schedule): boolean {
  return a.cron === b.cron && a.zone === b.zone;
}

export const removeSchedule = command({
  type: "removeSchedule",
  code: 11,
  keyed: true,
  fields: { queue: name, id: name },
  result: counted,
  execute: (state, { queue: key, id }) =>
    changeQueue(state, key, (queue) => {
      state.transitions.note(changes.unscheduled, queue.serial, hashText(id));
      const count = queue.schedules.delete(id) ? 1 : 0;
      if (queue.schedules.size === 0) state.scheduled.delete(queue);
      return { type: "counted", count };
    }),
});

/**
 * Publishes the message for one scheduled time, or *instant*, unless it or a later one has fired (rule T3). Otherwise
 * two successive leaders could publish the same instant twice. The leader computes the instants, because the state
 * machine has no calendar.
 *
 * An instant that `overlap` skips counts as fired. Otherwise it would fire late, once the last message has ended.
 */
const fireSchedule = command({
  type: "fireSchedule",
  code: 12,
  keyed: false,
  fields: { queue: name, id: name, instantMs: varint },
  result: counted,
  execute: (state, { queue: key, id, instantMs }) =>
    changeQueue(state, key, (queue) => {
      const record = queue.schedules.get(id);
      if (record === undefined || instantMs <= record.firedAtMs) return { type: "counted", count: 0 };
      if (record.lastMessage > 0 && findLive(state, queue, record.lastMessage) !== undefined) {
        record.firedAtMs = instantMs;
        record.skipped += 1;
        state.transitions.note(changes.instantSkipped, queue.serial, record.lastMessage, instantMs);
        return { type: "counted", count: 0 };
      }
      const message = { ...record.schedule.message, dedupeId: undefined };
      const refusal = checkRoomForSchedule(state, message, queue);
      if (refusal !== undefined) return refusal;
      record.firedAtMs = instantMs;
      const number = publishNew(state, queue, message, instantMs);
      if (record.schedule.overlap !== undefined) record.lastMessage = number;
      record.skipped = 0;
      state.transitions.note(changes.fired, queue.serial, number, instantMs);
      return { type: "counted", count: 1 };
    }),
});

/**
 * Resets times written by a clock that was ahead. Otherwise a leader that is a year ahead for a minute would stop an
 * hourly job for a year.
 */
const correctSchedule = command({
  type: "correctSchedule",
  code: 13,
  since: introduced.queueCorrections,
  keyed: false,
  fields: {
    queue: name,
    id: name,
    /** The last firing that the leader saw. The command does nothing if that has changed. */
    firedAtMs: varint,
    /** The latest scheduled time at or before `wallMs`, or 0 if there is none. */
    lastMs: varint,
    /** The leader's wall time. */
    wallMs: varint,
  },
  result: counted,
  execute: (state, { queue: key, id, firedAtMs, lastMs, wallMs }) =>
    changeQueue(state, key, (queue) => {
      const record = queue.schedules.get(id);
      if (record?.firedAtMs !== firedAtMs) return { type: "counted", count: 0 };
      record.setAtMs = Math.min(record.setAtMs, wallMs);
      record.firedAtMs = Math.min(firedAtMs, lastMs);
      state.transitions.note(changes.scheduleCorrected, queue.serial, record.setAtMs, record.firedAtMs);
      return { type: "counted", count: 1 };
    }),
});

export const scheduleCommands = [setSchedule, removeSchedule, fireSchedule, correctSchedule];
