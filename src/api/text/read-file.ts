import { closeSync, existsSync, openSync, readSync, statSync } from "node:fs";
import { messageOf } from "../../core/kernel/thrown.ts";
import { memberSlices } from "./json-slices.ts";
import { TextError } from "./decode.ts";
import { isObject, type JsonBounds, readJson } from "./json.ts";

/** The file name that means standard input or output. */
export const STANDARD_STREAM = "-";

const FIRST_BYTES = 64 * 1024;

/** Standard input can be read only once, but a setting's file may be needed several times. */
let standardInput: Uint8Array | undefined;

/** Like `existsSync`, for a file that is read. */
export function isPresent(path: string): boolean {
  return path === STANDARD_STREAM || existsSync(path);
}

/**
 * Whether the path is a regular file, beside which another file can be stored. A stream is not, even under a name such
 * as /dev/stdin.
 */
export function isStoredFile(path: string): boolean {
  return (
    !/^(-$|\/dev\/(stdin$|fd\/)|\/proc\/)/.test(path) && statSync(path, { throwIfNoEntry: false })?.isFile() === true
  );
}

/**
 * Reads a whole file, a pipe such as a shell's `<(…)`, or standard input for `-`. The limit also stops an endless
 * device.
 *
 * @throws {TextError} with the system error as its `cause`
 */
export function readFileWithin(path: string, maxBytes: number): Uint8Array {
  try {
    if (path === STANDARD_STREAM) return (standardInput ??= readToEnd(0, maxBytes)).slice();
    const file = openSync(path, "r");
    try {
      return readToEnd(file, maxBytes);
    } finally {
      closeSync(file);
    }
  } catch (error) {
    if (error instanceof TextError) throw error;
    throw new TextError(`cannot be read: ${readFault(error)}`, { cause: error });
  }
}

function readToEnd(file: number, maxBytes: number): Uint8Array {
  let bytes = new Uint8Array(Math.min(FIRST_BYTES, maxBytes + 1));
  for (let length = 0; ;) {
    const read = readSync(file, bytes, length, bytes.length - length, null);
    if (read === 0) return bytes.subarray(0, length);
    length += read;
    if (length > maxBytes) throw new TextError(`has more than ${maxBytes} bytes`);
    if (length < bytes.length) continue;
    const larger = new Uint8Array(Math.min(2 * length, maxBytes + 1));
    larger.set(bytes);
    bytes = larger;
  }
}

/** Describes a system error, to follow "cannot be read: ". */
export function readFault(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT") return "there is no such file";
  if (code === "EACCES" || code === "EPERM") return "permission denied";
  if (code === "EISDIR") return "it is a directory";
  return messageOf(error);
}

/**
 * Reads a file that holds one JSON object.
 *
 * @returns a view of each member's raw JSON
 * @throws {TextError}
 */
export function readMembersFile(path: string, maxBytes: number, bounds: JsonBounds): Map<string, Uint8Array> {
  const { value, bytes } = readJson(readFileWithin(path, maxBytes), { bounds });
  if (isObject(value)) return memberSlices(bytes);
  throw new TextError("is JSON, but not an object with a value for each key");
}
