import { ApiError } from "../../src/api/errors.ts";

/** Checks a request before any other processing. */
export interface Guard {
  /**
   * @param needsHost false to accept a request without `Host`, as some health checks send it
   * @throws {ApiError} if a page from another site may have sent the request
   */
  (request: Request, needsHost?: boolean): void;
}

const ipv4 = /^\d{1,3}(\.\d{1,3}){3}$/;
const loopbackUrl = /^https?:\/\/127(\.\d+){3}([:/]|$)/;
const ipv6 = /^\[[0-9a-f:.]+\]$/;
/** The suffix that Kubernetes appends to a service name. No public name ends this way. */
const inCluster = /\.[^.]+\.svc(\.cluster\.local)?$/;

/**
 * Prevents a web page in the user's browser from controlling a node (rule Q4).
 *
 * `Host` must be an IP address, `localhost` or a name of this node. This defeats DNS rebinding, where the page still
 * sends its own name. `Origin` must match and `Sec-Fetch-Site` must not be cross-site, because a simple POST or a GET
 * with side effects needs no CORS preflight.
 *
 * @param allowedHosts host names without port, in addition to IP literals and `localhost`. They are read again
 *   before a refusal, because a renewed certificate may add some.
 * @param isExempt admits a request from another origin. Its `Host` is still checked.
 */
export function createGuard(allowedHosts: Iterable<string>, isExempt?: (request: Request) => boolean): Guard {
  const readNames = (): Set<string> => new Set(Array.from(allowedHosts, plainName));
  let names = readNames();
  // Nearly all requests have the same `Host`, so the last accepted one skips the check.
  let lastGoodHost: string | undefined;
  return (request, needsHost = true) => {
    const { headers } = request;
    const host = headers.get("host") ?? hostOf(request.url);
    // Browsers always send `Host`, so a request without it does not come from a page.
    if (host !== lastGoodHost && (needsHost || host !== "")) {
      if (!isOurs(host, names)) names = readNames();
      if (!isOurs(host, names)) throw foreignHost(host);
      lastGoodHost = host;
    }
    const refusal = foreignSender(headers, host);
    if (refusal !== undefined && isExempt?.(request) !== true) throw refusal;
  };
}

/**
 * Whether the browser is navigating, as after a click on a link. That is safe: the linking page cannot read the reply.
 */
export function isNavigation({ headers }: Request): boolean {
  return headers.get("sec-fetch-mode") === "navigate" && headers.get("sec-fetch-dest") === "document";
}

/** Whether a member served the page that sent the request. @param addresses the members' `HOST:PORT` */
export function isFromMember({ headers, url }: Request, addresses: readonly string[]): boolean {
  const origin = withoutLocalhost(headers.get("origin") ?? "");
  // A page that arrived without TLS may have been altered, so it cannot use a node with TLS.
  const schemes = url.startsWith("https:") ? ["https"] : ["http", "https"];
  // Accept a loopback origin only if the request itself went to loopback. Otherwise a remote member that advertises
  // 127.0.0.1:8001 would admit any program on that port of the user's machine.
  if (loopbackUrl.test(origin) && !loopbackUrl.test(withoutLocalhost(url))) return false;
  return schemes.some((scheme) =>
    addresses.some((address) => URL.parse(withoutLocalhost(`${scheme}://${address}`))?.origin === origin),
  );
}

function withoutLocalhost(url: string): string {
  return url.replace(/^(https?:\/\/)localhost(?=[:/]|$)/, (_, scheme: string) => `${scheme}127.0.0.1`);
}

function foreignSender(headers: Headers, host: string): ApiError | undefined {
  const site = headers.get("sec-fetch-site");
  if (site !== null && site !== "same-origin" && site !== "none") {
    return new ApiError("forbidden", {
      message: "Cross-site requests are not allowed.",
      details: { header: "Sec-Fetch-Site" },
    });
  }
  const origin = headers.get("origin");
  if (origin !== null && origin !== `http://${host}` && origin !== `https://${host}`) {
    return new ApiError("forbidden", {
      message: "Cross-origin requests are not allowed.",
      details: { header: "Origin" },
    });
  }
  return undefined;
}

/** An `Authorization` scheme other than `Bearer` counts as no token, since it may be meant for a proxy. */
export function bearerToken({ headers }: Request): string | undefined {
  const value = headers.get("authorization");
  return value !== null && /^bearer(?: |$)/i.test(value) ? value.slice("bearer ".length).trimStart() : undefined;
}

export function hasTls({ url }: Request): boolean {
  return url.startsWith("https:");
}

/** The `WWW-Authenticate` header of a refusal, if the token is its cause (RFC 6750 §3). */
export function challengeOf({ code, details }: ApiError): string | undefined {
  const reason = details?.["reason"];
  if (code === "unauthorized") return challenge(reason === "missing" ? undefined : "invalid_token");
  return code === "forbidden" && (reason === "role" || reason === "grant")
    ? challenge("insufficient_scope")
    : undefined;
}

/** @param error undefined for a request without a token (RFC 6750 §3.1) */
export function challenge(error: "invalid_token" | "insufficient_scope" | undefined): string {
  return `Bearer realm="mufakat"${error === undefined ? "" : `, error="${error}"`}`;
}

function foreignHost(host: string): ApiError {
  const message =
    host === ""
      ? "The request has no Host: send the address or name of this node."
      : "This Host is not one of this node's names: add it to --hosts (MUFAKAT_HOSTS) of the node.";
  return new ApiError("forbidden", { message, details: { header: "Host" } });
}

function isOurs(host: string, names: ReadonlySet<string>): boolean {
  const name = plainName(host.replace(/:\d{0,5}$/, ""));
  if (name === "localhost" || names.has(name) || ipv4.test(name) || ipv6.test(name)) return true;
  // Resolvers expand the Kubernetes manifest's `mufakat-0.mufakat-nodes` to
  // `mufakat-0.mufakat-nodes.default.svc.cluster.local`.
  return names.has(name.replace(inCluster, ""));
}

/** Drops a trailing dot, which only marks the name as fully qualified. */
function plainName(name: string): string {
  return name.toLowerCase().replace(/\.$/, "");
}

/** The fallback for a request without `Host`. HTTP/1.0 allows that, and the URL is then only a path. */
function hostOf(url: string): string {
  if (url.startsWith("/")) return "";
  const start = url.indexOf("//") + 2;
  const end = url.indexOf("/", start);
  return url.slice(start, end === -1 ? undefined : end);
}
