import { limits } from "../api/limits.ts";
import { systemClock } from "../clock.ts";
import { concatBytes } from "../concat-bytes.ts";
import { encoder } from "../json.ts";

/** Why a request is not from the cluster. */
export interface Rejection {
  readonly status: 401 | 405 | 413;
  readonly message: string;
}

const HMAC = { name: "HMAC", hash: "SHA-256" };
/** The most signatures that are checked, since each costs a pass over the body. A secret rotation needs two. */
const MAX_SIGNATURES = 4;

/**
 * Checks a request as Standard Webhooks says.
 *
 * @param mismatch the message for a signature that does not match
 * @returns its body if one of the keys has signed it
 */
export async function verifiedBody(
  request: Request,
  keys: readonly Uint8Array<ArrayBuffer>[],
  mismatch: string = "The signature does not match: the push and this endpoint must have the same secret.",
): Promise<string | Rejection> {
  if (request.method !== "POST") return { status: 405, message: "Messages are pushed with POST." };
  const [id, timestamp, list] = ["id", "timestamp", "signature"].map((name) => request.headers.get(`webhook-${name}`));
  const signatures = list?.match(/(?<=^v1,| v1,)[A-Za-z\d+/]{43}=(?= |$)/g)?.slice(0, MAX_SIGNATURES);
  if (!id || !/^\d{1,12}$/.test(timestamp ?? "") || signatures === undefined) {
    return { status: 401, message: "The request lacks the signature headers of Standard Webhooks." };
  }
  if (Math.abs(systemClock.wallMs() - Number(timestamp) * 1000) > limits.maxPushAgeMs) {
    return {
      status: 401,
      message: "The request is too old or too new: check the clocks of the nodes and of this server.",
    };
  }
  const head = encoder.encode(`${id}.${timestamp}.`);
  const signed = await readAfter(head, request);
  if (signed === undefined) return { status: 413, message: "The body is larger than any message." };
  for (const bytes of keys) {
    const key = await crypto.subtle.importKey("raw", bytes, HMAC, false, ["verify"]);
    for (const signature of signatures) {
      const claimed = Uint8Array.fromBase64(signature);
      if (await crypto.subtle.verify(HMAC, key, claimed, signed))
        return new TextDecoder().decode(signed.subarray(head.length));
    }
  }
  return { status: 401, message: mismatch };
}

/**
 * @returns `head` followed by the body, or undefined if the body is too large. The sender is not verified yet, so
 * reading stops at the limit.
 */
async function readAfter(head: Uint8Array, { body }: Request): Promise<Uint8Array<ArrayBuffer> | undefined> {
  const reader = (body as ReadableStream<Uint8Array> | null)?.getReader();
  const chunks = [head];
  let size = head.length;
  for (let next = await reader?.read(); next?.done === false; next = await reader?.read()) {
    chunks.push(next.value);
    size += next.value.length;
    if (size - head.length > limits.maxStoredBodyBytes) return void reader?.cancel().catch(() => {});
  }
  return concatBytes(chunks);
}
