import { DEFAULT_URL, isPlainRemote, parseUrl } from "./addresses.ts";
import { limits } from "./api/limits.ts";
import { type ClientSettings, withBackendAccess } from "./backend-access.ts";
import { Caller, type TraceHook } from "./caller.ts";
import { type Clock, systemClock } from "./clock.ts";
import { type Cluster, clusterOver } from "./cluster.ts";
import type { ConnectionState } from "./connection-watch.ts";
import { bindContext, deferCallback } from "./context.ts";
import { inRange, MufakatError } from "./errors.ts";
import { type FileContents, isFileContents, readFileText, readPem } from "./file-contents.ts";
import { httpTransport, type RecentViews } from "./http-transport.ts";
import { encoder } from "./json.ts";
import type { NearCacheOptions } from "./near-cache.ts";
import { type OptionReaders, readOptions } from "./options.ts";
import { perRequest } from "./per-request.ts";
import { processName } from "./process-name.ts";
import { rateLimitMethods } from "./rate-limit.ts";
import { type Fetch, isServerRuntime, isWorkerd, networkOf, runtime, variable } from "./runtime.ts";
import { type SocketClass, socketTransport } from "./socket-transport.ts";
import type { Link, Transport } from "./transport.ts";
import { isPromise, readFlag, readHook, readNumber, readText, wrongValue } from "./values.ts";
import { warn, warnOnce } from "./warnings.ts";

export type Addresses = string | URL | readonly (string | URL)[];

export interface ConnectOptions {
  /** Shows operators which process holds a lock or works on a queue. Defaults to `HOST:PID`. */
  readonly name?: string | undefined;
  /** A bearer token, or the contents of its file. Defaults to MUFAKAT_TOKEN, then to the file in MUFAKAT_TOKEN_FILE. */
  readonly token?: FileContents | undefined;
  /**
   * The contents of the cluster's `ca.pem`, to trust instead of the public CAs. Defaults to the file in MUFAKAT_CA.
   * Node, Bun and Deno support it.
   */
  readonly ca?: FileContents | undefined;
  /** How long a call may take with its retries, on top of any wait that it asks for. Defaults to 15,000. */
  readonly timeoutMs?: number | undefined;
  /** The time limit of `close()` and `await using`. Without one, they wait for every running job. */
  readonly closeTimeoutMs?: number | undefined;
  /** Called when `connectionState()` changes. `cause` says why the cluster is unreachable. */
  readonly onConnectionChange?: ((state: ConnectionState, cause?: MufakatError) => unknown) | undefined;
  /** Called when a restored or recreated cluster has replaced the old one. Defaults to a warning. */
  readonly onClusterReplaced?: (() => unknown) | undefined;
  /** `"connection"` is a WebSocket. It is the default, with HTTP as the fallback if the runtime or a proxy lacks it. */
  readonly transport?: "http" | "connection" | Transport | undefined;
  /** False limits the client to the given addresses, for example behind a load balancer. */
  readonly discover?: boolean | undefined;
  /** By default, a request goes straight to the node that serves it. False sends all to the first node that works. */
  readonly followLeaders?: boolean | undefined;
  /** Keeps copies of cached values in this process's memory until a write invalidates them. Needs Node, Bun or Deno. */
  readonly nearCache?: NearCacheOptions | undefined;
  /** Replaces `JSON.parse` for messages, cached values and ledger entries. */
  readonly parse?: ((text: string) => unknown) | undefined;
  /** Replaces `JSON.stringify` for messages, cached values and ledger entries. It must return JSON. */
  readonly stringify?: ((value: unknown) => string) | undefined;
  /** Wraps each call in a span, and supplies its W3C `traceparent`: see docs/reference/client.md. */
  readonly trace?: TraceHook | undefined;
  readonly fetch?: Fetch | undefined;
  readonly WebSocket?: SocketClass | undefined;
  readonly clock?: Clock | undefined;
}

/** The options with `token` and `ca` as text. */
type Settings = ConnectOptions & { readonly token?: string | undefined; readonly ca?: string | undefined };

/** How often a WebSocket is tried before falling back to HTTP. The first try may have hit a node that was starting. */
const FIRST_SOCKET_TRIES = 2;
/**
 * How often a WebSocket is tried before falling back to HTTP, once one has worked. It is higher than at first, because
 * a load balancer can send several tries in a row to a node that is stopping, and a link that has fallen back stays on
 * HTTP.
 */
const KNOWN_SOCKET_TRIES = 8;
export const connectOptions: OptionReaders<ConnectOptions> = {
  name: readText,
  token: readFileText,
  ca: readPem,
  timeoutMs: readNumber,
  closeTimeoutMs: readNumber,
  onConnectionChange: readHook,
  onClusterReplaced: readHook,
  transport: (value, name) => (typeof value === "function" ? value : readText(value, name)),
  discover: readFlag,
  followLeaders: readFlag,
  nearCache: (value) => value || undefined,
  parse: readHook,
  stringify: readHook,
  trace: readHook,
  fetch: readHook,
  WebSocket: readHook,
  clock(value, name) {
    if (typeof (value as Clock).monotonicMs === "function") return value;
    throw wrongValue(name, "a Clock", value);
  },
};

/**
 * Creates a client. It connects on first use, finds the other nodes and fails over by itself. One client serves a whole
 * process.
 *
 * @param urls node addresses, as a list or separated by commas. Defaults to MUFAKAT_URL, then to 127.0.0.1:8001. One
 * without a scheme uses TLS if the client has a CA, or would send a token to another machine.
 * @example
 * ```ts
 * const local = connect("127.0.0.1:8001,127.0.0.1:8002", { timeoutMs: 5_000 });
 * await local.close();
 * ```
 */
export function connect(urls?: Addresses, options?: ConnectOptions): Cluster;
export function connect(options: ConnectOptions): Cluster;
export function connect(first?: Addresses | ConnectOptions, second?: ConnectOptions, next?: unknown): Cluster {
  const { urls, options, create } = prepareClient("connect", [first, second, next], connectOptions, transportOf);
  if (options.nearCache && !isServerRuntime) warnOnce("the near cache is off, because it needs Node, Bun or Deno.");
  if (isWorkerd) {
    const views: RecentViews = new Map();
    const usesHttp = (options.transport ?? "http") === "http";
    return perRequest(create, (caller) => ({
      ...clusterOver(caller),
      // Each call of a rate limit gets a client that skips the status request, which normally opens a link. A closed
      // client must refuse the call.
      ...(usesHttp && rateLimitMethods(() => (caller.isClosing ? caller : create(true, views)))),
    }));
  }
  const caller = create();
  return withBackendAccess(clusterOver(caller, options.nearCache), {
    defer: (run) => caller.clock.defer(run),
    flush: () => caller.nodes.flush(),
    closeAfter: (work) => caller.closeAfter(work),
    onClosing: (listener) => caller.on("closing", listener),
    settings: () => portableSettings(urls, options),
    retain: (onFailure) => caller.retainForJobs(onFailure),
  });
}

interface PreparedClient {
  readonly urls: readonly string[];
  readonly options: Settings;
  readonly create: (isShared?: boolean, views?: RecentViews) => Caller;
}

/** Checks the arguments of `connect` or of a function like it, and completes them from the environment. */
export function prepareClient(
  method: string,
  [first, second, next]: readonly [Addresses | ConnectOptions | undefined, ConnectOptions | undefined, unknown],
  readers: Partial<typeof connectOptions>,
  chooseTransport: typeof transportOf,
): PreparedClient {
  const isOptions = isOptionsObject(first);
  if (isOptions && second) throw badOption(`${method} takes its addresses first, and then its options in one object.`);
  const given = readOptions(method, isOptions ? first : second, readers as typeof connectOptions, next) as Settings;
  const addresses = addressText((isOptions ? undefined : first) ?? variable("MUFAKAT_URL") ?? DEFAULT_URL);
  const { urls, ...credentials } = accessOf(addresses.match(/[^\s,]+/g) ?? [addresses], given);
  const options = { ...given, ...credentials };
  const { clock = systemClock, trace, closeTimeoutMs, onClusterReplaced = warnOfReplacement } = options;
  if (closeTimeoutMs !== undefined) inRange("closeTimeoutMs", closeTimeoutMs, 0, limits.maxVisibilityMs);
  const create = (isShared?: boolean, views?: RecentViews): Caller => {
    const caller = new Caller({
      ...options,
      urls,
      clock,
      name: nameOf(options),
      hasToken: options.token !== undefined,
      namesCalls: true,
      onSkipped: warnOfSkipped,
      // On workerd, a WebSocket that is not closed stays open after its request.
      transport: chooseTransport(
        isShared ? { ...options, transport: options.transport ?? "http" } : options,
        clock,
        views,
      ),
      // The hook runs in the caller's async context, which its span needs. `bindContext` keeps any context that the
      // hook enters from leaking back to the caller.
      trace: trace && ((operation, call) => bindContext(trace)(operation, call)),
      onConnectionChange: options.onConnectionChange && deferCallback(options.onConnectionChange),
    });
    caller.on("replaced", deferCallback(onClusterReplaced));
    return caller;
  };
  return { urls, options, create };
}

function portableSettings(urls: readonly string[], options: Settings): ClientSettings | undefined {
  const { token, timeoutMs, transport, discover, followLeaders } = options;
  // An in-memory cluster has a `.invalid` host name, which no other process can reach.
  if (typeof transport === "function" || urls.some((url) => new URL(url).hostname.endsWith(".invalid")))
    return undefined;
  // As an option, a CA would be refused beside a plain address. It came from MUFAKAT_CA, which a sandbox inherits.
  const ca = urls.some((url) => url.startsWith("http:")) ? undefined : options.ca;
  return { urls, token, ca, timeoutMs, transport, discover, followLeaders };
}

/**
 * Completes the addresses and credentials. The variables that name files do not apply to a cluster on this machine
 * without TLS, because a shell may have them set for a remote cluster while it also uses a local one.
 */
function accessOf(addresses: readonly string[], given: Settings): Pick<ClientSettings, "urls" | "token" | "ca"> {
  const urlsWith = (hasCa: boolean, hasToken: boolean): string[] => [
    ...new Set(addresses.map((address) => parseUrl(address, { hasCa, hasToken }))),
  ];
  const candidates = urlsWith(given.ca !== undefined, true);
  if (given.ca !== undefined && candidates.some((url) => url.startsWith("http:"))) {
    throw badOption("`ca` needs https:// addresses.");
  }
  const mayUseTls = candidates.some((url) => url.startsWith("https:"));
  const files = mayUseTls || candidates.some(isPlainRemote) ? runtime.files : undefined;
  const ca = given.ca ?? (mayUseTls && isSet("MUFAKAT_CA") ? files?.readCa() : undefined);
  const named = given.token ?? variable("MUFAKAT_TOKEN") ?? (isSet("MUFAKAT_TOKEN_FILE") ? files?.readToken() : "");
  const token = named?.trim() || undefined;
  if (token !== undefined && !/^[ -~]+$/.test(token)) throw badOption("The token must be printable ASCII.");
  return { urls: urlsWith(ca !== undefined, token !== undefined), token, ca };
}

/** This check is strict, because an address that is mistaken for options would send the client to the default one. */
function isOptionsObject(first: unknown): first is ConnectOptions {
  if (typeof first !== "object" || first === null) return false;
  return !("href" in first || Symbol.iterator in first || isPromise(first) || isFileContents(first));
}

/** Converts an address, or a list of them, to text. A list may have empty items, such as an unset variable. */
function addressText(given: unknown): string {
  const name = "A node's address";
  if (typeof given !== "object" || isFileContents(given) || given instanceof String) return readFileText(given, name);
  if (!(Symbol.iterator in (given as object))) return readText(given, name);
  return Array.from(given as Iterable<unknown>, (each) => addressText(each ?? "")).join();
}

function nameOf({ name }: ConnectOptions): string {
  const max = limits.maxClientNameBytes;
  if (name === undefined) return (processName() ?? "client").replace(/[^ -~]/g, "?").slice(-max);
  // Control characters could forge lines in a terminal or a log.
  if (/^[^\p{C}\p{Zl}\p{Zp}]+$/u.test(name) && encoder.encode(name).length <= max) return name;
  throw badOption(`name must be text of 1 to ${max} bytes, without control characters.`);
}

function warnOfReplacement(): void {
  warn(
    "the cluster was restored or recreated. This client has lost its locks and deliveries. " +
      "Settings and schedules may be lost too.",
  );
}

function warnOfSkipped({ code, message }: MufakatError): void {
  const remedy = code === "wrong_cluster" ? " Give only the addresses of one cluster." : "";
  warnOnce(`the client skips an address: ${message}${remedy}`);
}

function transportOf(options: Settings, clock: Clock, views: RecentViews | undefined): Transport {
  const { transport, token } = options;
  if (typeof transport === "function") return transport;
  const { fetch, WebSocket } = networkOf(options);
  const http = httpTransport({ clock, fetch, token, views });
  const socket = WebSocket && socketTransport({ clock, WebSocket, token });
  if (transport === "http") return http;
  if (transport === undefined) return withFallback(socket, http);
  if (transport !== "connection") throw badOption('transport must be "http" or "connection".');
  if (socket === undefined) throw badOption("This runtime has no WebSocket: use HTTP.");
  return (url, events) =>
    socket(url, events).catch(async (error: MufakatError) => {
      // Only HTTP can tell why a TLS handshake failed.
      if (url.startsWith("https:") && error.code === "no_connection") await http(url, events);
      throw error;
    });
}

/** Tries a WebSocket, and falls back to HTTP. If both fail, HTTP's error is thrown, as a WebSocket gives no cause. */
function withFallback(socket: Transport | undefined, http: Transport): Transport {
  let hasWarned = false;
  let tries = FIRST_SOCKET_TRIES;
  return async (url, events) => {
    let why = "There is no WebSocket.";
    let link: Link | undefined;
    for (let left = tries; socket && left > 0; left--) {
      try {
        link = await socket(url, events);
        tries = KNOWN_SOCKET_TRIES;
        return link;
      } catch (error) {
        if (events.signal.aborted) {
          // Opening the link has timed out. Try the WebSocket fewer times from here on, or slow refusals would make
          // every later attempt time out before it gets to HTTP.
          tries = FIRST_SOCKET_TRIES;
          throw error;
        }
        why = (error as MufakatError).message;
        link ??= await http(url, events);
      }
    }
    link ??= await http(url, events);
    if (!hasWarned) warn(`the client uses HTTP, which is slower. To choose it, set transport: "http". ${why}`);
    hasWarned = true;
    return link;
  };
}

interface Globals {
  readonly Deno?: { readonly permissions?: { querySync?(what: object): { readonly state: string } } };
}

/** Skips a variable that Deno may not read yet, because Deno would stop the program to ask for the permission. */
function isSet(name: string): boolean {
  const permission = (globalThis as Globals).Deno?.permissions?.querySync?.({ name: "env", variable: name });
  return permission?.state !== "prompt" && variable(name) !== undefined;
}

function badOption(message: string): MufakatError {
  return new MufakatError("bad_request", message);
}
