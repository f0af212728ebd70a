import type { SocketClass } from "./socket-transport.ts";

/** Whether a class of sockets may get binary frames. Bun's own qualifies, but not one that has replaced it, as happy-dom does. */
export function supportsBinaryFrames(sockets: SocketClass): boolean {
  return (
    sockets.hasBinaryFrames ??
    ("Bun" in globalThis && /^function WebSocket\(\) \{\s+\[native code\]/.test(String(sockets)))
  );
}
