import { once } from "node:events";
import { createConnection, type Socket } from "node:net";
import type { ClusterView } from "../../../src/library/client/transport.ts";
import { eventually } from "../eventually.ts";
import { unlessLate } from "../late-refusals.ts";

/** A bare client of `GET /connect` that shares no code with src/library/client. */
export class WireClient implements Disposable {
  readonly announcements: ClusterView[] = [];
  /** Resolves with the close code. */
  readonly closed: Promise<number>;
  replyFrames = 0;
  /** They are kept unread. */
  readonly binaryFrames: Buffer[] = [];
  private readonly replies = new Map<number, [status: number, body: unknown]>();
  private lastId = 0;

  private constructor(readonly socket: WebSocket) {
    this.closed = new Promise((resolve) => socket.addEventListener("close", ({ code }) => resolve(code)));
    socket.addEventListener("message", ({ data }) => {
      if (typeof data !== "string") return void this.binaryFrames.push(data as Buffer);
      const frame = JSON.parse(data as string) as ClusterView | [number, number, unknown][];
      if (!Array.isArray(frame)) return void this.announcements.push(frame);
      this.replyFrames++;
      for (const [id, status, body] of frame) if (status >= 200) this.replies.set(id, [status, body]);
    });
  }

  static async open(url: string): Promise<WireClient> {
    const client = new WireClient(new WebSocket(`${url.replace("http", "ws")}/connect`, ["other", "mufakat.v1"]));
    await once(client.socket, "open");
    return client;
  }

  static async greet(url: string): Promise<WireClient> {
    const client = await WireClient.open(url);
    client.socket.send('{"version":1}');
    await eventually(() => client.announcements[0], { what: "the welcome" });
    return client;
  }

  send(...request: [name: string, input: unknown, options?: object]): number {
    this.socket.send(JSON.stringify([[++this.lastId, ...request]]));
    return this.lastId;
  }

  reply(id: number) {
    return eventually(() => this.replies.get(id), { what: `reply ${id}` });
  }

  call(...request: Parameters<WireClient["send"]>) {
    return unlessLate(
      () => this.reply(this.send(...request)),
      ([status, body]) => status === 503 && body,
    );
  }

  /** Breaks the connection without a closing handshake. */
  [Symbol.dispose](): void {
    (this.socket as unknown as { terminate(): void }).terminate();
  }
}

/** A binary frame, as docs/reference/connection.md describes it. @param bounds the start and the end of each body */
export function binaryFrame(json: string | Buffer, attached: readonly number[] = [], bounds: readonly number[] = []) {
  const trailer = Uint32Array.of(...bounds, bounds.length / 2, Buffer.byteLength(json));
  return new Uint8Array(Buffer.concat([Buffer.from(json), Buffer.from(attached), Buffer.from(trailer.buffer)]));
}

/** Sends the hello and one frame of 126 to 65,535 ASCII characters. The socket reads nothing until it is resumed. */
export async function unreadSocket(url: string, frame: string): Promise<Socket> {
  const { hostname, port, host } = new URL(url);
  const socket = createConnection(Number(port), hostname).on("error", () => {});
  socket.write(
    `GET /connect HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n` +
      "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: mufakat.v1\r\n\r\n",
  );
  await once(socket, "data");
  socket.pause();
  for (const text of ['{"version":1}'.padEnd(126), frame]) {
    // A final text frame with a 16-bit length and a mask of zeros (RFC 6455 §5.2).
    socket.write(
      Buffer.concat([Buffer.of(0x81, 0xfe, text.length >> 8, text.length & 0xff, 0, 0, 0, 0), Buffer.from(text)]),
    );
  }
  return socket;
}
