import { readUtf8 } from "../kernel/utf8.ts";
import { ByteFilter } from "./byte-filter.ts";
import { errorGroupOf } from "./error-groups.ts";
import type { ContentFilter } from "./fields.ts";
import { exactSpelling, isJsonNumber, NumberFilter } from "./numbers.ts";

const SHORT_ESCAPES: Readonly<Record<string, string>> = { b: "\b", f: "\f", n: "\n", r: "\r", t: "\t" };

/** A member's name, or an opening bracket, marks a text as a piece of JSON. */
const JSON_FRAGMENT = /"\s*:|^[[{]/;

/**
 * A content filter, compiled once to test many items. Each method returns true if the filter has no condition of its
 * kind.
 */
export class Matcher {
  /** Whether {@link matchesData} and {@link matchesError} have anything to check. */
  readonly readsData: boolean;
  readonly readsError: boolean;
  private readonly byteFilters: readonly (ByteFilter | NumberFilter)[];
  private readonly text: string | undefined;
  private readonly error: string | undefined;
  private readonly path: readonly string[];
  /** The field's value, if it spells a number. */
  private readonly number: number | undefined;
  private readonly anywhere: { readonly folded: string; readonly byteFilter: ByteFilter } | undefined;

  constructor(private readonly filter: ContentFilter) {
    const { anywhere, text, field, error, errorGroup } = filter;
    const isNumber = field !== undefined && isJsonNumber(field.value);
    this.number = isNumber ? Number(field.value) : undefined;
    const valueFilter = field && (isNumber ? new NumberFilter(field.value) : byteFilterFor(field.value));
    this.byteFilters = [text === undefined ? undefined : byteFilterFor(text), valueFilter].flatMap(
      (each) => each ?? [],
    );
    this.readsData = this.byteFilters.length > 0;
    this.readsError = error !== undefined || errorGroup !== undefined;
    this.text = text && foldCase(text);
    this.error = error && foldCase(error);
    this.path = field?.path.split(".") ?? [];
    this.anywhere =
      anywhere === undefined ? undefined : { folded: foldCase(anywhere), byteFilter: byteFilterFor(anywhere) };
  }

  /**
   * Whether the search text `anywhere` occurs in the data. An item also matches `anywhere` by its name, its failure
   * reason or its id.
   */
  occursInData(json: Uint8Array): boolean {
    const { anywhere } = this;
    return anywhere === undefined || (anywhere.byteFilter.mayMatch(json) && hasText(textOf(json), anywhere.folded));
  }

  occursInName(name: string): boolean {
    return this.anywhere === undefined || foldCase(name).includes(this.anywhere.folded);
  }

  occursInReason(reason: string | undefined): boolean {
    return this.anywhere === undefined || (reason !== undefined && hasError(reason, this.anywhere.folded));
  }

  matchesTime(wallMs: number): boolean {
    const { sinceMs = 0, untilMs = Infinity } = this.filter;
    return wallMs >= sinceMs && wallMs <= untilMs;
  }

  /** @param reason undefined if the item has never failed */
  matchesError(reason: string | undefined): boolean {
    if (reason === undefined) return !this.readsError;
    const { error } = this;
    const { errorGroup } = this.filter;
    if (errorGroup !== undefined && errorGroupOf(reason) !== errorGroup) return false;
    return error === undefined || hasError(reason, error);
  }

  matchesData(json: Uint8Array): boolean {
    if (!this.readsData) return true;
    for (const each of this.byteFilters) if (!each.mayMatch(json)) return false;
    const source = textOf(json);
    if (this.text !== undefined && !hasText(source, this.text)) return false;
    const { field } = this.filter;
    return (
      field === undefined || hasValue(parse(source, field.value, this.number), this.path, field.value, this.number)
    );
  }
}

/** Empty if the bytes are not UTF-8. */
export function textOf(bytes: Uint8Array): string {
  return readUtf8(bytes, 0, bytes.length) ?? "";
}

/** Greek sigma has two lower-case forms, depending on its position in a word, so both are mapped to one. */
function foldCase(text: string): string {
  return text.toLowerCase().replaceAll("ς", "σ");
}

function hasError(reason: string, folded: string): boolean {
  if (foldCase(reason).includes(folded)) return true;
  // Lists show a reason on one line, and a search box turns pasted line breaks into spaces.
  if (reason.includes("\n") && oneLine(foldCase(reason)).includes(oneLine(folded))) return true;
  // Users paste the text of an error group, which has masks such as `<email>` in place of the original values.
  return folded.includes("<") && foldCase(errorGroupOf(reason)).includes(folded);
}

function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ");
}

/** Removes the white space around JSON's punctuation, which differs between stored and printed data. */
function withoutLayout(text: string): string {
  return oneLine(text).replaceAll(/ ?([{}[\],:]) ?/g, "$1");
}

function byteFilterFor(text: string): ByteFilter {
  // The filter looks for one run without quotes. In a piece of JSON, a run must not span the layout either.
  return new ByteFilter(JSON_FRAGMENT.test(text) ? text.replaceAll(/[\s{}[\],:]/g, '"') : text);
}

function hasText(source: string, folded: string): boolean {
  const isJson = JSON_FRAGMENT.test(folded);
  const occursIn = (text: string): boolean =>
    foldCase(text).includes(folded) || (isJson && withoutLayout(foldCase(text)).includes(withoutLayout(folded)));
  // Text that was copied from printed JSON still has its escapes.
  if (folded.includes("\\") && occursIn(source)) return true;
  const unescaped = source.replace(/\\(?:u([\da-fA-F]{4})|(.))/g, (_, code: string | undefined, char: string) =>
    code === undefined ? (SHORT_ESCAPES[char] ?? char) : String.fromCharCode(Number.parseInt(code, 16)),
  );
  return occursIn(unescaped);
}

/**
 * Parses JSON. Beyond 2⁵³, different integers share a double, so those that only round to the wanted number become NaN.
 *
 * @returns undefined if the text is not JSON
 */
function parse(source: string, wanted: string, number = 0): unknown {
  const tellApart = (_: string, value: unknown, context?: { readonly source?: string }): unknown =>
    value === number && exactSpelling(context?.source ?? "") !== exactSpelling(wanted) ? Number.NaN : value;
  try {
    return JSON.parse(source, Math.abs(number) > Number.MAX_SAFE_INTEGER ? tellApart : undefined);
  } catch {
    return undefined;
  }
}

/** As in MongoDB, a list matches if one of its elements does. The number 7 and the string "7" match alike. */
function hasValue(root: unknown, path: readonly string[], wanted: string, number: number | undefined): boolean {
  let values = [root];
  for (const name of path) {
    const isIndex = /^\d+$/.test(name);
    const holders = isIndex ? values : values.flat();
    values = holders.flatMap((holder) => (hasMember(holder, name) ? [holder[name]] : []));
  }
  return values.flat().some((value) => {
    if (typeof value === "number") return value === number;
    return typeof value === "string" ? value === wanted : isLiteral(value) && String(value) === wanted;
  });
}

function hasMember(value: unknown, name: string): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && Object.hasOwn(value, name);
}

function isLiteral(value: unknown): value is boolean | null {
  return value === null || typeof value === "boolean";
}
