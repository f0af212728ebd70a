/** `fetch` and `Bun.serve` for simulated processes. Each request has a connection of its own, and each body arrives whole. */
import { dial, type End, listen, type Listener } from "./connections.ts";
import type { SimProcess } from "./world.ts";

/** The options of `Bun.serve` that the nodes and the loads use. */
export interface ServeOptions {
  readonly port?: number;
  fetch(request: Request, server: SimulatedServer): Response | undefined | Promise<Response | undefined>;
  error?(error: unknown): Response;
  readonly websocket?: Bun.WebSocketHandler<unknown>;
}

/** A request as it travels. */
export interface Sent {
  readonly url: URL;
  readonly method: string;
  readonly headers: Headers;
  readonly body: Uint8Array<ArrayBuffer> | undefined;
  /** Set by a WebSocket. The server calls it to take the connection over. */
  readonly upgrade?: (handler: Bun.WebSocketHandler<unknown>, data: unknown) => void;
}

export function simulatedServe(process: SimProcess, options: ServeOptions): SimulatedServer {
  return new SimulatedServer(process, options);
}

export class SimulatedServer implements Listener {
  readonly port: number;
  readonly url: URL;
  pendingRequests = 0;
  private readonly closePort: () => void;
  private readonly ends = new Set<End>();
  private readonly arrivals = new WeakMap<
    Request,
    { readonly sent: Sent; readonly port: number; isUpgraded: boolean }
  >();

  constructor(
    readonly process: SimProcess,
    private readonly options: ServeOptions,
  ) {
    ({ port: this.port, close: this.closePort } = listen(this, options.port ?? 0));
    this.url = new URL(`http://127.0.0.1:${this.port}/`);
  }

  accepted(end: End): void {
    for (const old of this.ends) if (!old.isOpen) this.ends.delete(old);
    this.ends.add(end);
  }

  /** Runs the handler. `reply` is called in the client's process. */
  async answer(sent: Sent, end: End, reply: (response: Response) => void): Promise<void> {
    const { url, method, headers, body } = sent;
    const gone = new AbortController();
    end.onClosed = () => gone.abort();
    const request = new Request(url, { method, headers, body: body ?? null, signal: gone.signal });
    const arrival = { sent, port: this.process.world.nextSerial(), isUpgraded: false };
    this.arrivals.set(request, arrival);
    this.pendingRequests++;
    const response = await this.respond(request);
    const content = await response?.bytes();
    this.pendingRequests--;
    if (arrival.isUpgraded || response === undefined) return;
    const init = { status: response.status, headers: response.headers };
    end.send(() => reply(new Response(method === "HEAD" || content?.length === 0 ? null : content, init)));
    end.close();
  }

  requestIP(request: Request): { address: string; port: number } {
    return { address: "127.0.0.1", port: this.arrivals.get(request)?.port ?? 0 };
  }

  upgrade(request: Request, { data }: { data: unknown }): boolean {
    const arrival = this.arrivals.get(request);
    const { websocket } = this.options;
    if (arrival?.sent.upgrade === undefined || websocket === undefined) return false;
    arrival.isUpgraded = true;
    arrival.sent.upgrade(websocket, data);
    return true;
  }

  /** No simulated connection times out. */
  timeout(): void {}

  /** @param closesConnections also cuts the requests that are under way */
  async stop(closesConnections = false): Promise<void> {
    this.closePort();
    for (const end of closesConnections ? this.ends : []) {
      if (!end.isOpen) continue;
      end.close();
      end.onClosed();
    }
  }

  private async respond(request: Request): Promise<Response | undefined> {
    try {
      return await this.options.fetch(request, this);
    } catch (error) {
      if (this.options.error === undefined) throw error;
      return this.options.error(error);
    }
  }
}

export async function simulatedFetch(
  process: SimProcess,
  input: string | URL | Request,
  init?: RequestInit,
): Promise<Response> {
  const request = new Request(input as string, init);
  const signal = init?.signal ?? request.signal;
  const body = request.body === null ? undefined : await request.bytes();
  signal.throwIfAborted();
  const url = new URL(request.url);
  const headers = new Headers({ host: url.host, "user-agent": `Bun/${Bun.version}` });
  for (const [name, value] of request.headers) headers.set(name, value);
  if (body !== undefined) headers.set("content-length", String(body.length));

  const { promise, resolve, reject } = Promise.withResolvers<Response>();
  let own: End | undefined;
  const abort = (): void => {
    own?.close();
    reject(signal.reason);
  };
  dial<SimulatedServer>(process, url, {
    isAbandoned: () => signal.aborted,
    refused: () => reject(Object.assign(new Error("Unable to connect."), { code: "ECONNREFUSED" })),
    connected([client, end], server) {
      own = client;
      client.onClosed = () => reject(Object.assign(new Error("The connection was closed."), { code: "ECONNRESET" }));
      client.send(() => void server.answer({ url, method: request.method, headers, body }, end, resolve));
    },
  });
  signal.addEventListener("abort", abort);
  return promise.finally(() => signal.removeEventListener("abort", abort));
}
