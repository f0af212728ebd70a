import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { StartError } from "../../core/kernel/start-error.ts";
import { errorCode } from "../../core/kernel/thrown.ts";

const PIECE_BYTES = 256 * 1024;

/**
 * Reads a backup file sequentially in chunks.
 *
 * @param take receives each chunk, which is valid only during the call
 * @throws {StartError} if the file cannot be read
 */
export function forEachPiece(file: string, take: (bytes: Uint8Array, done: number, total: number) => void): void {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(file, "r");
    const { size } = fstatSync(descriptor);
    const piece = new Uint8Array(PIECE_BYTES);
    for (let done = 0; ;) {
      const count = readSync(descriptor, piece, 0, PIECE_BYTES, null);
      if (count === 0) return;
      done += count;
      take(piece.subarray(0, count), done, Math.max(size, done));
    }
  } catch (error) {
    const code = errorCode(error);
    // Rethrow all but system errors. Their codes are upper case, and mufakat's own are lower case.
    if (code === undefined || code !== code.toUpperCase()) throw error;
    const why = code === "ENOENT" ? "there is no such file" : code;
    throw new StartError(`The backup ${file} cannot be read (${why}): name another file.`);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
