/*
 * The file of `store export` and `store import`. Each line is a JSON object:
 *
 *   {"export":{"format":1,"store":"flags","prefix":"","position":"17"}}
 *   {"key":"beta","value":true,"ttl":59.2}
 *   {"key":"limits","text":"{\n  \"max\": 3\n}"}
 *   {"end":{"keys":2}}
 *
 * `text` holds a value with line breaks. The first and the last line reveal an export that was cut short. A file that
 * someone else wrote needs neither.
 */
import { z } from "zod";
import { shownName } from "../../../api/names.ts";
import { Key, KeyTtl } from "../../../api/stores/fields.ts";
import { TextError, withoutMark } from "../../../api/text/decode.ts";
import { isObject, scanJson } from "../../../api/text/json.ts";
import { didYouMean } from "../../../api/text/spelling.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { parseReplyJson, RawJson } from "../../../library/client/json.ts";
import type { StopSignals } from "../../context.ts";
import { CliError } from "../../support/cli-error.ts";
import { jsonOf } from "../../support/streams/input.ts";
import { isBlank, linesOf } from "../../support/streams/json-lines.ts";
import { PAUSE, withPauses } from "../../support/streams/pauses.ts";
import type { SpooledEntry } from "./spool.ts";

const FORMAT = 1;
const FIELDS = ["key", "value", "text", "ttl"];
const SHAPE = 'Each line is one object, such as {"key":"a","value":1}.';
const IF_EDITED = 'If you have edited the file on purpose, remove its "export" and "end" lines.';

const Head = z.object({ format: z.literal(FORMAT) });
const End = z.object({ keys: z.int() });
const EntryLine = z.object({
  key: Key,
  value: z.instanceof(RawJson).optional(),
  text: z.string({ error: "must be a string that holds JSON" }).optional(),
  ttl: KeyTtl.nullish(),
});

export function headLine(store: string, prefix: string, position: string): string {
  return `${JSON.stringify({ export: { format: FORMAT, store, prefix, position } })}\n`;
}

export function keyLine(key: string, text: string, ttlMs: number | undefined): string {
  const value = /[\r\n]/.test(text) ? `"text":${JSON.stringify(text)}` : `"value":${text}`;
  return `{"key":${JSON.stringify(key)},${value}${ttlMs === undefined ? "" : `,"ttl":${ttlMs / 1000}`}}\n`;
}

export function endLine(keys: number): string {
  return `${JSON.stringify({ end: { keys } })}\n`;
}

/**
 * Passes each key of a file to `take`. Only the end shows whether the file is whole, so act on nothing before then.
 *
 * @throws {CliError} that names the bad line, or after a stop signal
 */
export async function readEntries(
  input: AsyncIterable<Uint8Array>,
  signals: StopSignals,
  take: (entry: SpooledEntry) => void,
): Promise<void> {
  let number = 0;
  let isEmpty = true;
  /** The number of keys since the first line of an export that has not ended yet. */
  let keys: number | undefined;
  const read = (line: Uint8Array): void => {
    number += 1;
    if (isBlank(line)) return;
    isEmpty = false;
    const fields = fieldsOf(line, number);
    if ("key" in fields || !("export" in fields || "end" in fields)) {
      take(entryOf(fields, number));
      if (keys !== undefined) keys += 1;
    } else if ("export" in fields) {
      if (keys !== undefined) throw badLine(number, "begins an export, but the previous one was cut short.");
      if (!Head.safeParse(fields["export"]).success)
        throw badLine(
          number,
          `begins an export whose "format" is not the number ${FORMAT}: use the release that wrote it.`,
        );
      keys = 0;
    } else {
      checkEnd(End.safeParse(fields["end"]).data?.keys, keys, number);
      keys = undefined;
    }
  };
  for await (const lines of linesOf(withPauses(input, signals), "value")) if (lines !== PAUSE) lines.forEach(read);
  if (isEmpty) throw new CliError("not_an_export", "the input is empty: check the command that wrote it.");
  if (keys !== undefined) throw badLine(number, `is the last, so the export was cut short: export again. ${IF_EDITED}`);
}

function checkEnd(announced: number | undefined, found: number | undefined, line: number): void {
  if (found === undefined) throw badLine(line, `ends an export whose beginning is missing. ${IF_EDITED}`);
  if (announced === found) return;
  throw badLine(
    line,
    `says that the export has ${announced ?? "an unknown number of"} keys, but it has ${found}. ${IF_EDITED}`,
  );
}

function fieldsOf(bytes: Uint8Array, line: number): Record<string, unknown> {
  let fields: unknown;
  try {
    fields = parseReplyJson(scanJson(withoutMark(bytes), { value: true }, line));
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    const subject = /\bline \d/.test(error.message) ? "the input" : `line ${line}`;
    throw new CliError("not_json", `${subject} ${error.message}. ${shapeAdvice(bytes)}`, { details: { line } });
  }
  if (isObject(fields)) return fields;
  throw badLine(line, `is not an object. ${shapeAdvice(bytes)}`);
}

function shapeAdvice(line: Uint8Array): string {
  const text = new TextDecoder().decode(line).trim();
  if (text.startsWith("[")) return `${SHAPE} To split an array into lines, use jq -c '.[]'.`;
  return text.includes("\r") ? `${SHAPE} Lines must end in LF or CRLF, not in CR alone.` : SHAPE;
}

function entryOf(fields: Record<string, unknown>, line: number): SpooledEntry {
  const unknown = Object.keys(fields).find((name) => !FIELDS.includes(name));
  if (unknown !== undefined) {
    const field = `${shownName(unknown)}${didYouMean(unknown, FIELDS)}`;
    throw badLine(
      line,
      `has the unknown field ${field}. The fields are "key", "value" and an optional "ttl" in seconds.`,
    );
  }
  const { data, error } = EntryLine.safeParse(fields);
  if (data === undefined)
    throw badLine(line, `is invalid: "${String(error.issues[0]?.path[0])}" ${error.issues[0]?.message}.`);
  const { key, value, text: quoted, ttl } = data;
  if (value !== undefined && quoted !== undefined) throw badLine(line, 'has both "value" and "text": keep one.');
  if (value === undefined && quoted === undefined) throw badLine(line, `has no "value". ${SHAPE}`);
  const text = value?.text ?? jsonOf(Buffer.from(quoted ?? ""), `the "text" in line ${line}`).text.trim();
  if (Buffer.byteLength(key) + Buffer.byteLength(text) > limits.maxTransactionBytes) {
    throw badLine(line, `has a key and a value of more than ${limits.maxTransactionBytes} bytes.`);
  }
  return { key, text, expiryMs: ttl ?? null, line };
}

export function badLine(line: number, predicate: string): CliError {
  return new CliError("not_an_export", `line ${line} ${predicate}`, { details: { line } });
}
