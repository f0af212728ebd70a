import { randomFillSync } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { buffer } from "node:stream/consumers";
import { WebSocket } from "ws";
import type { Fetch, Network } from "../runtime.ts";

/** Uses `ws`: the WebSockets of Node and Deno cannot be destroyed. */
export function nodeNetwork(ca: string | undefined): Network {
  // `maxPayload: 0` removes the size limit, because the node bounds its own frames.
  const options = { perMessageDeflate: false, maxPayload: 0, generateMask, ...(ca !== undefined && { ca }) };
  return {
    fetch: ca === undefined ? undefined : fetchTrusting(ca),
    WebSocket: class extends WebSocket {
      static readonly hasBinaryFrames = true;

      constructor(url: string, protocol: string) {
        super(url, protocol, options);
      }

      /** Given a string, `ws` would count its bytes twice, and write the frame in two parts. */
      override send(frame: string | Uint8Array): void {
        // Masking copies the bytes before `send` returns: see `generateMask`.
        if (typeof frame !== "string") super.send(frame, { binary: true });
        else super.send(Buffer.from(frame), { binary: false });
      }

      /** Passes on the bytes of a frame. The client scans bytes, and would have to encode a string again. */
      override addEventListener(type: string, listener: (event: never) => void): void {
        if (type === "message") this.on(type, (data, isBinary) => listener({ data, isBinary } as never));
        else super.addEventListener(type, listener);
      }
    },
  };
}

const maskKeys = new Uint32Array(2048);
let unusedKeys = 0;

/**
 * Draws a random masking key (RFC 6455 §5.3), but never zero. With a zero key, `ws` skips the masking and so does not
 * copy the bytes, whose buffer the client reuses for the next frame.
 */
function generateMask(key: Buffer): void {
  if (unusedKeys === 0) unusedKeys = randomFillSync(maskKeys).length;
  key.writeUInt32LE(maskKeys[--unusedKeys] || 1);
}

/** Implements the part of `fetch` that the client uses, because the standard `fetch` cannot be given a CA. */
function fetchTrusting(ca: string): Fetch {
  // The timeout closes an idle connection before the node does, which could happen just as a new request is sent. Deno
  // gets no keep-alive, because a request that is aborted on a reused connection would keep its process alive.
  const agent = new Agent({ ca, keepAlive: !("Deno" in globalThis), timeout: 4_000 });
  return async (url, { method, headers, body, signal }) => {
    // Under Deno the body is a stream.
    const content = body ? new Uint8Array(await new Response(body).arrayBuffer()) : undefined;
    const reply = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { agent, method, headers: headers as Record<string, string>, signal: signal ?? undefined };
      request(url, options, resolve).on("error", reject).end(content);
    });
    const bytes = await buffer(reply);
    const init = { status: reply.statusCode ?? 0, headers: reply.headers as Record<string, string> };
    return new Response(bytes.length === 0 ? null : bytes, init);
  };
}
