/**
 * UTF-8 for the core. The runtime's codec does the work, except for short ASCII text: most names are such text, and a
 * native call with its view costs more than a loop over a few dozen bytes. bench/micro/utf8.ts compares the two.
 */

// oxlint-disable no-restricted-globals -- The rest of the core uses this file, so that it never drops a leading U+FEFF.
const encoder = /* @__PURE__ */ new TextEncoder();
const decoder = /* @__PURE__ */ new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
// oxlint-enable no-restricted-globals

/** From about these lengths on, the native call is faster. */
const MAX_LOOP_WRITE_BYTES = 40;
const MAX_LOOP_READ_BYTES = 64;

/** Length of `text` in UTF-8, in bytes. A lone surrogate counts as U+FFFD. No standard call counts without encoding. */
export function utf8Length(text: string): number {
  let length = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) continue;
    if (unit < 0x800) {
      length += 1;
      continue;
    }
    length += 2;
    // A surrogate pair has two code units and takes four bytes. The two extra bytes were added above, so skip its
    // second unit.
    if (isPair(text, i)) i++;
  }
  return length;
}

/** The longest prefix of whole characters that fits in `maxBytes` bytes of UTF-8. */
export function utf8Prefix(text: string, maxBytes: number): string {
  // A UTF-16 unit is at most three bytes of UTF-8.
  if (text.length * 3 <= maxBytes) return text;
  return text.slice(0, encoder.encodeInto(text, new Uint8Array(maxBytes)).read);
}

export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Writes `text` at `offset` and returns the end offset. `target` must be large enough. */
export function writeUtf8(target: Uint8Array, offset: number, text: string): number {
  if (text.length <= MAX_LOOP_WRITE_BYTES) {
    let at = 0;
    for (let unit; at < text.length && (unit = text.charCodeAt(at)) < 0x80; at++) target[offset + at] = unit;
    if (at === text.length) return offset + at;
  }
  return offset + encoder.encodeInto(text, target.subarray(offset)).written;
}

function isPair(text: string, i: number): boolean {
  const unit = text.charCodeAt(i);
  if (unit < 0xd800 || unit > 0xdbff || i + 1 >= text.length) return false;
  const next = text.charCodeAt(i + 1);
  return next >= 0xdc00 && next <= 0xdfff;
}

/** One reusable list of each length, because growing a new one costs more than decoding a name. */
const ASCII_UNITS = /* @__PURE__ */ Array.from({ length: MAX_LOOP_READ_BYTES + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/**
 * The short ASCII texts that were decoded last, by hash. Names, owners and tokens recur in entry after entry, and a hit
 * costs a fraction of a native call.
 */
const RECENT_TEXTS = 512;
const recentTexts = /* @__PURE__ */ Array.from({ length: RECENT_TEXTS }, () => "");
const recentBytes = /* @__PURE__ */ new Uint8Array(RECENT_TEXTS * MAX_LOOP_READ_BYTES);

/** Decodes UTF-8. Returns undefined for overlong, surrogate, truncated or otherwise malformed sequences. */
export function readUtf8(source: Uint8Array, start: number, end: number): string | undefined {
  const size = end - start;
  if (size > MAX_LOOP_READ_BYTES) return decode(source, start, end);
  let hash = size;
  // Hash only the last eight bytes, because similar names mostly differ at the end.
  for (let at = Math.max(start, end - 8); at < end; at++) hash = (Math.imul(hash, 31) + (source[at] as number)) | 0;
  const place = hash & (RECENT_TEXTS - 1);
  const offset = place * MAX_LOOP_READ_BYTES;
  const recent = recentTexts[place] as string;
  let same = 0;
  while (same < size && recentBytes[offset + same] === source[start + same]) same++;
  if (same === size && recent.length === size) return recent;
  const units = ASCII_UNITS[size] as number[];
  let bits = 0;
  for (let i = 0; i < size; i++) bits |= units[i] = source[start + i] as number;
  if (bits >= 0x80) return decode(source, start, end);
  for (; same < size; same++) recentBytes[offset + same] = source[start + same] as number;
  return (recentTexts[place] = String.fromCharCode.apply(undefined, units));
}

function decode(source: Uint8Array, start: number, end: number): string | undefined {
  try {
    return decoder.decode(source.subarray(start, end));
  } catch (error) {
    // Another error, such as a lack of memory, says nothing about the bytes and would differ between replicas.
    if ((error as Error).name === "TypeError") return undefined;
    throw error;
  }
}

/**
 * Compares well-formed texts as their UTF-8 bytes would compare. JavaScript's own order differs, because it puts the
 * surrogates below the characters from U+E000 to U+FFFF.
 */
export function compareUtf8(a: string, b: string): number {
  const common = Math.min(a.length, b.length);
  for (let at = 0; at < common; at++) {
    if (a.charCodeAt(at) !== b.charCodeAt(at)) return (a.codePointAt(at) as number) - (b.codePointAt(at) as number);
  }
  return a.length - b.length;
}
