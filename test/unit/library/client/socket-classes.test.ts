import { expect, test } from "bun:test";
import { supportsBinaryFrames } from "../../../../src/library/client/binary-sockets.ts";
import type { SocketClass } from "../../../../src/library/client/socket-transport.ts";

test("Bun's own WebSocket gets binary frames, but a class that has replaced it does not", () => {
  const own = globalThis.WebSocket;
  expect(supportsBinaryFrames(own as SocketClass)).toBe(true);
  try {
    for (const replacement of [class WebSocket extends own {}, new Proxy(own, {})]) {
      globalThis.WebSocket = replacement;
      expect(supportsBinaryFrames(replacement as SocketClass)).toBe(false);
    }
  } finally {
    globalThis.WebSocket = own;
  }
});
