import type { SocketClass } from "./socket-transport.ts";

/**
 * Whether this WebSocket class can handle binary frames. Bun's native class can, but not a replacement for it, such as
 * happy-dom's.
 */
export function supportsBinaryFrames(sockets: SocketClass): boolean {
  return (
    sockets.hasBinaryFrames ??
    ("Bun" in globalThis && /^function WebSocket\(\) \{\s+\[native code\]/.test(String(sockets)))
  );
}
