// Finds a number in JSON, however it is spelled: 15000000, 1.5E7 and 150e5 are one number.
import { hasEscapedAscii } from "./byte-filter.ts";

const JSON_NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
const POINT = 0x2e;
const ZERO = 0x30;
const MIN_NORMAL = 2 ** -1022;
/** A double has at most 17 significant digits. */
const MAX_SCALE = 1e17;
/** Far above the difference between two spellings of one double. */
const TOLERANCE = 1e-13;

export function isJsonNumber(text: string): boolean {
  return JSON_NUMBER.test(text);
}

/** The one spelling of a JSON number that has no point, and neither leading nor trailing zeros. */
export function exactSpelling(text: string): string {
  const [, sign, whole = "", fraction = "", exponent = "0"] = JSON_NUMBER.exec(text) ?? [];
  const all = whole + fraction;
  let end = all.length;
  while (all[end - 1] === "0") end--;
  return `${sign}${all.slice(0, end).replace(/^0+/, "")}e${Number(exponent) + whole.length - end}`;
}

/**
 * Rules out most JSON documents that do not contain a number, without decoding them. All its spellings have the same
 * significant digits, so it compares each run of digits with those, and ignores signs, points and exponents.
 */
export class NumberFilter {
  /** In 1…10, or 0. */
  private readonly significand: number;
  /** The smallest doubles are so coarse that their spellings differ early: 5e-324 is also 4.9E-324. */
  private readonly isCoarse: boolean;

  constructor(text: string) {
    const size = Math.abs(Number(text));
    this.isCoarse = size > 0 && size < MIN_NORMAL;
    const digits = exactSpelling(text).replace(/^-|e.*/g, "");
    this.significand = wrapped(Number(`${digits.slice(0, 1)}.${digits.slice(1)}0`));
  }

  mayMatch(json: Uint8Array): boolean {
    for (let at = 0; at < json.length; at++) {
      if (!isDigit(json[at] as number)) continue;
      let value = 0;
      let scale = 0.1;
      for (; at < json.length; at++) {
        const byte = json[at] as number;
        if (byte === POINT) continue;
        if (!isDigit(byte)) break;
        if (scale >= MAX_SCALE) continue;
        value = 10 * value + byte - ZERO;
        if (value > 0) scale *= 10;
      }
      if (Math.abs(wrapped(value / scale) - this.significand) < TOLERANCE) return true;
    }
    return this.isCoarse || hasEscapedAscii(json);
  }
}

/** 9.99…9 and 1.0e1 can spell the same double. */
function wrapped(significand: number): number {
  return significand > 10 - TOLERANCE ? 1 : significand;
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= ZERO + 9;
}
