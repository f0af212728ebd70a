// Decides which addresses use TLS. An access token leaves the machine without it only if a URL says `http://`.
import { isLoopback } from "../../api/text/addresses.ts";
import { MufakatError } from "./errors.ts";

/** What a client has, and so what an address without a scheme means. */
export interface Secrets {
  readonly hasCa: boolean;
  readonly hasToken: boolean;
}

export const DEFAULT_URL = "http://127.0.0.1:8001";

/**
 * Accepts `HOST:PORT` too. A bare host is refused, because it could mean port 80 or 8001.
 *
 * @throws {MufakatError} `bad_request`
 */
export function parseUrl(text: string, { hasCa, hasToken }: Secrets): string {
  if (text.includes("@")) {
    throw new MufakatError("bad_request", "A node's address must not contain credentials: use the `token` option.");
  }
  const isBare = /^[^/]+:\d+\/?$/.test(text);
  const full = isBare ? `http://${text}` : text.replace(/^ws/i, "http");
  if (!/^https?:\/\/[^?#]+$/i.test(full) || !URL.canParse(full)) {
    throw new MufakatError("bad_request", `${JSON.stringify(text)} is not a node's address, such as ${DEFAULT_URL}.`);
  }
  const needsTls = isBare && (hasCa || (hasToken && isPlainRemote(full)));
  return new URL(needsTls ? `https://${text}` : full).href.replace(/\/(connect)?$/, "");
}

/** Whether a request to this URL leaves the machine without TLS. */
export function isPlainRemote(url: string): boolean {
  return url.startsWith("http:") && !isLoopback(URL.parse(url)?.hostname.replace(/^\[|\]$/g, "") ?? "");
}

/**
 * Whether a token may go to an address that a node advertises. A plain address on this machine, such as the end of an
 * SSH tunnel, says nothing about the network to the other nodes.
 */
export function mayGetToken(discovered: string, given: readonly string[]): boolean {
  return !isPlainRemote(discovered) || given.some(isPlainRemote);
}
