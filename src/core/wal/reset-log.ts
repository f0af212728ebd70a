import { ByteWriter } from "../kernel/bytes.ts";
import { asError } from "../kernel/thrown.ts";
import type { GroupId, HardState } from "../raft/types.ts";
import { EntryLog } from "./entry-log.ts";
import { type FlushId, UNIT_HEAD_BYTES, alignUnit, sealUnit } from "./frame.ts";
import { writeLogHead } from "./log-head.ts";
import { writeReset } from "./record-codec.ts";
import { SEGMENT_HEAD_BYTES, type Segment, encodeSegmentHead, segmentName } from "./segment.ts";
import { SegmentPool } from "./segment-pool.ts";
import type { Volume } from "./volume.ts";

export interface ResetDependencies {
  readonly volume: Volume;
  readonly identity: () => number;
  readonly segmentBytes: number;
  readonly pathOf: (name: string) => string;
  readonly hardStates: ReadonlyMap<GroupId, HardState>;
  /** The existing segments. Those after `lastUsed` are blank. */
  readonly numbers: readonly number[];
  readonly lastUsed: number;
  /** The first flush's sequence number, higher than any written before. */
  readonly sequence: number;
}

/** A durable log without entries, in a segment after all previously used ones. */
export interface EmptyLog {
  readonly entries: EntryLog;
  readonly pool: SegmentPool;
  readonly segment: Segment;
  readonly end: number;
  readonly flush: FlushId;
}

/** @param empty undefined if and only if there is an error */
type ResetDone = (error: Error | undefined, empty: EmptyLog | undefined) => void;

/**
 * Starts an empty log after a damaged one, which is left untouched. The switch is atomic: a restart finds the damaged
 * log until the single frame written here is durable, and ignores the damaged log afterwards.
 */
export function resetLog(deps: ResetDependencies, done: ResetDone): void {
  const { volume, identity, segmentBytes, numbers, lastUsed, hardStates } = deps;
  const blank = numbers
    .filter((number) => number > lastUsed)
    .map((number) => ({ number, name: segmentName(number) }))
    .map(({ number, name }) => ({ number, name, bytes: volume.size(name), salt: identity() }));
  const entries = new EntryLog(volume, deps.pathOf);
  for (const [group, hardState] of hardStates) entries.absorbHardState(group, hardState);
  const unit = new ByteWriter();
  unit.skip(UNIT_HEAD_BYTES);
  writeReset(unit);
  const oldestAt = writeLogHead(unit, entries);
  unit.skip(alignUnit(unit.length) - unit.length);
  // Reuse the blank segments, because a full disk has no space for new ones. Their headers may be damaged.
  writeHeads(volume, [...blank], (failure) => {
    if (failure !== undefined) {
      done(failure, undefined);
      return;
    }
    const nextNumber = Math.max(0, ...numbers) + 1;
    const pool = new SegmentPool({ volume, segmentBytes, identity, blank, nextNumber });
    pool.demand((error) => {
      if (error !== undefined) {
        done(error, undefined);
        return;
      }
      pool.take(unit.length, true, (refusal, segment) => {
        if (segment === undefined) {
          done(refusal ?? new Error("no segment"), undefined);
          return;
        }
        unit.patchU32(oldestAt, segment.number);
        entries.addSegment(segment);
        writeFirst(deps, unit.written(), { entries, pool, segment }, done);
      });
    });
  });
}

function writeHeads(volume: Volume, segments: Segment[], done: (error?: Error) => void): void {
  const segment = segments.pop();
  if (segment === undefined) {
    done();
    return;
  }
  writeDurably(volume, segment.name, 0, encodeSegmentHead(segment), (error) => {
    if (error !== undefined) done(error);
    else writeHeads(volume, segments, done);
  });
}

function writeFirst(
  { volume, sequence }: ResetDependencies,
  unit: Uint8Array,
  log: Pick<EmptyLog, "entries" | "pool" | "segment">,
  done: ResetDone,
): void {
  const { segment } = log;
  const flush = sealUnit(unit, segment, SEGMENT_HEAD_BYTES, sequence, { sequence: sequence - 1, crc: 0 });
  writeDurably(volume, segment.name, SEGMENT_HEAD_BYTES, unit, (error) => {
    if (error !== undefined) done(error, undefined);
    else done(undefined, { ...log, end: SEGMENT_HEAD_BYTES + unit.length, flush });
  });
}

function writeDurably(
  volume: Volume,
  name: string,
  offset: number,
  bytes: Uint8Array,
  done: (error?: Error) => void,
): void {
  try {
    volume.write(name, offset, bytes);
  } catch (error) {
    done(asError(error));
    return;
  }
  volume.sync(name, done);
}
