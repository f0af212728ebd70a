import { dial, type End } from "./connections.ts";
import type { SimulatedServer } from "./http.ts";
import type { SimProcess } from "./world.ts";

/** The code of a connection that ended without a close frame. */
const BROKEN = 1006;
const NO_CODE = 1005;

/** A client's WebSocket to a {@link SimulatedServer}. Its buffers never fill. */
export class SimulatedWebSocket {
  private readonly listeners: { readonly type: string; readonly listener: (event: object) => void }[] = [];
  private end: End | undefined;
  /** What the server's process does with a frame. Undefined until it has accepted the upgrade. */
  private server: { message(text: string): void; closed(code: number, reason: string): void } | undefined;
  private isClosed = false;

  constructor(
    private readonly process: SimProcess,
    address: string,
    protocol: string,
  ) {
    const url = new URL(address.replace(/^ws/, "http"));
    const headers = new Headers({ host: url.host, connection: "Upgrade", upgrade: "websocket" });
    headers.set("sec-websocket-protocol", protocol);
    const fail = (): void => {
      if (!this.isClosed) this.emit("error", {});
      this.closed(BROKEN, "");
    };
    dial<SimulatedServer>(process, url, {
      isAbandoned: () => this.isClosed,
      refused: fail,
      connected: ([client, end], server) => {
        this.end = client;
        client.onClosed = () => (this.server === undefined ? fail() : this.closed(BROKEN, ""));
        const upgrade = (handler: Bun.WebSocketHandler<unknown>, data: unknown): void =>
          this.accept(end, handler, data);
        client.send(() => void server.answer({ url, method: "GET", headers, body: undefined, upgrade }, end, fail));
      },
    });
  }

  addEventListener(type: string, listener: (event: object) => void): void {
    this.listeners.push({ type, listener });
  }

  send(text: string): void {
    this.end?.send(() => this.server?.message(text));
  }

  close(code = NO_CODE, reason = ""): void {
    this.end?.send(() => this.server?.closed(code, reason));
    this.leave(code, reason);
  }

  terminate(): void {
    this.leave(BROKEN, "");
  }

  private leave(code: number, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.end?.close();
    this.process.after(0, () => this.emit("close", { code, reason }));
  }

  private closed(code: number, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.emit("close", { code, reason });
  }

  /** Runs in the server's process. */
  private accept(end: End, handler: Bun.WebSocketHandler<unknown>, data: unknown): void {
    let hasEnded = false;
    const closed = (code: number, reason: string): void => {
      if (hasEnded) return;
      hasEnded = true;
      end.close();
      void handler.close?.(socket, code, reason);
    };
    const socket = {
      data,
      remoteAddress: "127.0.0.1",
      send: (text: string): number => {
        end.send(() => this.isClosed || this.emit("message", { data: text }));
        return end.isOpen ? text.length : 0;
      },
      // The runtime answers a ping, but only while the client's process runs.
      ping: (payload: string): void =>
        end.send(() => this.end?.send(() => void handler.pong?.(socket, Buffer.from(payload)))),
      close: (code: number, reason: string): void => {
        end.send(() => this.closed(code, reason));
        closed(code, reason);
      },
      getBufferedAmount: () => 0,
    } as unknown as Bun.ServerWebSocket<unknown>;
    this.server = { message: (text) => void handler.message?.(socket, text), closed };
    end.onClosed = () => closed(BROKEN, "");
    end.send(() => this.emit("open", {}));
    void handler.open?.(socket);
  }

  private emit(emitted: string, event: object): void {
    for (const { type, listener } of this.listeners) if (type === emitted) listener(event);
  }
}
