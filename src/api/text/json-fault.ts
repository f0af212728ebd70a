/** The position and cause of a JSON syntax error. The runtime's parser reports no position. */
export interface JsonFault {
  /** The offset in UTF-16 code units. */
  readonly index: number;
  readonly reason: string;
}

/** The next token that the grammar allows. In the `first` states the container may also close. */
type Expected = "value" | "first value" | "name" | "first name" | "colon" | "after value";

const SPACE = /[ \t\r\n]*/y;
const LITERAL = /(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.+-])/y;
/** The `unescaped` production of RFC 8259. */
const PLAIN = /[ !#-[\]-\uffff]*/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;
const WORD = /[^\s,:{}[\]"]{1,20}/y;

/** Finds the first violation of RFC 8259 in one pass without recursion. Returns undefined for valid JSON. */
export function findJsonFault(text: string): JsonFault | undefined {
  const open: string[] = [];
  let expected: Expected = "value";
  for (let at = 0; ;) {
    at = endOf(SPACE, text, at);
    const character = text[at];
    const container = open.at(-1);
    if (character === undefined && container === undefined && expected === "after value") return undefined;
    const isEnd = character === (container === "{" ? "}" : "]") && container !== undefined;
    if (isEnd && (expected === "after value" || expected.startsWith("first"))) {
      open.pop();
      expected = "after value";
      at += 1;
    } else if (character === "," && container !== undefined && expected === "after value") {
      expected = container === "{" ? "name" : "value";
      at += 1;
    } else if (character === ":" && expected === "colon") {
      expected = "value";
      at += 1;
    } else if (character === '"' && expected !== "colon" && expected !== "after value") {
      const end = endOfText(text, at + 1);
      if (text[end] !== '"') return faultInString(text, end);
      at = end + 1;
      expected = expected.endsWith("name") ? "colon" : "after value";
    } else if ((character === "{" || character === "[") && expected.endsWith("value") && expected !== "after value") {
      open.push(character);
      expected = character === "{" ? "first name" : "first value";
      at += 1;
    } else {
      const end = expected === "value" || expected === "first value" ? endOf(LITERAL, text, at) : at;
      if (end === at) return faultAt(text, at, expected, container);
      at = end;
      expected = "after value";
    }
  }
}

/** @returns the end of the match at `at`, or `at` if there is none */
function endOf(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

/** @returns the offset of the closing quote or of the first invalid character */
function endOfText(text: string, start: number): number {
  for (let at = start; ;) {
    const escape = endOf(PLAIN, text, at);
    at = endOf(ESCAPE, text, escape);
    if (at === escape) return at;
  }
}

function faultInString(text: string, index: number): JsonFault {
  const character = text[index];
  if (character === undefined) return { index, reason: 'a string has no closing "' };
  if (character === "\\") return { index, reason: "a backslash in a string must be written \\\\" };
  return { index, reason: "a line break, tab or control character in a string must be written \\n, \\t or \\u0000" };
}

function faultAt(text: string, index: number, expected: Expected, container: string | undefined): JsonFault {
  WORD.lastIndex = index;
  const found = text[index] === undefined ? "the end" : JSON.stringify(WORD.exec(text)?.[0] ?? text[index]);
  const why = hintFor(text.slice(index, index + 2), expected);
  return { index, reason: `expected ${wanted(expected, container)}, not ${found}${why === "" ? "" : `: ${why}`}` };
}

function wanted(expected: Expected, container: string | undefined): string {
  switch (expected) {
    case "value":
    case "first value":
      return "a value";
    case "name":
    case "first name":
      return "a name in double quotes";
    case "colon":
      return '":"';
    case "after value":
      return container === undefined ? "the end" : `"," or "${container === "{" ? "}" : "]"}"`;
  }
}

/** Explains common mistakes in JSON that was typed or printed from another language. */
function hintFor(begin: string, expected: Expected): string {
  if (/^['\u2018-\u201f\u00ab\u00bb`]/.test(begin)) return 'strings need straight double quotes, "';
  if (/^(?:#|\/\/|\/\*)/.test(begin)) return "JSON has no comments";
  if (/^[}\]]/.test(begin) && (expected === "value" || expected === "name")) return "JSON has no trailing commas";
  if (/^\p{L}/u.test(begin) && expected.endsWith("value") && expected !== "after value") {
    return "only numbers, true, false and null may be unquoted";
  }
  return "";
}
