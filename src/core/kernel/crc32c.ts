import { assert } from "./assert.ts";

/**
 * The reflected Castagnoli polynomial (RFC 3720 §12.1). It has a better Hamming distance than CRC-32 at our frame
 * sizes.
 */
const POLYNOMIAL = 0x82f63b78;

/** Table k gives the CRC of a byte followed by k zero bytes (Kounavis & Berry, "slicing by 8", 2005). */
const TABLES = makeTables();
/** For shorter input, such as a frame of heartbeats, creating a `DataView` costs more than it saves. */
const MIN_SLICED_BYTES = 128;
/** {@link folded} always leaves 840 bytes for {@link sliced}, so folding is faster only for long input. */
const MIN_FOLDED_BYTES = 8 * 1024;
const MAX_FOLDED_BYTES = 32 * 1024;
/** {@link folded} leaves a remainder of 209 words. One more word makes its size a multiple of 8 bytes. */
const REMAINDER_WORDS = 210;
/** The working copy of {@link folded}. Its first `REMAINDER_WORDS` stay zero. */
const WORDS = new Int32Array(REMAINDER_WORDS + MAX_FOLDED_BYTES / 4);
const INPUT = new Uint8Array(WORDS.buffer, 4 * REMAINDER_WORDS);
const REMAINDER = new Int32Array(REMAINDER_WORDS);
const REMAINDER_BYTES = new Uint8Array(REMAINDER.buffer);

function makeTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[byte] = crc;
  }
  for (let byte = 0; byte < 256; byte++) {
    for (let k = 1; k < 8; k++) {
      const crc = tables[(k - 1) * 256 + byte] ?? 0;
      tables[k * 256 + byte] = (tables[crc & 0xff] ?? 0) ^ (crc >>> 8);
    }
  }
  return tables;
}

/**
 * CRC-32C of `bytes[start…end)`.
 *
 * @param previous the CRC of the preceding bytes, to continue from
 * @returns an unsigned 32-bit integer
 */
export function crc32c(bytes: Uint8Array, start = 0, end = bytes.length, previous = 0): number {
  let crc = ~previous;
  let at = start;
  while (end - at >= MIN_SLICED_BYTES) {
    const size = Math.min(end - at, MAX_FOLDED_BYTES) & ~7;
    crc = size < MIN_FOLDED_BYTES ? sliced(bytes, at, at + size, crc) : folded(bytes, at, at + size, crc);
    at += size;
  }
  for (; at + 4 <= end; at += 4) {
    crc =
      (TABLES[768 + ((crc ^ (bytes[at] ?? 0)) & 0xff)] ?? 0) ^
      (TABLES[512 + (((crc >>> 8) ^ (bytes[at + 1] ?? 0)) & 0xff)] ?? 0) ^
      (TABLES[256 + (((crc >>> 16) ^ (bytes[at + 2] ?? 0)) & 0xff)] ?? 0) ^
      (TABLES[(crc >>> 24) ^ (bytes[at + 3] ?? 0)] ?? 0);
  }
  for (; at < end; at++) crc = (TABLES[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Advances the CRC's register over a multiple of 8 bytes. */
function sliced(bytes: Uint8Array, start: number, end: number, register: number): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let crc = register;
  for (let at = start; at < end; at += 8) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc =
      (TABLES[1792 + (low & 0xff)] ?? 0) ^
      (TABLES[1536 + ((low >>> 8) & 0xff)] ?? 0) ^
      (TABLES[1280 + ((low >>> 16) & 0xff)] ?? 0) ^
      (TABLES[1024 + (low >>> 24)] ?? 0) ^
      (TABLES[768 + (high & 0xff)] ?? 0) ^
      (TABLES[512 + ((high >>> 8) & 0xff)] ?? 0) ^
      (TABLES[256 + ((high >>> 16) & 0xff)] ?? 0) ^
      (TABLES[high >>> 24] ?? 0);
  }
  return crc;
}

/**
 * Does what {@link sliced} does, faster (Russell, "Chorba", 2024). The CRC's polynomial divides y²⁰⁹ + y¹⁴⁴ + y⁵⁴ + y³⁹
 * + y¹⁴ + 1, where y is x³². A long division by that multiple needs only XORs of whole words, and leaves a short
 * remainder that has the same CRC as the input.
 */
function folded(bytes: Uint8Array, start: number, end: number, register: number): number {
  assert(start >= 0 && end <= bytes.length, "the range of a checksum must lie within its bytes");
  INPUT.set(bytes.subarray(start, end));
  for (let i = 0; i < 4; i++) INPUT[i] = (INPUT[i] ?? 0) ^ (register >> (8 * i));
  const remainderAt = (end - start) >> 2;
  addCarries(REMAINDER_WORDS, remainderAt);
  for (let i = 0; i < REMAINDER_WORDS; i++) {
    addCarries(remainderAt + i, remainderAt + i + 1);
    REMAINDER[i] = WORDS[remainderAt + i] ?? 0;
    // The remainder is not divided, so its words carry nothing into later ones.
    WORDS[remainderAt + i] = 0;
  }
  return sliced(REMAINDER_BYTES, 0, REMAINDER_BYTES.length, 0);
}

/**
 * XORs into each word the carries from dividing the earlier words. Each distance is 209 minus an exponent of the
 * polynomial in {@link folded}.
 */
function addCarries(start: number, end: number): void {
  for (let at = start; at < end; at++) {
    WORDS[at] =
      (WORDS[at] ?? 0) ^
      (WORDS[at - 65] ?? 0) ^
      (WORDS[at - 155] ?? 0) ^
      (WORDS[at - 170] ?? 0) ^
      (WORDS[at - 195] ?? 0) ^
      (WORDS[at - 209] ?? 0);
  }
}

/** In reflected bit order, the polynomial 1 is 2³¹ and x is 2³⁰. */
const ONE = 2 ** 31;

/** x^(2ⁿ) modulo the polynomial, for n < 56: a length in bytes has 53 bits, so a length in bits has 56. */
const POWERS = makePowers();

function makePowers(): number[] {
  const powers = [ONE / 2];
  for (let n = 1; n < 56; n++) {
    const last = powers[n - 1] ?? 0;
    powers.push(multiply(last, last));
  }
  return powers;
}

/** Multiplies two polynomials over GF(2), modulo the CRC polynomial. */
function multiply(a: number, b: number): number {
  let product = 0;
  let shifted = b;
  for (let bit = ONE; bit >= 1; bit /= 2) {
    if ((a & bit) !== 0) product ^= shifted;
    shifted = shifted & 1 ? (shifted >>> 1) ^ POLYNOMIAL : shifted >>> 1;
  }
  return product >>> 0;
}

/**
 * The CRC-32C of two concatenated byte ranges, computed from their CRCs like zlib's `crc32_combine`. The first CRC is
 * advanced over `secondBytes` zeros, with one multiplication per set bit of that length.
 */
export function combineCrc32c(first: number, second: number, secondBytes: number): number {
  let shifted = first;
  for (let rest = secondBytes, n = 3; rest > 0; rest = Math.floor(rest / 2), n++) {
    if (rest % 2 === 1) shifted = multiply(POWERS[n] ?? 0, shifted);
  }
  return (shifted ^ second) >>> 0;
}
