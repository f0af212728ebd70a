import { promisify } from "node:util";
import { brotliDecompress, gunzip, inflate, inflateRaw, zstdDecompress } from "node:zlib";

type Decode = (bytes: Uint8Array, options: { maxOutputLength: number }) => Promise<Uint8Array>;

const [gzip, deflate, rawDeflate, brotli, zstd] = [gunzip, inflate, inflateRaw, brotliDecompress, zstdDecompress].map(
  (decode) => promisify(decode) as unknown as Decode,
) as [Decode, Decode, Decode, Decode, Decode];

const codings: Readonly<Record<string, Decode>> = {
  gzip,
  "x-gzip": gzip,
  // HTTP requires a zlib header, but some servers send raw deflate.
  deflate: (bytes, options) => (hasZlibHeader(bytes) ? deflate : rawDeflate)(bytes, options),
  br: brotli,
  zstd: async (bytes, options) => {
    await zstd(bytes, options);
    // Decode twice: `node:zlib` enforces the size limit but accepts a truncated frame, and Bun's decoder has no limit.
    return Bun.zstdDecompress(bytes);
  },
};

/**
 * Decodes the codings listed in `Content-Encoding`, in reverse order (RFC 9110 §8.4).
 *
 * @returns undefined if a coding is unsupported
 * @throws {Error} if the data is corrupt or decodes to more than `maxBytes`
 */
export async function decoded(body: Uint8Array, encoding: string, maxBytes: number): Promise<Uint8Array | undefined> {
  const names = encoding.split(",").map((name) => name.trim().toLowerCase());
  let bytes = body;
  for (const name of names.toReversed()) {
    if (name === "" || name === "identity") continue;
    const decode = Object.hasOwn(codings, name) ? codings[name] : undefined;
    if (decode === undefined) return undefined;
    bytes = await decode(bytes, { maxOutputLength: maxBytes });
  }
  return bytes;
}

/** Method 8 in the low bits, and a checksum that makes both bytes a multiple of 31 (RFC 1950 §2.2). */
function hasZlibHeader([first = 0, second = 0]: Uint8Array): boolean {
  return (first & 0x0f) === 8 && (first * 256 + second) % 31 === 0;
}
