import { closeSync, existsSync, fsyncSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterDeath, type ApplyJournal, type Suspect } from "../../engine/consensus/apply-journal.ts";
import type { GroupId } from "../../../core/raft/types.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import { copiesOnWrite, overwriteInPlace } from "./copy-on-write.ts";
import { parseObject } from "./directory-identity.ts";
import { readFileIfThere, writeFileDurably } from "./durable-file.ts";

/**
 * The *mark* is a file that records which entries are being applied. It is overwritten in place without a sync, because
 * the page cache survives a process crash.
 */
export const MARK_FILE = "applying";
/** Lists the entries that crashed this program version. An operator can delete it to let the same version retry. */
export const SUSPECTS_FILE = "suspects.json";

export interface ApplyJournalOptions {
  /** The program version. Another version may be able to apply an entry that crashes this one. */
  readonly program: string;
  /** Called once if a file cannot be written. Uncatchable crashes are then not counted. */
  readonly onError: (error: unknown) => void;
}

/**
 * The record of the entries being applied is 32 little-endian bytes at the start of a one-page file. A JSON header at
 * offset 64 holds the values that are constant while a process runs.
 *
 *     0  u32  0x4b52414d "MARK"
 *     4  u32  1: applying, 0: idle
 *     8  u32  group
 *    16  f64  first entry
 *    24  f64  last entry
 */
const MARK_BYTES = 32;
const HEADER_AT = 64;
const FILE_BYTES = 4096;
const MAGIC = 0x4b52414d;
/** The delay before another attempt to create `MARK_FILE` on a full disk. */
const RETRY_MS = 10_000;

interface ApplyMark {
  readonly group: GroupId;
  readonly from: number;
  readonly to: number;
}

/** An {@link ApplyJournal} in a node's data directory. */
export class ApplyJournalFile implements ApplyJournal {
  private readonly suspects: Map<GroupId, Suspect>;
  private readonly path: string;
  /** The descriptor of `MARK_FILE`. Undefined if the disk had no space for that file. */
  private descriptor: number | undefined;
  private readonly bytes = new Uint8Array(FILE_BYTES);
  private readonly mark = new DataView(this.bytes.buffer);
  private hasReported = false;
  private retryAtMs = 0;

  /**
   * Counts a crash if the previous process died while applying.
   * @param directory used only by this process
   */
  constructor(
    private readonly directory: string,
    private readonly options: ApplyJournalOptions,
  ) {
    this.suspects = readSuspects(join(directory, SUSPECTS_FILE), options.program);
    this.path = join(directory, MARK_FILE);
    const header = JSON.stringify({ program: options.program, boot: bootId() });
    const found = readMark(this.path, header);
    if (found !== undefined) this.count(found.group, found.from, found.to);
    this.mark.setUint32(0, MAGIC, true);
    new TextEncoder().encodeInto(header, this.bytes.subarray(HEADER_AT));
    this.open();
  }

  suspect(group: GroupId): Suspect | undefined {
    return this.suspects.get(group);
  }

  begin(group: GroupId, from: number, to: number): void {
    const { mark } = this;
    if (this.descriptor === undefined && performance.now() >= this.retryAtMs) this.open();
    mark.setUint32(4, 1, true);
    mark.setUint32(8, group, true);
    mark.setFloat64(16, from, true);
    mark.setFloat64(24, to, true);
    this.writeMark();
  }

  end(): void {
    this.mark.setUint32(4, 0, true);
    this.writeMark();
  }

  threw(group: GroupId, index: number, error: string): Suspect {
    const suspect = this.count(group, index, index, error);
    this.end();
    return suspect;
  }

  cleared(group: GroupId): void {
    this.suspects.delete(group);
    this.guarded(() => this.writeSuspects());
  }

  close(): void {
    this.retryAtMs = Number.POSITIVE_INFINITY;
    this.release();
  }

  private release(): void {
    if (this.descriptor !== undefined) closeSync(this.descriptor);
    this.descriptor = undefined;
  }

  private count(group: GroupId, from: number, to: number, error?: string): Suspect {
    const suspect = afterDeath(this.suspects.get(group), from, to, error);
    this.suspects.set(group, suspect);
    this.guarded(() => this.writeSuspects());
    return suspect;
  }

  /** Writes and syncs the whole page, so its disk space is allocated before it is needed. */
  private open(): void {
    this.retryAtMs = performance.now() + RETRY_MS;
    try {
      this.descriptor = openOrCreate(this.path);
      writeSync(this.descriptor, this.bytes, 0, FILE_BYTES, 0);
      fsyncSync(this.descriptor);
    } catch (error) {
      if (!(error instanceof Error) || !isNoRoom(error)) throw error;
      this.dropMark(error);
    }
  }

  private writeMark(): void {
    if (this.descriptor === undefined) return;
    try {
      writeSync(this.descriptor, this.bytes, 0, MARK_BYTES, 0);
    } catch (error) {
      this.dropMark(error);
    }
  }

  /**
   * Deletes `MARK_FILE` when it cannot be updated. Otherwise the next crash would be blamed on an entry applied long
   * ago.
   */
  private dropMark(error: unknown): void {
    this.release();
    this.guarded(() => rmSync(this.path, { force: true }));
    this.report(error);
  }

  private writeSuspects(): void {
    const path = join(this.directory, SUSPECTS_FILE);
    if (this.suspects.size === 0) rmSync(path, { force: true });
    else writeFileDurably(path, encodeSuspects(this.suspects, this.options.program));
  }

  /** The journal is only a diagnostic, so failing to write it must not stop the node. */
  private guarded(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.report(error);
    }
  }

  private report(error: unknown): void {
    if (!this.hasReported) this.options.onError(error);
    this.hasReported = true;
  }
}

function openOrCreate(path: string): number {
  if (existsSync(path)) return openSync(path, "r+");
  const descriptor = openSync(path, "w+", 0o600);
  if (copiesOnWrite(dirname(path))) overwriteInPlace(descriptor);
  return descriptor;
}

/** The entries being applied when the previous process died, if it ran the same version since the same boot. */
function readMark(path: string, header: string): ApplyMark | undefined {
  if (!existsSync(path)) return undefined;
  const found = new Uint8Array(FILE_BYTES);
  found.set(readFileSync(path).subarray(0, FILE_BYTES));
  const mark = new DataView(found.buffer);
  if (mark.getUint32(0, true) !== MAGIC || mark.getUint32(4, true) !== 1 || textAt(found) !== header) return undefined;
  return { group: mark.getUint32(8, true), from: mark.getFloat64(16, true), to: mark.getFloat64(24, true) };
}

function textAt(page: Uint8Array): string {
  const end = page.indexOf(0, HEADER_AT);
  return new TextDecoder().decode(page.subarray(HEADER_AT, end < 0 ? page.length : end));
}

/** Changes at every boot. Empty if the operating system has no boot id. */
function bootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return "";
  }
}

function encodeSuspects(suspects: ReadonlyMap<GroupId, Suspect>, program: string): string {
  const list = [...suspects].map(([group, suspect]) => ({ group, ...suspect }));
  return `${JSON.stringify({ program, suspects: list }, undefined, 2)}\n`;
}

/** Ignores a file that is malformed or from another program version. At worst an entry is retried. */
function readSuspects(path: string, program: string): Map<GroupId, Suspect> {
  const found = new Map<GroupId, Suspect>();
  const value = parseObject(readFileIfThere(path) ?? "");
  if (value?.["program"] !== program || !Array.isArray(value["suspects"])) return found;
  for (const item of value["suspects"] as unknown[]) {
    const { group, from, to, deaths, error } = (item ?? {}) as Record<string, unknown>;
    if (!isCount(group) || !isCount(from) || !isCount(to) || !isCount(deaths)) continue;
    found.set(group, { from, to, deaths, error: typeof error === "string" ? error : undefined });
  }
  return found;
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
