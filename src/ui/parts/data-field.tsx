import type { VNode } from "preact";
import { TextError } from "../../api/text/decode.ts";
import { readJson } from "../../api/text/json.ts";
import { limits } from "../../core/kernel/limits.ts";
import { MufakatError } from "../../library/client/errors.ts";
import { RawJson } from "../../library/client/json.ts";
import { indentJson } from "../data/json-layout.ts";
import { bytes } from "../format.ts";

/** A dialog's input for the data of a job or a message. Read it with {@link typedJson}. */
export function DataField({ json }: { json?: string }): VNode {
  const text = json === undefined ? "" : indentJson(json);
  return (
    <label class="wide">
      Data, as JSON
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
  const encoded = new TextEncoder().encode(typed);
  if (encoded.length > limits.maxBodyBytes)
    throw new MufakatError("too_large", `The data is larger than a request may be, ${bytes(limits.maxBodyBytes)}.`);
  try {
    return new RawJson(readJson(encoded).text.trim());
  } catch (error) {
    throw error instanceof TextError ? new MufakatError("bad_request", `The data ${error.message}.`) : error;
  }
}
