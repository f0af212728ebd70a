import type { Volume } from "./volume.ts";

/** Durable data is damaged or missing. It is repaired only from peers, never by guessing (rules D4, D7). */
export class LogDamageError extends Error {
  /** @param damage describes the damage and its location, without a full stop */
  constructor(
    readonly damage: string,
    advice = "restore the data directory from a backup or replace the node",
  ) {
    super(`${damage}: ${advice}.`);
  }
}

export class LogCorruptError extends LogDamageError {
  override name = "LogCorruptError";

  /** @param what describes the damage, without a full stop */
  constructor(
    readonly file: string,
    readonly offset: number,
    what: string,
  ) {
    super(`The log is damaged in ${file} at offset ${offset} (${what})`);
  }
}

/** No readable snapshot covers the compacted part of the log. */
export class SnapshotLostError extends LogDamageError {
  override name = "SnapshotLostError";

  /** @param damaged the group's damaged snapshot files */
  constructor(group: number, index: number, damaged: readonly string[]) {
    const why = damaged.length === 0 ? "is missing" : `is damaged (${damaged.join(", ")})`;
    super(
      `The snapshot of group ${group} that holds its entries up to ${index} ${why} and the log does not reach back to an earlier one`,
    );
  }
}

/** No readable record of this node's vote remains. The node must never vote again under its old identity (rule M1). */
export class AmnesiaError extends LogDamageError {
  override name = "AmnesiaError";

  constructor(damage: string) {
    super(
      `The node has lost its term and its vote (${damage})`,
      "replace it with `mufakat cluster replace`, and start it with an empty --data and --join",
    );
  }
}

/** A received snapshot does not match its checksum and has been discarded. */
export class SnapshotDamagedError extends Error {
  override name = "SnapshotDamagedError";
}

/** Error codes for a full disk, an exceeded quota or file size limit, and exhausted file descriptors. */
const NO_ROOM = new Set<unknown>(["ENOSPC", "EDQUOT", "EFBIG", "EMFILE", "ENFILE"]);

/** Lack of space is temporary and loses no stored data. Any other disk error is fatal (rule D9). */
export function isNoRoom(error: Error): boolean {
  return "code" in error && NO_ROOM.has(error.code);
}

/** A write failed for lack of space before anything depended on it. Unlike a failed sync, it can be retried. */
export class UnwrittenError extends Error {
  override name = "UnwrittenError";
}

/** Writes to the page cache. @returns an {@link UnwrittenError} if the disk is full, or any other error unchanged */
export function tryWrite(
  volume: Pick<Volume, "write">,
  name: string,
  at: number,
  bytes: Uint8Array,
): Error | undefined {
  try {
    volume.write(name, at, bytes);
    return undefined;
  } catch (error) {
    if (!(error instanceof Error)) return new Error(String(error));
    return isNoRoom(error) ? new UnwrittenError(error.message, { cause: error }) : error;
  }
}

/** A file was written by a newer release. */
export class LogFormatError extends Error {
  override name = "LogFormatError";

  /** @param why describes what this release does not support */
  constructor(file: string, why: string) {
    super(`The log file ${file} ${why}: start the newer release.`);
  }

  static of(file: string, found: number, known: number): LogFormatError {
    return new LogFormatError(file, `has format ${found}, but this release reads formats up to ${known}`);
  }
}

/** A snapshot was written by a newer release. */
export class SnapshotFormatError extends Error {
  override name = "SnapshotFormatError";

  constructor(file: string) {
    super(`The snapshot ${file} has a format that this release cannot read: start the newer release.`);
  }
}

/** A checkpoint database has lost data or is unusable. The next checkpoint starts a new database. */
export class DatabaseDamagedError extends Error {
  override name = "DatabaseDamagedError";
}
