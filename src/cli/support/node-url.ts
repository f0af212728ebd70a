import { formatHostPort, isWildcard } from "../../kernel/addresses.ts";
import { StartError } from "../../kernel/start-error.ts";
import { listenAddress } from "../../settings/addresses.ts";
import { loadLocalSettings } from "../../settings/load-settings.ts";
import { findVariable } from "../../settings/settings.ts";
import type { Environment } from "../context.ts";

type Scheme = "http" | "https";

/**
 * Returns the nodes that a client command contacts, from the first of:
 * - `--url`, then MUFAKAT_URL;
 * - the listen address in MUFAKAT_LISTEN, the MUFAKAT_CONFIG file or PORT, so a health check needs no flag;
 * - the first node of `up`: 127.0.0.1:8001, or the port in MUFAKAT_PORT or that file.
 *
 * @param scheme for addresses that have none
 * @returns at least one origin, without a trailing slash
 * @throws {StartError}
 */
export function nodeUrls(flag: string | undefined, environment: Environment, scheme: Scheme = "http"): string[] {
  if (flag !== undefined) return parseUrls(flag, "--url", scheme);
  const variable = findVariable(environment, "MUFAKAT_URL");
  if (variable !== undefined) return parseUrls(variable.text, variable.source, scheme);
  const settings = loadLocalSettings(environment);
  const listen = settings.find("listen");
  if (listen === undefined) return [`${scheme}://127.0.0.1:${settings.integer("port")}`];
  const { host, port } = listenAddress(listen);
  return [`${scheme}://${formatHostPort({ host: isWildcard(host) ? "127.0.0.1" : host, port })}`];
}

/** Parses a comma-separated list of addresses. @throws {StartError} */
export function parseUrls(text: string, source: string, scheme: Scheme): string[] {
  const items = text.split(",").filter((item) => item.trim() !== "");
  if (items.length === 0) return [parseUrl(text, source, scheme)];
  return [...new Set(items.map((item) => parseUrl(item, source, scheme)))];
}

/**
 * Parses a URL, or `HOST:PORT` as `mufakat status` prints it. A bare host is rejected: it could mean port 80 or 8001.
 *
 * @returns an origin, without a trailing slash
 * @throws {StartError}
 */
export function parseUrl(text: string, source: string, scheme: Scheme = "http"): string {
  const given = text.trim();
  const full = /^[^/]+:\d+\/?$/.test(given) ? `${scheme}://${given}` : given;
  const url = URL.canParse(full) ? new URL(full) : undefined;
  if (url !== undefined && /^https?:$/.test(url.protocol)) return url.origin;
  throw new StartError(
    `${source} must be the address of a node, such as 127.0.0.1:8001 or http://127.0.0.1:8001, not "${text}".`,
  );
}
