import { base64UrlOf } from "../../../../api/text/base64.ts";

const BYTES_PER_ID = 16;
const pool = new Uint8Array(BYTES_PER_ID * 256);
let next = pool.length;

/** @returns 128 cryptographically random bits as 22 base64url characters (RFC 4648 §5) */
export function randomId(): string {
  // Fetch randomness for 256 ids at once, because one call per id would dominate the cost.
  if (next + BYTES_PER_ID > pool.length) {
    crypto.getRandomValues(pool);
    next = 0;
  }
  return base64UrlOf(pool.subarray(next, (next += BYTES_PER_ID)));
}

const NONCE_BYTES = 6;

/** @returns a cryptographically random 48-bit integer */
export function randomNonce(): number {
  if (next + NONCE_BYTES > pool.length) {
    crypto.getRandomValues(pool);
    next = 0;
  }
  let nonce = 0;
  for (let i = 0; i < NONCE_BYTES; i++) nonce = nonce * 256 + (pool[next++] ?? 0);
  return nonce;
}
