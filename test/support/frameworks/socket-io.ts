import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Server, type ServerOptions } from "socket.io";
import { io as connectBrowser, type Socket } from "socket.io-client";
import type { Cluster } from "../../../src/library/client/index.ts";
import { type AdapterOptions, createAdapter } from "../../../src/library/socket-io/index.ts";
import { eventually } from "../eventually.ts";

export interface Site {
  readonly io: Server;
  readonly url: string;
  /** What the adapter has passed to `onError`. */
  readonly errors: unknown[];
  gaps: number;
}

export interface Visitor {
  readonly socket: Socket;
  /** The first argument of each event `news`. */
  readonly news: unknown[];
}

/** Starts Socket.IO servers and clients, and closes them all. */
export class Sites implements AsyncDisposable {
  private readonly sites: Site[] = [];
  private readonly sockets: Socket[] = [];

  /** @param adapterOf may be that of an earlier release */
  constructor(private readonly adapterOf: typeof createAdapter = createAdapter) {}

  async start(cluster: Cluster, server: Partial<ServerOptions> = {}, options: AdapterOptions = {}): Promise<Site> {
    const http = createServer();
    await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
    const errors: unknown[] = [];
    const adapter = this.adapterOf(cluster, {
      timeoutMs: 30_000,
      onError: (error) => errors.push(error),
      onGap: () => site.gaps++,
      ...options,
    });
    const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
    const site: Site = { io: new Server(http, { ...server, adapter }), url, errors, gaps: 0 };
    this.sites.push(site);
    return site;
  }

  /** @param auth such as the `pid` and `offset` of an earlier connection */
  async visit(site: Site, namespace = "/", auth: object = {}): Promise<Visitor> {
    const options = { transports: ["websocket"], forceNew: true, reconnection: false, auth };
    const socket = connectBrowser(site.url + namespace, options);
    this.sockets.push(socket);
    const news: unknown[] = [];
    socket.on("news", (item: unknown) => news.push(item));
    await new Promise<void>((resolve, reject) => socket.once("connect", resolve).once("connect_error", reject));
    return { socket, news };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.sockets) socket.disconnect();
    await Promise.all(this.sites.map(({ io }) => io.close()));
  }
}

export async function hears({ news }: Visitor, item: unknown): Promise<void> {
  await eventually(() => news.includes(item), { what: () => `${String(item)} among ${news.slice(-20).join()}` });
}

/** Breaks a visitor's connection. @returns the `auth` with which its client would return */
export async function dropOut({ socket }: Visitor, from: Site): Promise<{ pid: string; offset: string }> {
  const id = socket.id!;
  socket.io.engine.close();
  await eventually(() => !from.io.sockets.sockets.has(id), { what: "the server to notice the disconnection" });
  const { _pid: pid, _lastOffset: offset } = socket as unknown as { _pid: string; _lastOffset: string };
  return { pid, offset };
}
