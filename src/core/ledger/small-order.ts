/**
 * Ed25519 signatures that involve a point of small order. A signature consists of a point R and a number S.
 *
 * RFC 8032 accepts a valid signature whose R has small order, and a stored ledger may hold one. Bun and Node refuse it.
 * Nodes and clients must all give one verdict, or a single such signature would make an entry unprovable. So both
 * check this case here. `@noble/curves` would add 12 kB, gzipped, to every bundle of the client. All inputs are public,
 * so the time that a check takes reveals nothing.
 */

/** The encodings of the points of small order, without the sign of x. The list is from libsodium. */
const SMALL_ORDER: ReadonlySet<string> = new Set([
  "00".repeat(32),
  `01${"00".repeat(31)}`,
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
  `ec${"ff".repeat(30)}7f`,
  `ed${"ff".repeat(30)}7f`,
  `ee${"ff".repeat(30)}7f`,
]);

// The curve's parameters, with the names of RFC 8032 §5.1.
const P = 2n ** 255n - 19n;
const L = 2n ** 252n + 27742317777372353535851937790883648493n;
const D = 37095705934669439343138083508754565189542113879843219016388785533085940283555n;
const BASE_X = 15112221349535400772501151409588531511454012693041857206046113283949847762202n;
const BASE_Y = 46316835694926478169428394003475163141307993866256225615783033603165251855960n;
/** An encoded point has the lowest bit of x here, above the bits of y. */
const SIGN_BIT = 2n ** 255n;

/** A point in extended coordinates. They may be negative, because `%` keeps the sign. */
type Point = readonly [x: bigint, y: bigint, z: bigint, t: bigint];

/** @param point 32 bytes that encode a point, or a signature, which begins with one */
export function hasSmallOrder(point: Uint8Array): boolean {
  const unsigned = new Uint8Array(point.subarray(0, 32));
  unsigned[31] = (unsigned[31] ?? 0) & 0x7f;
  return SMALL_ORDER.has(unsigned.toHex());
}

/**
 * Whether the signature's R has small order, and the signature is valid by RFC 8032 §5.1.7 without the cofactor. Takes
 * about a millisecond. A key of small order is refused, because anyone can sign for it.
 *
 * @param digest the SHA-512 of R, the key and the message
 */
export function holdsWithSmallR(publicKey: Uint8Array, signature: Uint8Array, digest: Uint8Array): boolean {
  if (signature.length !== 64 || !hasSmallOrder(signature) || hasSmallOrder(publicKey)) return false;
  const s = littleEndian(signature.subarray(32));
  // Flipping the sign of x negates the point.
  const negatedKey = decode(littleEndian(publicKey) ^ SIGN_BIT);
  if (s >= L || negatedKey === undefined) return false;
  const challenge = littleEndian(digest) % L;
  const base = pointAt(BASE_X, BASE_Y);
  // Computes s × base − challenge × key, from the highest bit down.
  let sum = pointAt(0n, 1n);
  for (let bit = 252n; bit >= 0n; bit--) {
    sum = add(sum, sum);
    if ((s >> bit) & 1n) sum = add(sum, base);
    if ((challenge >> bit) & 1n) sum = add(sum, negatedKey);
  }
  return encode(sum) === littleEndian(signature.subarray(0, 32));
}

function littleEndian(bytes: Uint8Array): bigint {
  return bytes.reduceRight((number, byte) => (number << 8n) | BigInt(byte), 0n);
}

function reduce(number: bigint): bigint {
  return ((number % P) + P) % P;
}

function power(base: bigint, exponent: bigint): bigint {
  if (exponent === 0n) return 1n;
  const root = power(base, exponent >> 1n);
  return reduce(exponent & 1n ? root * root * base : root * root);
}

function pointAt(x: bigint, y: bigint): Point {
  return [x, y, 1n, (x * y) % P];
}

/** RFC 8032 §5.1.4. The formula also doubles a point. */
function add([x1, y1, z1, t1]: Point, [x2, y2, z2, t2]: Point): Point {
  const a = (y1 - x1) * (y2 - x2);
  const b = (y1 + x1) * (y2 + x2);
  const c = ((t1 * t2) % P) * 2n * D;
  const d = 2n * z1 * z2;
  const e = (b - a) % P;
  const f = (d - c) % P;
  const g = (d + c) % P;
  const h = (b + a) % P;
  return [(e * f) % P, (g * h) % P, (f * g) % P, (e * h) % P];
}

/** RFC 8032 §5.1.2. */
function encode([x, y, z]: Point): bigint {
  const inverse = power(z, P - 2n);
  return reduce(y * inverse) + (reduce(x * inverse) & 1n) * SIGN_BIT;
}

/** RFC 8032 §5.1.3. @returns undefined if no point of the curve has this y */
function decode(encoded: bigint): Point | undefined {
  const y = encoded % SIGN_BIT;
  const u = reduce(y * y - 1n);
  const v = reduce(D * y * y + 1n);
  const isRoot = (x: bigint): boolean => reduce(v * x * x) === u;
  const candidate = reduce(u * v ** 3n * power(reduce(u * v ** 7n), (P - 5n) / 8n));
  const x = isRoot(candidate) ? candidate : reduce(candidate * power(2n, (P - 1n) / 4n));
  if (!isRoot(x)) return undefined;
  return pointAt((x & 1n) === encoded / SIGN_BIT ? x : -x, y);
}
