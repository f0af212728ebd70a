/** Matches numbers that may not fit a double. Text without them skips the slow reviver. */
const RISKY = /[\d.]{16}|\d[eE]/;

/**
 * Parses JSON, preserving numbers that a double cannot hold so that `JSON.stringify` prints them unchanged.
 *
 * @throws {SyntaxError}
 */
export function parseExactly(text: string): unknown {
  if (!RISKY.test(text)) return JSON.parse(text) as unknown;
  return JSON.parse(text, (_key, value: unknown, { source }) => {
    if (typeof value !== "number" || source === undefined) return value;
    return decimalOf(source) === decimalOf(String(value)) ? value : JSON.rawJSON(source);
  }) as unknown;
}

/** Returns the canonical form of a number: `1.50e3` becomes `15e2`. */
function decimalOf(source: string): string {
  const [, sign = "", whole = "", fraction = "", exponent = "0"] =
    /^(-?)(\d+)\.?(\d*)(?:[eE]([+-]?\d+))?$/.exec(source) ?? [];
  const digits = (whole + fraction).replace(/^0+/, "");
  // Without the lookbehind, the search restarts at each zero of an inner run and takes quadratic time.
  const significant = digits.replace(/(?<!0)0+$/, "");
  if (significant === "") return source.includes("Infinity") ? source : "0";
  const zeros = digits.length - significant.length;
  return `${sign}${significant}e${BigInt(exponent) - BigInt(fraction.length) + BigInt(zeros)}`;
}

/**
 * Compares two results of {@link parseExactly}. Field order is ignored, and the copy may have numbers rounded to
 * doubles.
 */
export function isSameJson(copy: unknown, original: unknown): boolean {
  if (JSON.isRawJSON(original)) {
    if (JSON.isRawJSON(copy)) return decimalOf(copy.rawJSON) === decimalOf(original.rawJSON);
    const rounded = Number(original.rawJSON);
    // On overflow, some programs print null and others the largest double.
    if (!Number.isFinite(rounded)) return copy === null || copy === Math.sign(rounded) * Number.MAX_VALUE;
    return copy === rounded;
  }
  if (typeof original !== "object" || original === null) return copy === original;
  if (typeof copy !== "object" || copy === null || Array.isArray(copy) !== Array.isArray(original)) return false;
  const names = Object.keys(original);
  return (
    names.length === Object.keys(copy).length &&
    names.every((name) => Object.hasOwn(copy, name) && isSameJson(memberOf(copy, name), memberOf(original, name)))
  );
}

function memberOf(value: object, name: string): unknown {
  return (value as Readonly<Record<string, unknown>>)[name];
}
