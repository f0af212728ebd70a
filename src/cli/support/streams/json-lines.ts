/** Reads the input of `--ndjson`, with one JSON value on each line. */
import { withoutMark } from "../../../api/text/decode.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { printJson, type RawJson } from "../../../library/client/json.ts";
import type { StopSignals } from "../../context.ts";
import { CliError } from "../cli-error.ts";
import { jsonOf } from "./input.ts";
import { PAUSE, withPauses } from "./pauses.ts";

/** One request's worth of items. */
interface Batch<Item> {
  readonly items: Item[];
  /** The size of the request body. */
  bodyBytes: number;
  /** Input bytes consumed up to the end of this batch. */
  inputBytes: number;
}

interface BatchOptions<Item> {
  /** The name of one item. Its plural is the request's field that lists the items. */
  readonly noun: "message" | "job" | "event";
  readonly maxItems: number;
  readonly signals: StopSignals;
  /** @param line counts from 1 */
  toItem(data: RawJson, line: number): Item;
}

type Piece = Uint8Array | typeof PAUSE;

/** For a command's help. */
export const BATCHES_HELP = "--ndjson sends its lines in batches, without waiting for the end of the input.";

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
  options: BatchOptions<Item>,
): AsyncGenerator<Batch<Item>> {
  const { noun, maxItems } = options;
  const emptyBodyBytes = `{"${noun}s":[]}`.length;
  let number = 0;
  let inputBytes = 0;
  let batch: Batch<Item> = { items: [], bodyBytes: emptyBodyBytes, inputBytes };
  for await (const line of linesOf(withPauses(input, options.signals), noun)) {
    if (line === PAUSE) {
      if (batch.items.length > 0) yield batch;
      batch = { items: [], bodyBytes: emptyBodyBytes, inputBytes };
      continue;
    }
    number += 1;
    inputBytes += line.length + 1;
    // Blank lines still count for line numbers.
    if (isBlank(line)) continue;
    const item = options.toItem(
      jsonOf(line, "the input", { from: number, remedy: `Each line is one ${noun}.` }),
      number,
    );
    const size = Buffer.byteLength(printJson(item, { data: true }));
    if (emptyBodyBytes + size > limits.maxBodyBytes) {
      throw new CliError("too_large", `line ${number} exceeds the ${noun} size limit.`);
    }
    if (batch.items.length === maxItems || batch.bodyBytes + size > limits.maxBodyBytes) {
      yield batch;
      batch = { items: [], bodyBytes: emptyBodyBytes, inputBytes };
    }
    batch.items.push(item);
    batch.bodyBytes += size + ",".length;
    batch.inputBytes = inputBytes;
  }
  if (batch.items.length > 0) yield batch;
}

export function isBlank(line: Uint8Array): boolean {
  return withoutMark(line).every((byte) => SPACES.includes(byte));
}

/** Yields lines without their newline. Throws as soon as a line is too long, to bound memory. */
export async function* linesOf(input: AsyncIterable<Piece>, noun: string): AsyncGenerator<Piece> {
  let number = 1;
  let kept: Uint8Array[] = [];
  let keptBytes = 0;
  for await (const chunk of input) {
    if (chunk === PAUSE) {
      yield PAUSE;
      continue;
    }
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      yield Buffer.concat([...kept, chunk.subarray(start, end)]);
      number += 1;
      kept = [];
      keptBytes = 0;
      start = end + 1;
    }
    const rest = chunk.slice(start);
    keptBytes += rest.length;
    kept.push(rest);
    if (keptBytes > MAX_LINE_BYTES) throw new CliError("too_large", `line ${number} exceeds the ${noun} size limit.`);
  }
  if (keptBytes > 0) yield Buffer.concat(kept);
}
