import { Caller, type TraceHook } from "./caller.ts";
import { type Clock, systemClock } from "./clock.ts";
import { type Cluster, clusterOver } from "./cluster.ts";
import { MufakatError } from "./errors.ts";
import { type Fetch, httpTransport } from "./http-transport.ts";
import { networkOf } from "./runtime.ts";
import { type SocketClass, socketTransport } from "./socket-transport.ts";
import type { Transport } from "./transport.ts";

export interface ConnectOptions {
  /** A bearer token. Defaults to MUFAKAT_TOKEN. */
  readonly token?: string | undefined;
  /** The text of the cluster's `ca.pem`, to trust instead of the public CAs. Node, Bun and Deno support it. */
  readonly ca?: string | undefined;
  /** How long a call may take with its retries, on top of any wait that it asks for. Defaults to 15,000. */
  readonly timeoutMs?: number | undefined;
  /** By default the client uses the connection, or HTTP if the runtime or a proxy lacks WebSocket. */
  readonly transport?: "http" | "connection" | Transport | undefined;
  /** False limits the client to the given addresses, for example behind a load balancer. */
  readonly discover?: boolean | undefined;
  /** False sends everything to the first node that works. */
  readonly followLeaders?: boolean | undefined;
  /** Replaces `JSON.parse` for messages, cached values and ledger entries. */
  readonly parse?: ((text: string) => unknown) | undefined;
  /** Replaces `JSON.stringify` for them. It must return JSON. */
  readonly stringify?: ((value: unknown) => string) | undefined;
  /** Wraps each call in a span, and supplies its W3C `traceparent`: see docs/reference/client.md. */
  readonly trace?: TraceHook | undefined;
  readonly fetch?: Fetch | undefined;
  readonly WebSocket?: SocketClass | undefined;
  readonly clock?: Clock | undefined;
}

const DEFAULT_URL = "http://127.0.0.1:8001";

/**
 * Creates a client. It connects on first use, finds the other nodes and fails over by itself. One client serves a whole
 * process.
 *
 * @param urls node addresses, as a list or separated by commas. Defaults to MUFAKAT_URL, then to 127.0.0.1:8001
 * @example
 * ```ts
 * const local = connect("127.0.0.1:8001,127.0.0.1:8002", { timeoutMs: 5_000 });
 * await local.close();
 * ```
 */
export function connect(urls?: string | URL | readonly (string | URL)[], options?: ConnectOptions): Cluster;
export function connect(options: ConnectOptions): Cluster;
export function connect(
  first?: string | URL | readonly (string | URL)[] | ConnectOptions,
  second?: ConnectOptions,
): Cluster {
  const isOptions = typeof first === "object" && !Array.isArray(first) && !(first instanceof URL);
  const options = (isOptions ? (first as ConnectOptions) : second) ?? {};
  const given = isOptions ? undefined : (first as string | URL | undefined)?.toString();
  const urls = parseUrls(given ?? variable("MUFAKAT_URL") ?? DEFAULT_URL);
  const { clock = systemClock, ca } = options;
  if (ca !== undefined && urls.some((url) => url.startsWith("http:")))
    throw badOption("`ca` needs https:// addresses.");
  if (ca?.includes("-----BEGIN") === false) throw badOption("`ca` must be the text of ca.pem, not its path.");
  return clusterOver(new Caller({ ...options, urls, clock, transport: transportOf(options, clock) }));
}

function transportOf(options: ConnectOptions, clock: Clock): Transport {
  const { transport } = options;
  if (typeof transport === "function") return transport;
  const token = (options.token ?? variable("MUFAKAT_TOKEN"))?.trim() || undefined;
  if (token !== undefined && !/^[ -~]+$/.test(token)) throw badOption("The token must be printable ASCII.");
  const { fetch, WebSocket } = networkOf(options);
  const http = httpTransport({ clock, fetch, token });
  const socket = WebSocket && socketTransport({ clock, WebSocket, token });
  if (transport === "http") return http;
  if (transport === undefined) return socket === undefined ? http : withFallback(socket, http);
  if (transport !== "connection") throw badOption('transport must be "http" or "connection".');
  if (socket === undefined) throw badOption("This runtime has no WebSocket: use HTTP.");
  return (url, events) =>
    socket(url, events).catch(async (error: MufakatError) => {
      // Only HTTP can tell why a TLS handshake failed.
      if (url.startsWith("https:") && error.code === "no_connection") await http(url, events);
      throw error;
    });
}

/** HTTP also explains a failure, which the WebSocket interface does not. */
function withFallback(socket: Transport, http: Transport): Transport {
  return (url, events) =>
    socket(url, events).catch(async () => {
      const fallback = await http(url, events);
      // The node may have finished starting between the two tries.
      return socket(url, events).catch(() => fallback);
    });
}

function parseUrls(text: string): string[] {
  const items = text.split(/[\s,]+/).filter((item) => item !== "");
  return [...new Set((items.length === 0 ? [text] : items).map(parseUrl))];
}

/** Accepts `HOST:PORT` too. A bare host is refused, because it could mean port 80 or 8001. */
function parseUrl(text: string): string {
  if (text.includes("@")) throw badOption("A node's address must not contain credentials: use the `token` option.");
  const full = /^[^/]+:\d+\/?$/.test(text) ? `http://${text}` : text.replace(/^ws/i, "http");
  if (!/^https?:\/\/[^?#]+$/i.test(full) || !URL.canParse(full)) {
    throw badOption(`${JSON.stringify(text)} is not a node's address, such as ${DEFAULT_URL}.`);
  }
  return new URL(full).href.replace(/\/(connect)?$/, "");
}

/** An empty variable counts as unset. */
function variable(name: string): string | undefined {
  try {
    return (globalThis as { process?: { env: Record<string, string | undefined> } }).process?.env[name] || undefined;
  } catch {
    // Deno throws without --allow-env.
    return undefined;
  }
}

function badOption(message: string): MufakatError {
  return new MufakatError("bad_request", message);
}
