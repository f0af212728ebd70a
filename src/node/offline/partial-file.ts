import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  lstatSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { replaceableFile, syncDirectory, unfinishedFile } from "../io/disk/durable-file.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { errorCode } from "../../core/kernel/thrown.ts";

interface Target {
  readonly file: string;
  /** Whether to overwrite an existing file. */
  readonly replaces: boolean;
}

/**
 * Gives a file its name only once `fill` has succeeded.
 *
 * @param fill writes the partial file, and syncs it
 * @throws {StartError} if the file exists
 */
export async function writeWholeFile<Result>(
  target: Target,
  fill: (partial: PartialFile) => Promise<Result>,
): Promise<Result> {
  const file = replaceableFile(target.file);
  requireNew(target);
  using partial = new PartialFile(file);
  const result = await fill(partial);
  requireNew(target);
  partial.finish(replaceableFile(file));
  syncDirectory(dirname(file));
  return result;
}

function requireNew({ file, replaces }: Target): void {
  if (replaces || !existsSync(file)) return;
  throw new StartError(`The file ${file} exists: choose another name, or replace it with --force.`);
}

/**
 * `FILE.partial`, to which a backup or an export is written. An existing file of that name may be a leftover, or belong to
 * another backup command that is still running. It is replaced only once this download has data to write, and the other
 * command then fails.
 */
export class PartialFile implements Disposable {
  readonly path: string;
  private descriptor: number | undefined;

  constructor(private readonly file: string) {
    this.path = `${file}.partial`;
    // Create the file at once, so that an unwritable directory is reported before the cluster takes its snapshots.
    if (!existsSync(this.path)) this.open();
  }

  write(bytes: Uint8Array): void {
    writeFileSync(this.open(), bytes);
  }

  sync(): void {
    fsyncSync(this.open());
  }

  /** @throws {StartError} if another backup command has replaced the partial file */
  requireOwn(): void {
    if (!this.isAt(this.path)) throw this.replaced();
  }

  /** Gives the download its final name. @throws {StartError} */
  finish(target: string): void {
    this.requireOwn();
    // First move the file to a unique name. No other command can replace it there between the ownership check and the
    // final rename.
    const taken = `${this.path}.${crypto.randomUUID().slice(0, 8)}`;
    renameSync(this.path, taken);
    const isOwn = this.isAt(taken);
    try {
      renameSync(taken, isOwn ? target : this.path);
    } finally {
      rmSync(taken, { force: true });
    }
    if (!isOwn) throw this.replaced();
  }

  [Symbol.dispose](): void {
    if (this.isAt(this.path)) rmSync(this.path, { force: true });
    if (this.descriptor !== undefined) closeSync(this.descriptor);
  }

  private open(): number {
    // Only the owner may read the file, because a backup contains session ids, which are secrets.
    return (this.descriptor ??= openSync(unfinishedFile(this.path), "wx", 0o600));
  }

  private isAt(path: string): boolean {
    if (this.descriptor === undefined) return false;
    const found = lstatSync(path, { bigint: true, throwIfNoEntry: false });
    return found?.ino === fstatSync(this.descriptor, { bigint: true }).ino;
  }

  private replaced(): StartError {
    return new StartError(`Another command is writing ${this.file}: wait for that one, or choose another name.`);
  }
}

/** Turns a system error into one that explains the problem with `file`. Returns any other error unchanged. */
export function refuseFile(file: string, error: unknown): unknown {
  const code = errorCode(error);
  if (code === undefined || code !== code.toUpperCase()) return error;
  const why = code === "ENOSPC" || code === "EDQUOT" ? "the disk is full" : code;
  return new StartError(`The file ${file} cannot be written (${why}): choose another place.`);
}
