import { createReadStream } from "node:fs";
import { checkJson } from "../../../api/json-text.ts";
import { RawJson } from "../../../library/client/json.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { TextError } from "../../../api/text/decode.ts";
import { readFault, STANDARD_STREAM } from "../../../api/text/read-file.ts";
import { CliError } from "../cli-error.ts";
import type { CliContext } from "../../context.ts";

const decoder = new TextDecoder();

/** Streams a file, or standard input for `-`. @param flag the flag that names the file, unless it is an argument */
export function openInput(context: CliContext, file: string, flag?: string): AsyncIterable<Uint8Array> {
  if (file === STANDARD_STREAM) return context.input(flag);
  // Open the file only when it is read. Otherwise the stream could emit an error before it has a listener.
  return { [Symbol.asyncIterator]: () => createReadStream(file)[Symbol.asyncIterator]() };
}

/**
 * Parses JSON from an argument or standard input.
 *
 * @param what the subject of the error message, such as `the message`
 * @param from the number of the first line
 * @throws {CliError}
 */
export function jsonOf(bytes: Uint8Array, what: string, { from = 1, remedy = "" } = {}): RawJson {
  try {
    return new RawJson(decoder.decode(checkJson(bytes, from)));
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new CliError("not_json", `${what} ${error.message}.${remedy === "" ? "" : ` ${remedy}`}`);
  }
}

/** Reads all of standard input, up to the body limit. @param what the subject of the error message */
export async function readAll(input: AsyncIterable<Uint8Array>, what: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of input) {
    size += chunk.length;
    if (size > limits.maxBodyBytes) {
      throw new CliError("too_large", `${what} is longer than ${limits.maxBodyBytes} bytes.`);
    }
    chunks.push(chunk.slice());
  }
  return Buffer.concat(chunks);
}

/** Like {@link openInput}, and explains why a file cannot be read. @throws {CliError} */
export async function* readChunks(context: CliContext, file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* openInput(context, file);
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new CliError("configuration", `${file} cannot be read: ${readFault(error)}.`);
  }
}

/**
 * Prompts for yes or no. The first chunk is the answer, because a terminal delivers whole lines. End of input is no.
 */
export async function agrees(context: CliContext, question: string): Promise<boolean> {
  context.process.stderr.write(`${question} [y/N] `);
  for await (const line of context.input()) return /^y(es)?$/i.test(new TextDecoder().decode(line).trim());
  return false;
}
