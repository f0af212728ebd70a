import { JsonSplit } from "../../../api/text/json-split.ts";
import type { Caller } from "../caller.ts";
import { encoder, parseReplyJson, RawJson } from "../json.ts";
import { readText, wrongValue } from "../values.ts";
import type { NamespaceMark } from "./stamps.ts";

/** What a namespace stores under a key. */
export interface Entry extends NamespaceMark {
  readonly tags: readonly string[];
  readonly value: unknown;
}

const MARK = /^(none|\w+-\d+)\.(\w+)$/;

export function printEntry(mark: NamespaceMark, tags: readonly string[], value: RawJson): RawJson {
  return new RawJson(`${headOf(mark, tags)}${value.text}}`);
}

/** @returns the JSON of the value, unless another client has written the entry with other spacing or members */
export function valueText(entry: Entry, text: string): string | undefined {
  const head = headOf(entry, entry.tags);
  return text.startsWith(head) && Object.keys(entry).length === 4 ? text.slice(head.length, -1) : undefined;
}

function headOf({ generation, since }: NamespaceMark, tags: readonly string[]): string {
  return `${JSON.stringify({ generation, since, tags }).slice(0, -1)},"value":`;
}

/** @returns undefined if something other than a namespace has written the key */
export function parseEntry(text: string): Entry | undefined {
  const entry = JSON.parse(text) as Partial<Entry> | null;
  return typeof entry?.since === "string" && Array.isArray(entry.tags) ? (entry as Entry) : undefined;
}

/** The application's `parse` gets only the text that its `stringify` has written. */
export function valueOf(caller: Caller, entry: Entry, text: string): unknown {
  if (!caller.hasParser) return entry.value;
  const { value } = parseReplyJson(JsonSplit.document(encoder.encode(text), { value: true })) as { value?: RawJson };
  return caller.parse(value ?? { text: "" });
}

export function printMark({ generation, since }: NamespaceMark): string {
  return `${generation}.${since}`;
}

export function parseMark(value: unknown): NamespaceMark {
  const [, generation, since] = MARK.exec(readText(value, "The mark")) ?? [];
  if (generation === undefined || since === undefined) throw wrongValue("The mark", "a result of mark()", value);
  return { generation, since };
}
