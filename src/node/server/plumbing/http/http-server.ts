import type { Server, WebSocketHandler } from "bun";
import { stoppingError } from "../../../../api/connection.ts";
import { ApiError } from "../../../../api/errors.ts";
import { isSqsRequest, sqsErrorResponse } from "../../../../api/sqs/replies.ts";
import { listenOnAnyFamily } from "../../../io/any-family.ts";
import { formatHostPort, type HostPort } from "../../../../api/text/addresses.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { PassingStartError, StartError } from "../../../../core/kernel/start-error.ts";
import type { AcceptSocket, RequestControls, SocketHandler } from "./request-controls.ts";
import { DEFAULT_IDLE_SECONDS } from "../base/configuration.ts";
import type { ClientLimit } from "../telemetry/http-statistics.ts";
import { RenewablePort } from "./renewable-port.ts";

export interface HttpServer {
  /** The bound address, with the actual port if 0 was requested. */
  readonly address: HostPort;
  /** Replaces the request handler. */
  answerWith(fetch: Fetch): void;
  /** Rejects new requests, gives those in flight `graceMs` to finish, then closes every connection. Idempotent. */
  stop(graceMs: number): Promise<void>;
  /**
   * Presents this certificate to new connections of the ports that have TLS. Open connections go on.
   *
   * @returns false if it is too soon after the last change
   * @throws {Error} with the reason, if a port keeps its certificate
   */
  present(pem: ClientTls["pem"]): boolean;
}

/** One `Bun.serve` server. Its certificate cannot change, so a renewal needs a new listener. */
export interface Listener extends Omit<HttpServer, "present"> {
  /** Binds the same port with `SO_REUSEPORT`. */
  successor(pem: ClientTls["pem"]): Listener;
  /** Asks each HTTP client to use a new connection after its next request. */
  dismissClients(): void;
  /** Whether no HTTP request is under way, and none has begun in the last `ms` milliseconds. */
  isIdleFor(ms: number): boolean;
  /**
   * Closes the listening socket and the idle connections. Resolves when the other connections have ended, and their
   * lock and semaphore waiters are cancelled.
   */
  close(): Promise<void>;
}

export type Fetch = (request: Request, server: RequestControls) => Response | Promise<Response>;

export interface ClientTls {
  readonly pem: { readonly key: string; readonly cert: string };
  /** Whether the main port serves TLS instead of plain HTTP. */
  readonly isRequired: boolean;
  /** A further port, which always serves TLS. */
  readonly secondPort: number | undefined;
}

interface Port extends HostPort {
  readonly pem?: ClientTls["pem"] | undefined;
  readonly isShared?: boolean;
  /** The flag that sets this port, for error messages. */
  readonly flag: string;
}

interface SocketData {
  readonly accept: AcceptSocket;
  handler?: SocketHandler;
}

/** Above the API's limit, so that a slightly oversized body gets a typed error. Larger bodies are dropped unread. */
const HARD_BODY_LIMIT_BYTES = 16 * limits.maxBodyBytes;
/** The time allowed for a request that does not ask for more. */
const REQUEST_SECONDS = 20;
const STOP_POLL_MS = 5;
/**
 * A stopping node closes its port after this long without a request, by when rejected clients have moved to another
 * node. Closing sooner could drop a request in transit, and its client would not know that it had no effect.
 */
export const QUIET_MS = 50;
/** The longest that a stopping node waits for a gap in the requests, so that busy clients cannot block a shutdown. */
const LINGER_MS = 500;
/** Bun enforces two limits of a WebSocket itself, and reports them with this code and these reasons. */
const NO_CLOSE_FRAME = 1006;
const LIMIT_BY_REASON: ReadonlyMap<string, ClientLimit> = new Map([
  ["Received too big message", "maxRequestFrameBytes"],
  ["WebSocket timed out from inactivity", "connectionIdleMs"],
]);

/**
 * Listens for clients.
 *
 * @param idleSeconds the idle timeout of connections: at most 255, or 0 for none
 * @throws {StartError} if the address cannot be bound
 */
export function startHttpServer(
  listen: HostPort,
  fetch: Fetch,
  onInternalError: (error: unknown) => void,
  idleSeconds: number = DEFAULT_IDLE_SECONDS,
  tls?: ClientTls,
): HttpServer {
  const open = (port: Port): HttpServer =>
    new RenewablePort(
      openListener(port, fetch, onInternalError, idleSeconds),
      port.pem,
      idleSeconds * 1000,
      onInternalError,
    );
  const main = open({ ...listen, pem: tls?.isRequired === true ? tls.pem : undefined, flag: "--listen HOST:PORT" });
  if (tls?.secondPort === undefined) return main;
  try {
    const both = [main, open({ host: listen.host, port: tls.secondPort, pem: tls.pem, flag: "--tls-port PORT" })];
    return {
      address: main.address,
      answerWith: (next) => both.forEach((server) => server.answerWith(next)),
      present: (pem) => both.every((server) => server.present(pem)),
      stop: async (graceMs) => void (await Promise.all(both.map((server) => server.stop(graceMs)))),
    };
  } catch (error) {
    void main.stop(0);
    throw error;
  }
}

function openListener(
  listen: Port,
  fetch: Fetch,
  onInternalError: (error: unknown) => void,
  idleSeconds: number,
): Listener {
  let current = fetch;
  let isDismissing = false;
  let stopped: Promise<void> | undefined;
  let lastRequestMs = Number.NEGATIVE_INFINITY;
  const sockets = new Set<SocketHandler>();
  const controls: RequestControls = {
    addressOf: (request) => server.requestIP(request)?.address,
    socketOf: (request) => server.requestIP(request) ?? undefined,
    upgrade: (request, protocol, accept) =>
      server.upgrade(request, { headers: { "Sec-WebSocket-Protocol": protocol }, data: { accept } }),
    // Only raises the timeout. It stays in force after the reply, so a lower one could close the connection just as
    // the next request arrives.
    timeout(request: Request, seconds: number): void {
      if (idleSeconds > 0 && seconds > idleSeconds) server.timeout(request, seconds);
    },
  };
  /**
   * Serves a request under a longer idle timeout. Bun counts a connection as idle while its handler runs, and if Bun
   * closed the connection then, the client would not learn the outcome.
   */
  const answerInTime = async (request: Request): Promise<Response> => {
    let asksForMore = false;
    server.timeout(request, REQUEST_SECONDS);
    const response = await current(request, {
      ...controls,
      timeout(_request, seconds) {
        if (seconds <= REQUEST_SECONDS) return;
        asksForMore = true;
        server.timeout(request, seconds);
      },
    });
    if (!asksForMore) server.timeout(request, idleSeconds);
    return response;
  };
  const isSoonIdle = idleSeconds > 0 && idleSeconds < REQUEST_SECONDS;
  const answer = (request: Request): Response | Promise<Response> => {
    lastRequestMs = performance.now();
    if (stopped !== undefined) return stopping(request);
    const response = isSoonIdle ? answerInTime(request) : current(request, controls);
    return isDismissing ? lastOfConnection(response) : response;
  };
  const server = serve(listen, answer, socketEvents(sockets), onInternalError, idleSeconds);
  const address = { host: listen.host, port: server.port ?? listen.port };
  return {
    address,
    answerWith: (next) => void (current = next),
    successor: (pem) =>
      openListener({ ...listen, ...address, pem, isShared: true }, current, onInternalError, idleSeconds),
    dismissClients: () => void (isDismissing = true),
    isIdleFor: (ms) => server.pendingRequests === 0 && performance.now() - lastRequestMs >= ms,
    close: () => server.stop(false).then(() => untilEmpty(sockets)),
    stop: (graceMs) => (stopped ??= stopServer(server, sockets, graceMs, () => lastRequestMs)),
  };
}

/**
 * Resolves when all WebSocket handlers are gone. The handler of a broken connection stays for `waiterGraceMs`, so
 * polling more often than that would gain little.
 */
async function untilEmpty(sockets: ReadonlySet<SocketHandler>): Promise<void> {
  while (sockets.size > 0) await new Promise((done) => setTimeout(done, limits.waiterGraceMs).unref());
}

async function lastOfConnection(reply: Response | Promise<Response>): Promise<Response> {
  const response = await reply;
  response.headers.set("Connection", "close");
  return response;
}

/** @param sockets tracks the handlers of the open connections, which a stopping node must stop */
function socketEvents(sockets: Set<SocketHandler>): WebSocketHandler<SocketData> {
  return {
    maxPayloadLength: limits.maxRequestFrameBytes,
    // Bun pings shortly before this timeout, so it ends only half-open connections.
    idleTimeout: limits.connectionIdleMs / 1000,
    // The handler stops sending as soon as Bun has to buffer a frame, so Bun never needs to drop one.
    backpressureLimit: 0,
    open(socket) {
      socket.data.handler = socket.data.accept(socket);
      sockets.add(socket.data.handler);
    },
    message: ({ data }, frame) => data.handler?.received(frame),
    pong: ({ data }, payload) => data.handler?.ponged?.(payload.toString()),
    drain(socket) {
      if (socket.getBufferedAmount() === 0) socket.data.handler?.drained();
    },
    close({ data: { handler } }, code, reason) {
      if (handler === undefined) return;
      handler.closed(code, code === NO_CLOSE_FRAME ? LIMIT_BY_REASON.get(reason) : undefined);
      // Keep the handler while its lock waiters outlive the socket, so that a stopping node still cancels them.
      // Otherwise they could be granted locks that no client uses, and hold them for a whole TTL (rule L7).
      if (handler.hasCalls) setTimeout(() => sockets.delete(handler), limits.waiterGraceMs).unref();
      else sockets.delete(handler);
    },
  };
}

function serve(
  listen: Port,
  fetch: (request: Request) => Response | Promise<Response>,
  websocket: WebSocketHandler<SocketData>,
  onInternalError: (error: unknown) => void,
  idleTimeout: number,
): Server<SocketData> {
  try {
    return listenOnAnyFamily(listen.host, (hostname) =>
      Bun.serve({
        hostname,
        port: listen.port,
        ...(listen.pem !== undefined && { tls: listen.pem }),
        idleTimeout,
        maxRequestBodySize: HARD_BODY_LIMIT_BYTES,
        development: false,
        // With `development: false` Bun defaults to true, so a second node could bind the port and share its requests.
        reusePort: listen.isShared === true,
        fetch,
        websocket,
        error: (error) => {
          onInternalError(error);
          return errorResponse(new ApiError("internal"));
        },
      }),
    );
  } catch (error) {
    throw startError(listen, error);
  }
}

function startError({ host, port, flag }: Port, error: unknown): StartError {
  const address = formatHostPort({ host, port });
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  switch (code) {
    case "EADDRINUSE":
      return new PassingStartError(
        `The address ${address} is in use by another process: choose another one with ${flag}.`,
      );
    case "EACCES":
      return new StartError(`No permission to listen on ${address}: choose a port above 1023 with ${flag}.`);
    default:
      return new PassingStartError(
        `Cannot listen on ${address} (${code || "unknown error"}): choose another address with ${flag}.`,
      );
  }
}

async function stopServer(
  server: Server<SocketData>,
  sockets: ReadonlySet<SocketHandler>,
  graceMs: number,
  lastRequestMs: () => number,
): Promise<void> {
  const deadlineMs = performance.now() + graceMs;
  await Promise.all([...sockets].map((socket) => socket.stop(graceMs)));
  // Keep the port open and reject new requests with a reply. `stop(false)` would drop connections, and those clients
  // would not know that their requests had no effect.
  while (server.pendingRequests > 0 && performance.now() < deadlineMs) await Bun.sleep(STOP_POLL_MS);
  await untilQuiet(lastRequestMs, Math.min(LINGER_MS, graceMs));
  await server.stop(true);
}

/**
 * Waits until no request has arrived for {@link QUIET_MS}. Time in which the process was paused does not count as
 * quiet, because the node has not read its sockets then.
 */
async function untilQuiet(lastRequestMs: () => number, maxMs: number): Promise<void> {
  let quietMs = 0;
  let waitedMs = 0;
  while (quietMs < QUIET_MS && waitedMs < maxMs) {
    const startMs = performance.now();
    await Bun.sleep(STOP_POLL_MS);
    const elapsedMs = performance.now() - startMs;
    const hasStalled = elapsedMs >= QUIET_MS;
    // Cap the time that one iteration counts for, so that one long pause does not use up the wait. Still count some, so
    // that a node whose every iteration is slow stops in the end.
    waitedMs += Math.min(elapsedMs, QUIET_MS);
    quietMs = hasStalled || lastRequestMs() >= startMs ? 0 : quietMs + STOP_POLL_MS;
  }
}

function stopping(request: Request): Response {
  const response = isSqsRequest(request) ? sqsErrorResponse(stoppingError()) : errorResponse(stoppingError());
  response.headers.set("Connection", "close");
  response.headers.set("Retry-After", "1");
  return response;
}

function errorResponse(error: ApiError): Response {
  return Response.json(error.body(), { status: error.status });
}
