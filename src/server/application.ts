import type { AccessGate } from "./access/gate.ts";
import type { CacheApi } from "./cache/cache-api.ts";
import type { NodeStatus } from "./cluster/control-group.ts";
import type { DashboardPage } from "./pages/dashboard.ts";
import type { ClientLimit, HttpStatistics } from "./telemetry/http-statistics.ts";
import type { Metrics } from "./telemetry/metrics.ts";
import type { Run } from "./dispatch/handler.ts";
import type { Tracer } from "./telemetry/tracing/trace.ts";

/** The dependencies of the HTTP application. */
export interface ApplicationOptions {
  readonly run: Run;
  /** Enables token checks. */
  readonly access?: AccessGate | undefined;
  /** Enables `/connect`, which announces the members and leaders. */
  readonly status?: () => NodeStatus;
  /** Enables `/metrics`. */
  readonly metrics?: Metrics;
  readonly statistics?: HttpStatistics;
  /** Enables `/cache`. */
  readonly cache?: CacheApi | undefined;
  /** Enables `/cluster/backup`. */
  readonly backups?: {
    /** Streams a backup of the cluster, or of one group. @throws {ApiError} */
    open(signal: AbortSignal, only?: number, token?: string): Promise<ReadableStream<Uint8Array>>;
  };
  /** Enables `/docs` by supplying its static files. */
  readonly assets?: (name: string) => Blob | undefined;
  /** Enables `/ui`. A page from one of the members' `addresses` may open a connection. */
  readonly dashboard?: { page(): Promise<DashboardPage>; addresses(): readonly string[] };
  /** Accepted `Host` names, without port, in addition to IP literals and `localhost`. */
  readonly allowedHosts: readonly string[];
  /** Receives unexpected errors. The client sees only `internal`. */
  readonly onInternalError?: (error: unknown, route: string, traceId?: string) => void;
  /** Receives the other errors of requests that are part of a trace. */
  readonly onTracedError?: ((code: string, route: string, traceId: string) => void) | undefined;
  /** Enables spans. */
  readonly tracer?: Tracer | undefined;
}

/** What the HTTP server lets the application do with a request. */
export interface RequestControls {
  /** Extends the idle timeout of the request's connection. */
  timeout(request: Request, seconds: number): void;
  /** The client's IP address, while it is connected. */
  addressOf?(request: Request): string | undefined;
  /** The same address, with the port that tells its sockets apart. */
  socketOf?(request: Request): { readonly address: string; readonly port: number } | undefined;
  /** Switches to WebSocket; the server then ignores the response. @returns false if the handshake is invalid */
  upgrade(request: Request, protocol: string, accept: AcceptSocket): boolean;
}

export type AcceptSocket = (socket: ClientSocket) => SocketHandler;

/** The node's end of a WebSocket. */
export interface ClientSocket {
  readonly remoteAddress?: string;
  /** @returns −1 if the frame was queued behind unread ones, 0 if it was dropped, and otherwise its size */
  send(text: string): number;
  close(code: number, reason: string): void;
}

export interface SocketHandler {
  received(frame: string | Uint8Array): void;
  /** The queued frames have been written. */
  drained(): void;
  /** @param limit the limit that ended the connection, if one did */
  closed(code: number, limit?: ClientLimit): void;
  /** Refuses new requests, gives those under way `graceMs` to finish, and closes the socket. */
  stop(graceMs: number): Promise<void>;
}

/** Implemented in `routes/` and injected by `main.ts`, so that the server does not depend on the routes. */
export type CreateApplication = (options: ApplicationOptions) => {
  fetch(request: Request, server: RequestControls): Response | Promise<Response>;
};
