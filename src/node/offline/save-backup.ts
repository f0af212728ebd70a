import { crc32 } from "node:zlib";
import type { IncomingHttpHeaders } from "node:http";
import { messageOf } from "../../core/kernel/thrown.ts";
import { assert } from "../../core/kernel/assert.ts";
import { unlessMalformed } from "../../core/kernel/bytes.ts";
import { CONTROL_GROUP, type Snapshot } from "../../core/raft/types.ts";
import { BackupError } from "../../core/wal/backup-error.ts";
import type { BackupHead } from "../../core/wal/backup-format.ts";
import { BackupReader } from "../../core/wal/backup-reader.ts";
import type { LedgerGenesis } from "../server/features/ledger/genesis.ts";
import { type HttpAnswer, httpDownload, RefusedDownload, tlsFault } from "../server/plumbing/outgoing/http-request.ts";
import type { NodeTarget } from "../server/plumbing/outgoing/node-client.ts";
import { requireWhole, UNAUDITED_HEADER } from "../server/features/backup/backup-caveats.ts";
import { forEachPiece } from "./file-pieces.ts";
import type { Progress } from "./bootstrap-cluster.ts";
import { whyLedgerHasGaps } from "./ledger-gaps.ts";
import { refuseFile, writeWholeFile } from "./partial-file.ts";
import { readEmbeddedGenesis } from "./restored-parts.ts";

export interface BackupNode extends NodeTarget {
  /** The idle timeout. Defaults to five minutes. */
  readonly silenceMs?: number;
}

/**
 * Turns the bytes of a backup into those of its file, for example by encrypting them. It must rethrow the errors of its
 * input.
 */
export type Encoder = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

type Write = (bytes: Uint8Array) => void | Promise<void>;

export interface SaveOptions extends BackupNode {
  readonly encoder?: Encoder | undefined;
  readonly file: string;
  /** Whether to overwrite an existing file. */
  readonly replaces: boolean;
}

export interface SavedBackup {
  readonly head: BackupHead;
  /** The control group's snapshot. */
  readonly snapshot: Snapshot;
  /** The file size. */
  readonly bytes: number;
  /** What the backup lacks. Some warnings come from the node's response headers, so only a download has them. */
  readonly warnings: readonly string[];
}

/** The node did not deliver a backup. */
export class NoBackupError extends Error {
  override name = "NoBackupError";

  /** @param answer the node's refusal, if any */
  constructor(
    message: string,
    readonly answer?: HttpAnswer,
  ) {
    super(message);
  }
}

const SILENCE_MS = 300_000;

/**
 * Downloads a backup to `FILE.partial`, reads it back to verify it, and then renames it to `FILE`. If `FILE` is a
 * symbolic link, this happens beside its target.
 *
 * @throws {NoBackupError} if the node delivers no backup
 * @throws {StartError} if the file cannot be written
 * @throws {BackupError} if the download is damaged
 */
export function saveBackup(options: SaveOptions, progress: Progress): Promise<SavedBackup> {
  return writeVerified(options, (write) => streamBackup(options, write, progress, options.encoder), progress);
}

/** Like {@link saveBackup}, from a stored backup instead of a node. */
export function copyBackup(
  chunks: AsyncIterable<Uint8Array>,
  target: Pick<SaveOptions, "file" | "replaces" | "encoder">,
  progress: Progress,
): Promise<SavedBackup> {
  return writeVerified(target, (write) => passThrough(chunks, write, progress, target.encoder), progress);
}

/**
 * Writes a backup to a partial file, checks it, and renames it. `fill` verifies the backup as it writes. The file is
 * then read back and compared only by checksum, because it may be encrypted to a key that is not available here.
 */
async function writeVerified(
  target: Pick<SaveOptions, "file" | "replaces">,
  fill: (write: Write) => Promise<SavedBackup>,
  progress: Progress,
): Promise<SavedBackup> {
  try {
    return await writeWholeFile(target, async (partial) => {
      let [written, read] = [0, 0];
      const saved = await fill((bytes) => {
        partial.write(bytes);
        written = crc32(bytes, written);
      });
      partial.sync();
      try {
        forEachPiece(partial.path, (piece, done, total) => {
          read = crc32(piece, read);
          progress("checking", done, total);
        });
      } finally {
        partial.requireOwn();
      }
      if (read !== written) throw new BackupError("damaged_backup", "has changed on the disk");
      return saved;
    });
  } catch (error) {
    throw refuseFile(target.file, error);
  }
}

/**
 * Downloads a backup no faster than `write` takes it. Each chunk is verified before it is written, so a damaged
 * download yields truncated output, which cannot pass for a complete backup.
 *
 * @throws {NoBackupError} if the node delivers no backup
 * @throws {BackupError} if the download is damaged
 */
export async function streamBackup(
  node: BackupNode,
  write: Write,
  progress: Progress,
  encoder?: Encoder,
): Promise<SavedBackup> {
  // The node makes a snapshot first.
  progress("waiting", 0, 1);
  let warnings: string[] = [];
  const chunks = download(node, (headers) => void (warnings = warningsOf(headers)));
  const saved = await passThrough(chunks, write, progress, encoder);
  return { ...saved, warnings: [...warnings, ...saved.warnings] };
}

/** Verifies a backup on its way to `write`. */
async function passThrough(
  chunks: AsyncIterable<Uint8Array>,
  write: Write,
  progress: Progress,
  encoder: Encoder = (plain) => plain,
): Promise<SavedBackup> {
  const reading = startReading();
  let saved: SavedBackup | undefined;
  async function* verified(): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      progress("saving", ...reading.take(chunk));
      yield chunk;
    }
    saved = reading.finish();
  }
  let bytes = 0;
  for await (const chunk of encoder(verified())) {
    await write(chunk);
    bytes += chunk.length;
  }
  assert(saved !== undefined, "an encoder reads its whole input");
  return { ...saved, bytes };
}

/** Reads the warnings from a download's response headers. */
function warningsOf(headers: IncomingHttpHeaders): string[] {
  const unaudited = headers[UNAUDITED_HEADER.toLowerCase()];
  if (typeof unaudited !== "string") return [];
  return [`the backup lacks the audit log of ${unaudited}, which could not be reached`];
}

/**
 * Verifies that a stored backup is intact and whole.
 *
 * @throws {BackupError}
 * @throws {StartError} if the file cannot be read
 */
export async function verifyStored(
  source: string | AsyncIterable<Uint8Array>,
  progress: Progress,
): Promise<SavedBackup> {
  const reading = startReading();
  if (typeof source === "string") {
    forEachPiece(source, (piece, done, total) => {
      reading.take(piece);
      progress("checking", done, total);
    });
  } else for await (const chunk of source) progress("checking", ...reading.take(chunk));
  const saved = reading.finish();
  requireWhole(saved.head);
  return saved;
}

interface Reading {
  /** @returns the bytes read so far, and an estimate of the total */
  take(chunk: Uint8Array): [bytes: number, total: number];
  finish(): SavedBackup;
}

function startReading(): Reading {
  let head: BackupHead | undefined;
  let snapshot: Snapshot | undefined;
  let total = 0;
  let bytes = 0;
  const ledgers: LedgerGenesis[] = [];
  const reader = new BackupReader({
    head: (found) => void (head = found),
    group(group, found) {
      total += found.totalBytes;
      if (group === CONTROL_GROUP) snapshot = found;
    },
    part: (part) => void (part.kind === "genesis" && ledgers.push(...readableGenesis(part.bytes))),
  });
  return {
    take(chunk) {
      reader.take(chunk);
      bytes += chunk.length;
      return [bytes, Math.max(bytes, total)];
    },
    finish() {
      reader.finish();
      assert(head !== undefined && snapshot !== undefined, "a backup that was read has a head and a group");
      const gaps = whyLedgerHasGaps(ledgers);
      return { head, snapshot, bytes, warnings: gaps === undefined ? [] : [`the backup ${gaps}`] };
    },
  };
}

/**
 * Returns nothing for a genesis that cannot be parsed. A genesis from a later release must not keep the backup from
 * being saved.
 */
function readableGenesis(bytes: Uint8Array): LedgerGenesis[] {
  return unlessMalformed(() => [readEmbeddedGenesis(bytes)]) ?? [];
}

async function* download(
  { url, token, ca, silenceMs = SILENCE_MS }: BackupNode,
  begun: (headers: IncomingHttpHeaders) => void,
): AsyncGenerator<Uint8Array, void> {
  let hasBegun = false;
  try {
    for await (const chunk of httpDownload(`${url}/cluster/backup`, { token, ca }, silenceMs, begun)) {
      hasBegun = true;
      yield chunk;
    }
  } catch (error) {
    if (error instanceof RefusedDownload) throw new NoBackupError(`${url} ${error.message}`, error.answer);
    const why = messageOf(error);
    if (hasBegun)
      throw new NoBackupError(`${url} broke off (${why}), so the backup is incomplete: see that node's log`);
    throw new NoBackupError(tlsFault(url, error) ?? `${url} does not answer, or the connection was lost: ${why}`);
  }
  if (!hasBegun) throw new NoBackupError(`${url} sent an empty reply: it is not a mufakat node`);
}
