import { supportsBinaryFrames } from "./binary-sockets.ts";
import { connectionError, MufakatError } from "./errors.ts";
import type { Network } from "./runtime.ts";
import type { SocketClass } from "./socket-transport.ts";

/**
 * The causes of a failed handshake, with their remedies. Each pattern matches the codes of Node and Bun, and Deno's
 * message.
 */
const TLS_FAULTS: readonly (readonly [RegExp, string])[] = [
  [/WRONG_VERSION|EPROTO|InvalidContentType/, "this port has no TLS; use http://, or the node's TLS port"],
  [
    /CERT_ALTNAME|not valid for name/,
    'its certificate lacks this host name; add it with "mufakat certs renew --names"',
  ],
  [
    /CERT_HAS_EXPIRED|CERT_NOT_YET|certificate expired/,
    "its certificate has expired or is not valid yet; renew it, or correct this machine's clock",
  ],
  [
    /UNABLE_TO_(VERIFY|GET_ISSUER)|SELF_SIGNED_CERT|CERT_SIGNATURE|invalid peer certificate/,
    "its certificate is not trusted; name the cluster's ca.pem in NODE_EXTRA_CA_CERTS (Deno: DENO_CERT; CLI: --ca)",
  ],
];

export function tlsFaultOf(text: string): string | undefined {
  return TLS_FAULTS.find(([pattern]) => pattern.test(text))?.[1];
}

export function isBadCertificate(code: string): boolean {
  return /CERT|^UNABLE_TO_/.test(code) && tlsFaultOf(code) !== undefined;
}

/** Explains the failure of a first request, if a certificate or the scheme may be its cause. */
export function tlsFailure(url: string, code: string): MufakatError | undefined {
  const why = tlsFaultOf(code);
  // This error is not retryable, because waiting does not fix a wrong certificate or scheme.
  if (why) return new MufakatError("no_connection", `${url} failed the TLS handshake: ${why}.`, { url });
  if (!url.startsWith("http:") || !/^(ECONNRESET|UND_ERR_SOCKET)$/.test(code)) return undefined;
  return connectionError(url, "it closed the connection; if it requires TLS, use https://", "definite");
}

/** Applies `ca` to Bun's `fetch` and `WebSocket`. @returns undefined on other runtimes */
export function bunNetwork(ca: string, { fetch, WebSocket }: Network): Network | undefined {
  if (!("Bun" in globalThis)) return undefined;
  const tls = { ca };
  return {
    fetch: (url, init) => (fetch ?? globalThis.fetch)(url, { ...init, tls } as RequestInit),
    WebSocket:
      WebSocket ??
      class extends (globalThis.WebSocket as SocketClass) {
        static override readonly hasBinaryFrames = supportsBinaryFrames(globalThis.WebSocket as SocketClass);

        constructor(url: string, protocol: string) {
          super(url, { protocol, tls } as never);
        }
      },
  };
}
