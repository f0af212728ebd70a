import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from "node:fs";
import { basename, join, relative, sep } from "node:path";
import type { Prng } from "../../src/core/kernel/prng.ts";

/** The folders of a data directory that hold the log and the snapshots. */
const PLACES = ["wal", "snapshots"] as const;
/** Matches the second copy of terms and votes, which is stored apart from the log. */
const HARD_STATE = /hard-state/;
/** How far past a file's used part a bit may flip. There it looks like the start of a write. */
const BEYOND_BYTES = 4_096;

/** Picks a file of a stopped node: usually a log segment, otherwise a snapshot or the hard state copy. */
export function fileFor(directory: string, prng: Prng): string | undefined {
  const files = filesIn(directory);
  const groups = [
    files.filter((path) => within(directory, path, "wal") && !HARD_STATE.test(path)),
    files.filter((path) => within(directory, path, "snapshots")),
    files.filter((path) => HARD_STATE.test(basename(path))),
  ].filter((group) => group.length > 0);
  const group = prng.chance(0.5) ? groups[0] : groups[prng.int(Math.max(1, groups.length))];
  if (group === undefined || group.length === 0) return undefined;
  // Usually weight files by used bytes, because preallocated segments hold only a header or nothing.
  const used = group.map((path) => ({ path, bytes: usedBytes(path) })).filter(({ bytes }) => bytes > 0);
  if (used.length === 0) return undefined;
  if (prng.chance(0.3)) return prng.pick(used).path;
  let at = prng.int(used.reduce((sum, { bytes }) => sum + bytes, 0));
  return used.find(({ bytes }) => (at -= bytes) < 0)?.path;
}

/** @returns a description of the damage */
export function flipBits(path: string, prng: Prng): string {
  const bits = 1 + prng.int(3);
  const size = statSync(path).size;
  const range = Math.min(size, usedBytes(path) + (prng.chance(0.1) ? BEYOND_BYTES : 0));
  const places: number[] = [];
  const file = openSync(path, "r+");
  const byte = Buffer.alloc(1);
  for (let i = 0; i < bits; i++) {
    const at = prng.int(range);
    readSync(file, byte, 0, 1, at);
    byte[0] = (byte[0] ?? 0) ^ (1 << prng.int(8));
    writeSync(file, byte, 0, 1, at);
    places.push(at);
  }
  closeSync(file);
  return `${bits} bits of ${basename(path)} at ${places.join(", ")}`;
}

export function truncateFile(path: string, prng: Prng): string {
  const length = prng.int(usedBytes(path));
  truncateSync(path, length);
  return `${basename(path)} was truncated to ${length}`;
}

export function loseFile(path: string): string {
  rmSync(path);
  return `${basename(path)} was deleted`;
}

/** Deletes the log, the snapshots and the hard state, but keeps the node's identity. */
export function loseEverything(directory: string): string {
  const lost = filesIn(directory).filter((path) => {
    return HARD_STATE.test(basename(path)) || PLACES.some((place) => within(directory, path, place));
  });
  for (const path of lost) rmSync(path);
  return `${lost.length} log, snapshot and hard state files were deleted`;
}

function within(directory: string, path: string, place: string): boolean {
  return relative(directory, path).startsWith(place + sep);
}

function filesIn(directory: string): string[] {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .toSorted();
}

/** Returns the file's length without trailing zeros. */
function usedBytes(path: string): number {
  return readFileSync(path).findLastIndex((byte) => byte !== 0) + 1;
}
