/** Reads the input of `--ndjson`, with one JSON value on each line. */
import { withoutMark } from "../../../api/text/decode.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { printJson, RawJson } from "../../../library/client/json.ts";
import type { StopSignals } from "../../context.ts";
import { CliError } from "../cli-error.ts";
import { jsonOf } from "./input.ts";
import { PAUSE, withPauses } from "./pauses.ts";

/** One request's worth of items. */
interface Batch<Item> {
  readonly items: Item[];
  /** The size of the request body. */
  bodyBytes: number;
  /** The line of the last item. */
  lastLine: number;
  /** Input bytes consumed up to the end of this batch. */
  inputBytes: number;
}

export interface ItemOptions<Item> {
  /** The name of one item. Its plural is the request's field that lists the items. */
  readonly noun: "message" | "job" | "event";
  readonly maxItems: number;
  /**
   * Apart from `data`, the item's size may depend only on the number of digits of `line`.
   *
   * @param line counts from 1
   */
  toItem(data: RawJson, line: number): Item;
}

/** Where in the input to begin. */
export interface Start {
  /** Earlier lines are skipped unchecked. */
  readonly firstLine: number;
  /** Makes the first batch end exactly at this line, so that it repeats a request of an earlier run. */
  readonly lastLine?: number;
}

const NEWLINE = 0x0a;
const SPACES: readonly number[] = [0x20, 0x09, 0x0d];
const MAX_LINE_BYTES = 2 * limits.maxBodyBytes;

/**
 * Groups JSON lines into batches within the request limits. Each line is sent byte for byte. A batch also ends when
 * the input pauses, and at a stop signal.
 *
 * @throws {CliError} after a stop signal, or naming a line that is invalid or too long; earlier batches have already been yielded
 */
export async function* batchesOf<Item extends { readonly data: RawJson }>(
  input: AsyncIterable<Uint8Array>,
  signals: StopSignals,
  options: ItemOptions<Item>,
  { firstLine, lastLine: repeatsUntil = 0 }: Start,
): AsyncGenerator<Batch<Item>> {
  const { noun, maxItems } = options;
  const remedy = `Each line is one ${noun}.`;
  const emptyBodyBytes = `{"${noun}s":[]}`.length;
  const emptyBatch = (): Batch<Item> => ({ items: [], bodyBytes: emptyBodyBytes, lastLine: 0, inputBytes: 0 });
  const overheadOf = overheads(options);
  let number = 0;
  let inputBytes = 0;
  let batch = emptyBatch();
  for await (const lines of linesOf(withPauses(input, signals), noun)) {
    if (lines === PAUSE) {
      if (batch.items.length === 0 || number < repeatsUntil) continue;
      yield batch;
      batch = emptyBatch();
      continue;
    }
    for (const line of lines) {
      number += 1;
      inputBytes += line.length + 1;
      if (number < firstLine) continue;
      // Blank lines still count for line numbers.
      if (isBlank(line)) {
        if (number === repeatsUntil) throw otherInput();
        continue;
      }
      const item = options.toItem(jsonOf(line, "the input", { from: number, remedy }), number);
      const size = withoutMark(line).length + overheadOf(number);
      if (emptyBodyBytes + size > limits.maxBodyBytes) throw tooLong(number, noun);
      if (batch.items.length === maxItems || batch.bodyBytes + size > limits.maxBodyBytes) {
        if (number <= repeatsUntil) throw otherInput();
        yield batch;
        batch = emptyBatch();
      }
      batch.items.push(item);
      batch.bodyBytes += size + ",".length;
      batch.lastLine = number;
      batch.inputBytes = inputBytes;
      if (number !== repeatsUntil) continue;
      yield batch;
      batch = emptyBatch();
    }
  }
  if (number < Math.max(firstLine - 1, repeatsUntil)) throw otherInput();
  if (batch.items.length > 0) yield batch;
}

/** Returns a function that gives the bytes of a line's item besides its data. Printing every item would be slow. */
function overheads<Item>(options: ItemOptions<Item>): (line: number) => number {
  let bytes = 0;
  let validBelow = 0;
  return (line) => {
    if (line < validBelow) return bytes;
    validBelow = 10 ** String(line).length;
    bytes = Buffer.byteLength(printJson(options.toItem(new RawJson("0"), line), { data: true })) - "0".length;
    return bytes;
  };
}

export function otherInput(): CliError {
  return new CliError("refused", "--resume needs the whole input and the flags of the run that it continues.");
}

function tooLong(line: number, noun: string): CliError {
  return new CliError("too_large", `line ${line} exceeds the ${noun} size limit.`);
}

export function isBlank(line: Uint8Array): boolean {
  return withoutMark(line).every((byte) => SPACES.includes(byte));
}

/**
 * Yields the lines that each chunk completes, without their newlines. They may be views of the chunk, so use them before
 * reading on. Throws as soon as a line is too long, to bound memory.
 */
export async function* linesOf(
  input: AsyncIterable<Uint8Array | typeof PAUSE>,
  noun: string,
): AsyncGenerator<Uint8Array[] | typeof PAUSE> {
  let number = 1;
  let kept: Uint8Array[] = [];
  let keptBytes = 0;
  for await (const chunk of input) {
    if (chunk === PAUSE) {
      yield PAUSE;
      continue;
    }
    const lines: Uint8Array[] = [];
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      const piece = chunk.subarray(start, end);
      lines.push(start === 0 ? Buffer.concat([...kept, piece]) : piece);
      start = end + 1;
    }
    if (lines.length > 0) {
      number += lines.length;
      kept = [];
      keptBytes = 0;
      yield lines;
    }
    const rest = chunk.slice(start);
    keptBytes += rest.length;
    kept.push(rest);
    if (keptBytes > MAX_LINE_BYTES) throw tooLong(number, noun);
  }
  if (keptBytes > 0) yield [Buffer.concat(kept)];
}
