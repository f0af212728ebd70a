import type { ClientLimit } from "../telemetry/http-statistics.ts";

/** What the HTTP server lets the application do with a request. */
export interface RequestControls {
  /** Extends the idle timeout of the request's connection. */
  timeout(request: Request, seconds: number): void;
  /** The client's IP address, while it is connected. */
  addressOf?(request: Request): string | undefined;
  /** The client's IP address and port. The port tells apart the sockets of one address. */
  socketOf?(request: Request): { readonly address: string; readonly port: number } | undefined;
  /** Switches to WebSocket; the server then ignores the response. @returns false if the handshake is invalid */
  upgrade(request: Request, protocol: string, accept: AcceptSocket): boolean;
}

/** A text frame or a binary one. */
export type WireFrame = string | Uint8Array;

export type AcceptSocket = (socket: ClientSocket) => SocketHandler;

/** The node's end of a WebSocket. */
export interface ClientSocket {
  readonly remoteAddress?: string;
  /**
   * @param frame bytes make a binary frame, and are copied before this returns
   * @returns −1 if the frame was queued behind unread ones, 0 if it was dropped, and otherwise its size
   */
  send(frame: WireFrame): number;
  close(code: number, reason: string): void;
  ping?(payload: string): void;
  /** Stops reading, which slows the client. Frames that have been read are still delivered. */
  pause?(): void;
  resume?(): void;
}

export interface SocketHandler {
  /** Whether requests are under way. Waiters for locks outlive a broken socket by `waiterGraceMs`. */
  readonly hasCalls: boolean;
  received(frame: WireFrame): void;
  ponged?(payload: string): void;
  /** Called when the socket has written the frames that it had to buffer. */
  drained(): void;
  /** @param limit the limit that ended the connection, if one did */
  closed(code: number, limit?: ClientLimit): void;
  /** Refuses new requests, gives those under way `graceMs` to finish, and closes the socket. */
  stop(graceMs: number): Promise<void>;
}
