import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { freePorts } from "../free-ports.ts";

interface Trap {
  readonly word: string;
  readonly spring: (client: Socket, reply: Buffer) => Promise<void>;
}

/** A TCP relay in front of a node. It breaks the connection at a chosen reply, which it recognises by a word in it. */
export class LossyRelay implements Disposable {
  readonly port: number = freePorts(1)[0]!;
  readonly url: string = `http://127.0.0.1:${this.port}`;
  /** The number of WebSockets that the node has accepted. */
  upgrades = 0;
  private server: Server | undefined;
  private readonly sockets = new Set<Socket>();
  private trap: Trap | undefined;

  constructor(private readonly nodePort: number) {}

  async start(): Promise<this> {
    if (this.server !== undefined) return this;
    this.server = createServer((client) => this.relay(client)).listen(this.port, "127.0.0.1");
    await once(this.server, "listening");
    return this;
  }

  /** Closes all connections, and refuses new ones. */
  stop(): void {
    this.server?.close();
    this.server = undefined;
    for (const socket of this.sockets) socket.destroy();
  }

  /** Closes the connection in place of the next reply that holds `word`, once `meanwhile` has finished. */
  loseReply(word: string, meanwhile: () => unknown): void {
    const spring = async (client: Socket): Promise<void> => {
      await meanwhile();
      client.destroy();
    };
    this.trap = { word, spring };
  }

  /** Passes on the next reply that holds `word`, and stops. */
  stopAfter(word: string): void {
    const spring = async (client: Socket, reply: Buffer): Promise<void> => {
      this.sockets.delete(client);
      this.stop();
      // The header keeps the client from reusing a connection that is about to close.
      client.end(reply.toString().replace("\r\n", "\r\nConnection: close\r\n"));
    };
    this.trap = { word, spring };
  }

  [Symbol.dispose](): void {
    this.stop();
  }

  private relay(client: Socket): void {
    const node = connect(this.nodePort, "127.0.0.1");
    let isSprung = false;
    for (const socket of [client, node]) {
      this.sockets.add(socket.setNoDelay());
      socket.on("error", () => {}).on("close", () => this.sockets.delete(socket));
    }
    client.on("data", (bytes) => node.write(bytes)).on("close", () => node.destroy());
    node.on("close", () => isSprung || client.end());
    node.on("data", (bytes: Buffer) => {
      const { trap } = this;
      if (isSprung) return;
      if (bytes.includes("HTTP/1.1 101")) this.upgrades++;
      if (trap === undefined || !bytes.includes(trap.word)) return void client.write(bytes);
      isSprung = true;
      this.trap = undefined;
      void trap.spring(client, bytes);
    });
  }
}
