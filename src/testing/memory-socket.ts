import { Connections } from "../../routes/connection/connections.ts";
import { registry } from "../../routes/registry.ts";
import type { Socket, SocketClass } from "../library/client/socket-transport.ts";
import type { ClientSocket, SocketHandler, WireFrame } from "../node/server/plumbing/http/request-controls.ts";
import { Dispatcher } from "../node/server/plumbing/dispatch/dispatcher.ts";
import type { MemoryClock } from "./memory-clock.ts";
import type { MemoryNode } from "./memory-node.ts";

/** Returns a WebSocket class whose instances all reach this node, through the code that serves `GET /connect`. */
export function socketsTo(node: MemoryNode, clock: MemoryClock): SocketClass {
  // oxlint-disable-next-line no-console -- the test's output is this node's only log
  const report = (error: unknown, operation: string): void => console.error(`mufakat: ${operation} failed:`, error);
  const connections = new Connections(
    new Dispatcher({ run: node.run, onInternalError: report }),
    registry,
    node.status,
    { beforeFlush: (flush) => clock.defer(flush), hasFixedLeaders: true },
  );
  return class extends MemorySocket {
    constructor() {
      super(clock);
      this.open((socket) => connections.accept(socket, false));
    }
  };
}

/** Delivers each event in a later step, so that neither side is re-entered while it sends. */
class MemorySocket implements Socket {
  static readonly hasBinaryFrames = true;
  readonly isInMemory = true;
  private readonly listeners: { readonly type: string; readonly listener: (event: never) => void }[] = [];
  private handler: SocketHandler | undefined;
  private isClosed = false;

  constructor(private readonly clock: MemoryClock) {}

  addEventListener(type: string, listener: (event: never) => void): void {
    this.listeners.push({ type, listener });
  }

  send(frame: WireFrame): void {
    const copy = copyOf(frame);
    this.clock.defer(() => this.handler?.received(copy));
  }

  close(code = 1005, reason = ""): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.clock.defer(() => this.handler?.closed(code));
    this.emit("close", { code, reason });
  }

  protected open(accept: (socket: ClientSocket) => SocketHandler): void {
    this.handler = accept({
      send: (data) => {
        this.emit("message", { data: copyOf(data) });
        return data.length;
      },
      close: (code, reason) => this.close(code, reason),
    });
    this.emit("open", {});
  }

  private emit(emitted: string, event: object): void {
    this.clock.defer(() => {
      for (const { type, listener } of this.listeners) if (type === emitted) listener(event as never);
    });
  }
}

function copyOf(frame: WireFrame): WireFrame {
  return typeof frame === "string" ? frame : Buffer.from(frame);
}
