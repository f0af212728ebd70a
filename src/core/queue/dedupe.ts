import type { Queue } from "./queue.ts";
import { DedupeRecord, type Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";

/*
 * Dedupe ids. A purge drops millions of messages in one step without touching their ids. Instead, each record stores
 * the log index at which its message last moved, and a lookup compares that with the index of the last purge.
 */

/** The message published with this id, or undefined if there is none in the window or it was dropped. */
export function publishedUnder(state: QueueState, queue: Queue, id: string): number | undefined {
  const record = queue.dedupe.get(id);
  if (record === undefined) return undefined;
  if (isValid(state, record)) return record.message;
  endWindow(state, record);
  return undefined;
}

/** Whether a message with this id would be a duplicate. Unlike {@link publishedUnder}, it changes nothing. */
export function isKnownId(state: QueueState, queue: Queue | undefined, id: string): boolean {
  const record = queue?.dedupe.get(id);
  return record !== undefined && isValid(state, record);
}

function isValid(state: QueueState, record: DedupeRecord): boolean {
  return record.serial > record.queue.deletedAt && !wasPurged(state, record);
}

export function rememberId(state: QueueState, queue: Queue, id: string, message: number): void {
  const record = new DedupeRecord(state.shard.nextSerial(), queue, id, message, 0);
  state.transitions.note(changes.dedupeAdded, record.serial, message);
  queue.dedupe.set(id, record);
  state.dedupeIds += 1;
  state.deadlines.schedule(record, state.nowMs + queue.settings.dedupeWindowMs);
  if (state.rules.purgeForgetsDedupeIds) makePurgeable(state, record, "live");
}

/** Removes an id, so that the next message with it is not a duplicate. */
export function forgetId(state: QueueState, record: DedupeRecord): void {
  state.transitions.note(changes.dedupeRemoved, record.serial);
  record.queue.dedupe.delete(record.id);
  state.dedupeIds -= 1;
  if (record.part !== undefined) state.purgeable.remove(record);
  state.touched.add(record.queue);
}

/**
 * Updates the message's dedupe record after a requeue, dead-lettering or redrive, so that purges treat it correctly.
 */
export function noteMove(state: QueueState, { number }: Message, part: "live" | "dead"): void {
  const record = state.purgeable.get(number);
  if (record === undefined) return;
  record.part = part;
  record.sinceIndex = state.shard.appliedIndex;
}

/**
 * Updates the dedupe record of an acked message. Its id then stays until the dedupe window ends, even after a purge.
 */
export function noteAck(state: QueueState, { number }: Message): void {
  const record = state.purgeable.get(number);
  if (record === undefined) return;
  state.purgeable.remove(record);
  record.part = undefined;
}

/** Records the log index of a purge of the queue's live or dead messages, which invalidates their dedupe ids. */
export function notePurge(
  { rules, shard: { appliedIndex } }: QueueState,
  { purgedAt }: Queue,
  part: "live" | "dead",
): void {
  // Snapshots without this capability omit `purgedAt`, so setting it there would make restored replicas diverge.
  if (rules.purgeForgetsDedupeIds) purgedAt[part] = appliedIndex;
}

/** Removes the dedupe id of a message that was dropped individually. */
export function forgetIdOf(state: QueueState, { number }: Message): void {
  const record = state.purgeable.get(number);
  if (record !== undefined) endWindow(state, record);
}

/** Makes a new or restored record subject to purges. */
export function makePurgeable(
  state: QueueState,
  record: DedupeRecord,
  part: "live" | "dead",
  sinceIndex?: number,
): void {
  record.part = part;
  record.sinceIndex = sinceIndex ?? state.shard.appliedIndex;
  state.purgeable.add(record);
}

/** Whether a purge has dropped the record's message. Messages in flight survive a purge. */
function wasPurged(state: QueueState, { part, sinceIndex, queue, message }: DedupeRecord): boolean {
  return part !== undefined && sinceIndex < queue.purgedAt[part] && !state.inFlight.has(message);
}

function endWindow(state: QueueState, record: DedupeRecord): void {
  state.deadlines.cancel(record);
  forgetId(state, record);
}
