import type { VNode } from "preact";
import { TextError } from "../../api/text/decode.ts";
import { readJson } from "../../api/text/json.ts";
import { limits } from "../../core/kernel/limits.ts";
import { MufakatError } from "../../library/client/errors.ts";
import { encoder, RawJson } from "../../library/client/json.ts";
import { compactJson, indentJson } from "../data/json-layout.ts";
import { bytes } from "../format.ts";

/** A dialog's input for the data of a job or a message, or a key's value. Read it with {@link typedJson}. */
export function DataField({ json, label = "Data" }: { json?: string; label?: string }): VNode {
  const text = json === undefined ? "" : indentJson(json);
  return (
    <label class="wide">
      {label}, as JSON
      <textarea
        name="data"
        rows={Math.min(16, Math.max(6, text.split("\n", 16).length))}
        defaultValue={text}
        placeholder='{"order": 2041}'
        autocapitalize="off"
        spellcheck={false}
        autofocus
      />
    </label>
  );
}

/** Keeps the text as it was typed, because parsing would round large integers. @throws {MufakatError} */
export function typedJson(typed: string): RawJson {
  return withinLimit(validated(typed, "data"), "data");
}

/**
 * Like {@link typedJson}, but without white space. The editor's indentation would enlarge what is stored, and hide a job
 * from a search for `"id":7`.
 *
 * @param noun what the messages call the text
 * @throws {MufakatError}
 */
export function compactTypedJson(typed: string, noun: string): RawJson {
  return withinLimit(compactJson(validated(typed, noun)), noun);
}

function validated(typed: string, noun: string): string {
  try {
    return readJson(encoder.encode(typed)).text.trim();
  } catch (error) {
    throw error instanceof TextError ? new MufakatError("bad_request", `The ${noun} ${error.message}.`) : error;
  }
}

function withinLimit(json: string, noun: string): RawJson {
  if (encoder.encode(json).length <= limits.maxBodyBytes) return new RawJson(json);
  throw new MufakatError("too_large", `The ${noun} is larger than a request may be, ${bytes(limits.maxBodyBytes)}.`);
}
