/** Writes binary output to standard output, a pipe or a device, none of which can be replaced like a file. */
import { type BigIntStats, closeSync, fstatSync, openSync, statSync, writeFileSync } from "node:fs";
import { isatty } from "node:tty";
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import type { CliContext } from "../../context.ts";

export interface OutputStream extends Disposable {
  readonly isStandard: boolean;
  readonly isTerminal: boolean;
  /** Resolves to true when the reader has taken the bytes, or to false if the reader has closed the stream. */
  write(bytes: Uint8Array): Promise<boolean>;
}

/**
 * Opens the path as a stream. Opening a named pipe waits for its reader.
 *
 * @returns undefined unless the path is standard output, a pipe or a device
 */
export function openOutputStream(context: CliContext, path: string): OutputStream | undefined {
  if (isStandardOutput(path)) {
    return {
      isStandard: true,
      isTerminal: context.process.stdout.isTTY === true,
      write(bytes) {
        context.outputBytes(bytes);
        return context.outputTaken();
      },
      [Symbol.dispose]() {},
    };
  }
  const found = statOf(path);
  if (found === undefined || !(found.isFIFO() || found.isCharacterDevice())) return undefined;
  const descriptor = openSync(path, "w");
  return {
    isStandard: false,
    isTerminal: isatty(descriptor),
    async write(bytes) {
      try {
        writeFileSync(descriptor, bytes);
        return true;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "EPIPE") return false;
        throw error;
      }
    },
    [Symbol.dispose]: () => closeSync(descriptor),
  };
}

/** Whether the path is `-` or another name of standard output, such as /dev/stdout. */
export function isStandardOutput(path: string): boolean {
  if (path === STANDARD_STREAM || path === "/dev/stdout") return true;
  const found = statOf(path);
  if (found === undefined) return false;
  const own = statOf(1);
  // A device such as /dev/null does not count, because unrelated outputs can both point to it.
  return found.dev === own?.dev && found.ino === own.ino && !found.isCharacterDevice();
}

/** Returns undefined for an unusable path or descriptor. The caller reports the error when it tries to write there. */
function statOf(file: string | number): BigIntStats | undefined {
  try {
    // The file ids of NTFS exceed the precision of a number, so neighbouring files would compare as equal.
    return typeof file === "number" ? fstatSync(file, { bigint: true }) : statSync(file, { bigint: true });
  } catch {
    return undefined;
  }
}
