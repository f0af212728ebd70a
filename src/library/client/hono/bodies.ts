// Reading a body that the route or the visitor must still be able to read.
import { systemClock } from "../clock.ts";
import { concatBytes } from "../concat-bytes.ts";
import type { Context } from "./types.ts";

interface KeptBody {
  readonly body: ArrayBuffer | string | Blob;
  /** False if the body may differ from the one that was sent. */
  readonly isExact: boolean;
}

/** Reads the body of a cloned request or response. */
export async function readBody(
  body: ReadableStream<Uint8Array> | null,
  maxBytes: number,
  maxMs?: number,
): Promise<Uint8Array | "too large" | "too slow"> {
  if (body === null) return new Uint8Array();
  const reader = body.getReader();
  const late = Promise.withResolvers<void>();
  const stopTimer = maxMs === undefined ? undefined : systemClock.after(maxMs, late.resolve);
  try {
    const chunks: Uint8Array[] = [];
    for (let size = 0; ;) {
      const chunk = await Promise.race([reader.read(), late.promise]);
      if (chunk === undefined) return "too slow";
      if (chunk.done) return concatBytes(chunks);
      size += chunk.value.length;
      if (size > maxBytes) return "too large";
      // Copy, because the stream may reuse the chunk.
      chunks.push(new Uint8Array(chunk.value));
    }
  } finally {
    stopTimer?.();
    // Not awaited, because cancelling a cloned body settles only when the original body has ended too.
    reader.cancel().catch(() => {});
  }
}

/**
 * The body that earlier middleware has read. Up to Hono 4.8.3, `c.req.json()` keeps only the parsed value. Serializing
 * that value gives the signed text only if the publisher has used `JSON.stringify` too.
 *
 * @throws if Hono has kept nothing, because the middleware has read `c.req.raw`
 */
export async function keptBody({ req }: Context): Promise<KeptBody> {
  // Hono 4.0 cannot convert a cached body to another form, so use the form that it has before trying `req.text()`.
  const { arrayBuffer, text, blob, json } = req.bodyCache as Partial<Record<string, Promise<KeptBody["body"]>>>;
  const exact = arrayBuffer ?? text ?? blob;
  // If the body was not JSON, it is no valid message. An empty string stands in for it, and fails the signature check.
  if (exact === undefined && json !== undefined)
    return { body: await json.then(JSON.stringify, () => ""), isExact: false };
  return { body: await (exact ?? req.text()), isExact: true };
}
