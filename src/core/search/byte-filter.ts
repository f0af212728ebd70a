const BACKSLASH = 0x5c;
/** A longer search pattern would barely speed up the scan, and could make it take quadratic time. */
const MAX_PATTERN_BYTES = 16;

const LOWER_CASE = /* @__PURE__ */ Uint8Array.from({ length: 256 }, (_, byte) =>
  byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte,
);

/**
 * Rules out most JSON documents that do not contain a text, without decoding them. It takes the text's longest run of
 * printable ASCII that has none of the characters that JSON may escape (`"`, `\` and `/`). It searches the bytes for
 * that run, ignoring case, with Horspool's algorithm.
 */
export class ByteFilter {
  private readonly pattern: Uint8Array;
  /** Horspool's shift table: how far to advance, indexed by the byte that is aligned with the pattern's last byte. */
  private readonly shifts = new Uint8Array(256);

  constructor(text: string) {
    const runs = text.split(/[^ -~]|["\\/]/);
    const longest = runs.reduce((best, run) => (run.length > best.length ? run : best));
    this.pattern = Uint8Array.from(longest.slice(0, MAX_PATTERN_BYTES).toLowerCase(), (char) => char.charCodeAt(0));
    const { pattern, shifts } = this;
    shifts.fill(pattern.length);
    for (let at = 0; at < pattern.length - 1; at++) shifts[pattern[at] as number] = pattern.length - 1 - at;
  }

  mayMatch(json: Uint8Array): boolean {
    return this.hasPattern(json) || hasEscapedAscii(json);
  }

  private hasPattern(bytes: Uint8Array): boolean {
    const { pattern, shifts } = this;
    const last = pattern.length - 1;
    if (last < 0) return true;
    for (let end = last; end < bytes.length; end += shifts[LOWER_CASE[bytes[end] as number] as number] as number) {
      let same = 0;
      while (same <= last && LOWER_CASE[bytes[end - same] as number] === pattern[last - same]) same++;
      if (same > last) return true;
    }
    return false;
  }
}

/** Whether the JSON has an escape from `\u0020` to `\u007f`. Go writes `&` like that, and .NET also `+` and `'`. */
export function hasEscapedAscii(json: Uint8Array): boolean {
  for (let at = json.indexOf(BACKSLASH); at >= 0; at = json.indexOf(BACKSLASH, at + 2)) {
    const isLow = json[at + 1] === 0x75 && json[at + 2] === 0x30 && json[at + 3] === 0x30;
    const digit = json[at + 4] ?? 0;
    if (isLow && digit >= 0x32 && digit <= 0x37) return true;
  }
  return false;
}
