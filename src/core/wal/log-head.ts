import type { ByteWriter } from "../kernel/bytes.ts";
import type { GroupId } from "../raft/types.ts";
import type { EntryLog, GroupState } from "./entry-log.ts";
import { writeExtent, writeHardState, writeOldestSegment } from "./record-codec.ts";
import type { LogRecord } from "./records.ts";

/**
 * A group with few live entries has them copied into the next segment once its oldest entry is this many segments old.
 */
const HELD_SEGMENTS = 4;
/** The maximum payload copied forward into one new segment. */
const MAX_CARRIED_BYTES = 256 * 1024;

/**
 * Writes the *head* of a flush: records that repeat every group's hard state, compaction point and last index, so that
 * these do not depend on earlier segments (rule D6). Configurations are not repeated: the snapshot has those up to the
 * compaction point, and later configurations are log entries.
 *
 * @returns the offset at which to patch in the number of the oldest needed segment
 */
export function writeLogHead(unit: ByteWriter, log: EntryLog): number {
  const at = writeOldestSegment(unit);
  for (const [group, { hardState, start, positions }] of log.groups) {
    writeHardState(unit, group, hardState);
    writeExtent(unit, group, start, positions.lastIndex);
  }
  return at;
}

/**
 * The oldest segment with an entry that is still needed once `records` are durable, or Infinity if there is none.
 * Truncations in `records` are not taken into account.
 */
export function oldestNeeded(log: EntryLog, records: readonly LogRecord[], carried: readonly LogRecord[]): number {
  let oldest = Number.POSITIVE_INFINITY;
  for (const [group, { start }] of log.groups) {
    if (carried.some((record) => record.group === group)) continue;
    let index = start.index;
    for (const record of records) {
      if (record.type === "logStart" && record.group === group)
        index = record.keepsRest ? record.point.index : Number.POSITIVE_INFINITY;
    }
    oldest = Math.min(oldest, log.segmentAfter(group, index) ?? Number.POSITIVE_INFINITY);
  }
  return oldest;
}

/**
 * Builds records that copy live entries into the next segment, for the groups whose entries keep old segments from
 * being deleted. Each copy is a truncation followed by the same entries, which leaves the log unchanged. This function
 * skips groups that `records` write to, and groups with too much data, which need a snapshot instead.
 */
export function carriedForward(log: EntryLog, records: readonly LogRecord[], segment: number): LogRecord[] {
  const carried: LogRecord[] = [];
  let left = MAX_CARRIED_BYTES;
  for (const [group, state] of log.groups) {
    const held = log.segmentAfter(group, state.start.index);
    if (held === undefined || segment - held < HELD_SEGMENTS) continue;
    if (records.some((record) => record.group === group)) continue;
    const bytes = carry(log, group, state, left, carried);
    left -= bytes;
  }
  return carried;
}

function carry(log: EntryLog, group: GroupId, state: GroupState, maxBytes: number, carried: LogRecord[]): number {
  const from = state.start.index + 1;
  const to = state.positions.lastIndex;
  // Each entry counts as at least one byte, so this many entries exceed `maxBytes` and need not be read.
  if (to - from >= maxBytes) return 0;
  const entries = log.read(group, from, to, maxBytes);
  const bytes = entries.reduce((sum, { payload }) => sum + payload.length + 1, 0);
  if (entries.length < to - from + 1 || bytes > maxBytes) return 0;
  carried.push({ type: "truncate", group, fromIndex: from }, { type: "entries", group, entries });
  return bytes;
}
