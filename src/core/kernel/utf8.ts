/**
 * A UTF-8 codec (RFC 3629). Pure modules have no `TextEncoder`, and for names of a few dozen characters a loop is
 * faster than a native call.
 */

const REPLACEMENT = 0xfffd;

/** Length of `text` in UTF-8, in bytes. A lone surrogate counts as U+FFFD. */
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
  let bytes = 0;
  for (let i = 0; i < text.length; i++) {
    const start = i;
    const unit = text.charCodeAt(i);
    if (isPair(text, i)) {
      bytes += 4;
      i++;
    } else bytes += unit < 0x80 ? 1 : unit < 0x800 ? 2 : 3;
    if (bytes > maxBytes) return text.slice(0, start);
  }
  return text;
}

export function encodeUtf8(text: string): Uint8Array {
  const bytes = new Uint8Array(utf8Length(text));
  writeUtf8(bytes, 0, text);
  return bytes;
}

/** Writes `text` at `offset` and returns the end offset. `target` must be large enough. */
export function writeUtf8(target: Uint8Array, offset: number, text: string): number {
  let at = offset;
  for (let i = 0; i < text.length; i++) {
    let code = text.charCodeAt(i);
    if (code < 0x80) {
      target[at++] = code;
      continue;
    }
    if (isPair(text, i)) code = 0x10000 + ((code - 0xd800) << 10) + (text.charCodeAt(++i) - 0xdc00);
    else if (code >= 0xd800 && code <= 0xdfff) code = REPLACEMENT;
    at = writeCodePoint(target, at, code);
  }
  return at;
}

function writeCodePoint(target: Uint8Array, offset: number, code: number): number {
  let at = offset;
  if (code < 0x800) target[at++] = 0xc0 | (code >> 6);
  else {
    if (code < 0x10000) target[at++] = 0xe0 | (code >> 12);
    else {
      target[at++] = 0xf0 | (code >> 18);
      target[at++] = 0x80 | ((code >> 12) & 0x3f);
    }
    target[at++] = 0x80 | ((code >> 6) & 0x3f);
  }
  target[at++] = 0x80 | (code & 0x3f);
  return at;
}

function isPair(text: string, i: number): boolean {
  const unit = text.charCodeAt(i);
  if (unit < 0xd800 || unit > 0xdbff || i + 1 >= text.length) return false;
  const next = text.charCodeAt(i + 1);
  return next >= 0xdc00 && next <= 0xdfff;
}

/** Code units converted per call. Appending them one at a time would build a long rope. */
const MAX_UNITS = 64;

/** One reusable list of each length, because growing a new one costs more than decoding a name. */
const ASCII_UNITS = /* @__PURE__ */ Array.from({ length: MAX_UNITS + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/** The short ASCII texts that were decoded last, by hash. Names, owners and tokens recur in entry after entry. */
const RECENT_TEXTS = 512;
const recentTexts = /* @__PURE__ */ Array.from({ length: RECENT_TEXTS }, () => "");
const recentBytes = /* @__PURE__ */ new Uint8Array(RECENT_TEXTS * MAX_UNITS);

/** Decodes UTF-8. Returns undefined for overlong, surrogate, truncated or otherwise malformed sequences. */
export function readUtf8(source: Uint8Array, start: number, end: number): string | undefined {
  const size = end - start;
  if (size > MAX_UNITS) return decodeUtf8(source, start, end);
  let hash = size;
  // Hash only the last eight bytes, because similar names mostly differ at the end.
  for (let at = Math.max(start, end - 8); at < end; at++) hash = (Math.imul(hash, 31) + (source[at] as number)) | 0;
  const place = hash & (RECENT_TEXTS - 1);
  const offset = place * MAX_UNITS;
  const recent = recentTexts[place] as string;
  let same = 0;
  while (same < size && recentBytes[offset + same] === source[start + same]) same++;
  if (same === size && recent.length === size) return recent;
  const text = decodeUtf8(source, start, end);
  if (text?.length !== size) return text;
  recentTexts[place] = text;
  for (; same < size; same++) recentBytes[offset + same] = source[start + same] as number;
  return text;
}

function decodeUtf8(source: Uint8Array, start: number, end: number): string | undefined {
  let text = "";
  for (let at = start; at < end; at += MAX_UNITS) {
    const units = ASCII_UNITS[Math.min(MAX_UNITS, end - at)] ?? [];
    let bits = 0;
    for (let i = 0; i < units.length; i++) bits |= units[i] = source[at + i] ?? 0;
    if (bits >= 0x80) return readBeyondAscii(text, source, at, end);
    text += String.fromCharCode.apply(undefined, units);
  }
  return text;
}

function readBeyondAscii(before: string, source: Uint8Array, start: number, end: number): string | undefined {
  let text = before;
  let units: number[] = [];
  let at = start;
  while (at < end) {
    if (units.length >= MAX_UNITS) {
      text += String.fromCharCode(...units);
      units = [];
    }
    const lead = source[at++] ?? 0;
    if (lead < 0x80) {
      units.push(lead);
      continue;
    }
    const extra =
      lead >= 0xc2 && lead < 0xe0 ? 1 : lead >= 0xe0 && lead < 0xf0 ? 2 : lead >= 0xf0 && lead < 0xf5 ? 3 : 0;
    if (extra === 0 || at + extra > end) return undefined;
    let code = lead & (0x3f >> extra);
    for (let k = 0; k < extra; k++) {
      const next = source[at++] ?? 0;
      if ((next & 0xc0) !== 0x80) return undefined;
      code = (code << 6) | (next & 0x3f);
    }
    if (!isScalar(code, extra)) return undefined;
    if (code < 0x10000) units.push(code);
    else units.push(0xd800 + ((code - 0x10000) >> 10), 0xdc00 + ((code - 0x10000) & 0x3ff));
  }
  return text + String.fromCharCode(...units);
}

function isScalar(code: number, extra: number): boolean {
  if (extra === 2) return code >= 0x800 && !(code >= 0xd800 && code <= 0xdfff);
  if (extra === 3) return code >= 0x10000 && code <= 0x10ffff;
  return true;
}
