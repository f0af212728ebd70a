/** Parses addresses, node names and member lists. */
import { formatHostPort, type HostPort, isLoopback, isWildcard, readHostPort } from "../../api/text/addresses.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { Setting } from "./settings.ts";
import { nodeSettings } from "./definitions.ts";

/**
 * Parses `HOST:PORT`. An IPv6 host needs brackets.
 *
 * @param source the flag or variable, for the error message
 * @throws {StartError}
 */
export function parseHostPort(text: string, source: string): HostPort {
  const address = readHostPort(text);
  if (address !== undefined) return address;
  const port = /:(\d+)$/.exec(text)?.[1];
  // Give a more specific error if only the port is invalid.
  if (port !== undefined && readHostPort(`${text.slice(0, -port.length)}1`) !== undefined) parsePort(port, source);
  throw new StartError(`${source} must be HOST:PORT, such as 127.0.0.1:8001 or [::1]:8001, not "${text}".`);
}

/** @throws {StartError} */
function parsePort(text: string, source: string): number {
  const port = /^\d{1,5}$/.test(text) ? Number(text) : -1;
  if (port < 0 || port > 65_535) {
    throw new StartError(`${source} must have a port from 0 to 65535, not "${text}".`);
  }
  return port;
}

/** Returns the address for clients. The legacy PORT variable holds only a port. @throws {StartError} */
export function listenAddress(setting: Setting = { text: nodeSettings.listen.default, source: "--listen" }): HostPort {
  if (setting.source === "PORT") return { host: "127.0.0.1", port: parsePort(setting.text, setting.source) };
  return parseHostPort(setting.text, setting.source);
}

/** The default peer port is the client port plus this offset. */
export const PEER_PORT_OFFSET = 1000;

/**
 * Reads `node1=HOST:PEERPORT,node2=HOST:PEERPORT,…`.
 *
 * @throws {StartError}
 */
export function parsePeers({ text, source }: Setting): Map<string, HostPort> {
  const members = new Map<string, HostPort>();
  for (const item of splitList(text)) {
    const at = item.indexOf("=");
    if (at < 0) {
      throw new StartError(`${source} must list ID=HOST:PEERPORT, such as node1=127.0.0.1:9001, not "${item}".`);
    }
    const id = item.slice(0, at).trim();
    const address = item.slice(at + 1).trim();
    addMember(members, checkName(id, source), parseHostPort(address, source), source);
  }
  if (members.size === 0) throw new StartError(`${source} lists no node: write it as node1=HOST:PEERPORT,….`);
  return members;
}

/**
 * Parses ALL_NODES, the legacy list of client URLs. If this node's id is one of the host names, as under Compose, nodes
 * are named after their hosts. Otherwise they are `node1`, `node2`, … in list order.
 *
 * @throws {StartError}
 */
export function parseClientUrls({ text, source }: Setting, nodeId: string): Map<string, HostPort> {
  const addresses = splitList(text).map((item) => clientAddress(item, source));
  const named = addresses.some((address) => address.host === nodeId);
  const members = new Map<string, HostPort>();
  for (const [index, { host, port }] of addresses.entries()) {
    const id = named ? checkName(host, source) : `node${index + 1}`;
    addMember(members, id, { host, port: peerPortOf(port, source) }, source);
  }
  if (members.size === 0) throw new StartError(`${source} lists no node: write it as http://HOST:PORT,….`);
  return members;
}

/**
 * Returns the default peer port for a client port. Port 0 stays 0.
 *
 * @throws {StartError} if the result is out of range
 */
export function peerPortOf(clientPort: number, source: string): number {
  if (clientPort === 0) return 0;
  const port = clientPort + PEER_PORT_OFFSET;
  if (port <= 65_535) return port;
  throw new StartError(
    `${source} has client port ${clientPort}, and peers would use ${port}: choose a port up to 64535, or give --peer-listen.`,
  );
}

/** Validates a node or cluster name. @throws {StartError} */
export function checkName(name: string, source: string): string {
  if (/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name)) return name;
  throw new StartError(
    `${source} must use a name with 1 to 64 of the characters a-z, A-Z, 0-9, ".", "_" and "-", beginning with a letter or digit, not "${name}".`,
  );
}

function addMember(members: Map<string, HostPort>, id: string, address: HostPort, source: string): void {
  if (isWildcard(address.host)) {
    throw new StartError(
      `${source} gives ${id} the wildcard address ${address.host}: use an address that peers can dial.`,
    );
  }
  if (members.has(id)) throw new StartError(`${source} lists ${id} twice: node ids must be unique.`);
  for (const [other, taken] of members) {
    if (address.port === 0 || taken.port !== address.port) continue;
    if (taken.host.toLowerCase() !== address.host.toLowerCase()) continue;
    throw new StartError(
      `${source} gives ${other} and ${id} the same address ${formatHostPort(address)}: each node needs its own port.`,
    );
  }
  members.set(id, address);
}

function clientAddress(item: string, source: string): HostPort {
  const bare = item.replace(/^https?:\/\//i, "").replace(/\/$/, "");
  if (/:\d+$/.test(bare)) return parseHostPort(bare, source);
  return { host: parseHostPort(`${bare}:0`, source).host, port: parsePort("80", source) };
}

/** Splits a comma-separated list, ignoring empty items. */
export function splitList(text: string): string[] {
  return text
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}

export type Scheme = "http" | "https";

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

/** Warns of what {@link parseUrls} drops. It does not show the address, which may have a password. */
export function droppedUrlParts(setting: Setting | undefined): string[] {
  if (setting === undefined || !splitList(setting.text).some((item) => /@|:\/\/[^/]+\/+[^/]/.test(item))) return [];
  return [`${setting.source} has a path or credentials, which are ignored: give only the scheme, host and port.`];
}

export function isLoopbackUrl(url: string): boolean {
  return isLoopback(new URL(url).hostname.replace(/^\[|\]$/g, ""));
}
