import type { Prng } from "../../core/kernel/prng.ts";
import { runAtOnce } from "../../core/kernel/steps.ts";
import { LogDamageError } from "../../core/wal/errors.ts";
import { MARK_BYTES, readMark } from "../../core/wal/frame.ts";
import { HARD_STATE_FILE, HardStateCopy } from "../../core/wal/hard-state-copy.ts";
import { type Scan, scanLog } from "../../core/wal/scan.ts";
import type { MemorySnapshotFiles } from "../fakes/memory-snapshot-files.ts";
import { type MemoryVolume, SECTOR_BYTES } from "../fakes/memory-volume.ts";

/** Damage done to a stopped node's files. */
export interface DiskCorruption {
  readonly file: string;
  readonly how: string;
}

/**
 * Corrupts a node's disk in a detectable way. Spares one of the two copies of the hard state. Also spares the last
 * flush if no mark of completion follows it, because damage there is indistinguishable from a torn write.
 *
 * @returns undefined if nothing can be damaged
 */
export function corruptDisk(
  random: Prng,
  log: MemoryVolume,
  votes: MemoryVolume,
  snapshots: MemorySnapshotFiles,
): DiskCorruption | undefined {
  if (random.chance(0.3)) return corruptSnapshots(random, snapshots);
  const scan = scanOf(log);
  const copy = HardStateCopy.open(votes).found;
  if (scan?.last === undefined || copy === undefined) return undefined;
  // A crash during a write may have torn a slot in the second copy of the votes. The log must then stay intact.
  const corruptsVotes = !copy.isNewest || random.chance(0.2);
  // Corrupt only durable files. If the evidence of the damage or the intact copy were only in the page cache, a power
  // cut would leave a log that ends at the damage and merely looks torn.
  if (!log.isDurable || !(corruptsVotes || votes.isDurable)) return undefined;
  if (corruptsVotes) return corruptVotes(random, votes);
  return random.chance(0.6) ? flipBit(random, log, scan) : loseMore(random, log, scan);
}

/**
 * Corrupts the log and deletes the copy of the votes. The remaining log reveals the damage, and either has the last
 * vote or reveals that it is missing.
 *
 * @returns undefined if nothing can be damaged
 */
export function corruptLogAndVotes(random: Prng, log: MemoryVolume, votes: MemoryVolume): DiskCorruption | undefined {
  const scan = scanOf(log);
  if (scan?.last === undefined || !log.isDurable) return undefined;
  const done = flipBit(random, log, scan);
  if (done === undefined) return undefined;
  for (const name of votes.list()) votes.lose(name);
  return { file: done.file, how: `${done.how}, and the votes are lost` };
}

/** Flips a bit in one snapshot or in all of them. The latter forces the node to reset its log. */
function corruptSnapshots(random: Prng, files: MemorySnapshotFiles): DiskCorruption | undefined {
  const names = files
    .list()
    .filter((name) => files.size(name) > 0)
    .toSorted();
  if (names.length === 0) return undefined;
  const chosen = random.chance(0.5) ? names : [random.pick(names)];
  for (const name of chosen) {
    const at = random.int(files.size(name));
    const [byte = 0] = files.read(name, at, 1);
    files.damage(name, at, Uint8Array.of(byte ^ (1 << random.int(8))));
  }
  return { file: chosen.join(", "), how: "a bit flips" };
}

function scanOf(log: MemoryVolume): Scan | undefined {
  try {
    return runAtOnce(scanLog({ volume: log, pathOf: (name) => name, onFrame: () => {} }));
  } catch (error) {
    if (error instanceof LogDamageError) return undefined;
    throw error;
  }
}

function corruptVotes(random: Prng, votes: MemoryVolume): DiskCorruption {
  const bytes = votes.size(HARD_STATE_FILE);
  if (random.chance(0.3)) {
    votes.lose(HARD_STATE_FILE);
    return { file: HARD_STATE_FILE, how: "is lost" };
  }
  const bit = random.int(bytes * 8);
  votes.flipBit(HARD_STATE_FILE, bit);
  return { file: HARD_STATE_FILE, how: `bit ${bit} flips` };
}

function usedBytes(log: MemoryVolume, name: string): number {
  return log.read(name, 0, log.size(name)).findLastIndex((byte) => byte !== 0) + 1;
}

/** Flips a bit anywhere in the used part of the log, except in a last flush that is not marked as complete. */
function flipBit(random: Prng, log: MemoryVolume, { segments, last, end }: Scan): DiskCorruption | undefined {
  const segment = random.pick(segments);
  const isLast = segment.number === last?.segment.number;
  const isMarked = isLast && readMark(log.read(segment.name, end, MARK_BYTES), 0, segment) !== undefined;
  const limit = isLast ? (isMarked ? end : last.offset + MARK_BYTES) : usedBytes(log, segment.name);
  if (limit === 0) return undefined;
  const bit = random.int(limit * 8);
  log.flipBit(segment.name, bit);
  return { file: segment.name, how: `bit ${bit} flips` };
}

/** Deletes or truncates a segment, or overwrites a sector with zeros or with another sector. */
function loseMore(random: Prng, log: MemoryVolume, { segments, last }: Scan): DiskCorruption | undefined {
  const lastNumber = last?.segment.number ?? 0;
  const before = segments.filter(({ number }) => number < lastNumber);
  if (before.length > 0 && random.chance(0.4)) {
    const { name } = random.pick(before);
    log.lose(name);
    return { file: name, how: "is lost" };
  }
  if (random.chance(0.3)) {
    const { name } = random.pick(segments);
    const size = random.int(log.size(name));
    log.cut(name, size);
    return { file: name, how: `is truncated to ${size} bytes` };
  }
  const { name, number } = random.pick([...before, ...segments.filter((each) => each.number === lastNumber)]);
  // Never destroy both the last flush and the mark that says it completed.
  const limit = number === lastNumber ? (last?.offset ?? 0) : usedBytes(log, name);
  const sectors = Math.floor(limit / SECTOR_BYTES);
  if (sectors === 0) return undefined;
  const at = random.int(sectors) * SECTOR_BYTES;
  const isMisdirected = random.chance(0.5);
  const from = random.int(Math.floor(log.size(name) / SECTOR_BYTES)) * SECTOR_BYTES;
  log.damage(name, at, isMisdirected ? log.read(name, from, SECTOR_BYTES) : new Uint8Array(SECTOR_BYTES));
  return { file: name, how: isMisdirected ? `offset ${at} reads as ${from}` : `offset ${at} reads as zeros` };
}
