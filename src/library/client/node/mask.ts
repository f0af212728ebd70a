// The build gives this module to `ws` in place of its optional native package `bufferutil`. Without one, `ws` masks
// each byte separately, which takes up to a sixth of the CPU time of a client that sends large values.

const keyWord = new Int32Array(1);
const keyBytes = new Uint8Array(keyWord.buffer);

/** Masks a frame's payload (RFC 6455 §5.3). `output` may be `source` if `offset` is 0. */
export function mask(source: Uint8Array, key: Uint8Array, output: Uint8Array, offset: number, length: number): void {
  if (output !== source) output.set(source.subarray(0, length), offset);
  applyKey(output, key, offset, length);
}

export function unmask(payload: Uint8Array, key: Uint8Array): void {
  applyKey(payload, key, 0, payload.length);
}

function applyKey(bytes: Uint8Array, key: Uint8Array, offset: number, length: number): void {
  // An Int32Array must start at a multiple of four.
  const head = Math.min(length, -(bytes.byteOffset + offset) & 3);
  const count = (length - head) >> 2;
  for (let at = 0; at < head; at++) (bytes[offset + at] as number) ^= key[at] as number;
  for (let at = head + 4 * count; at < length; at++) (bytes[offset + at] as number) ^= key[at & 3] as number;
  for (let at = 0; at < 4; at++) keyBytes[at] = key[(head + at) & 3] as number;
  if (count > 0) applyWord(new Int32Array(bytes.buffer, bytes.byteOffset + offset + head, count));
}

function applyWord(words: Int32Array): void {
  const word = keyWord[0] as number;
  for (let at = 0; at < words.length; at++) (words[at] as number) ^= word;
}
