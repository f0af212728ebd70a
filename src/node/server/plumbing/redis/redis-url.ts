import { type RedisAddress, serverName } from "../../../io/redis/address.ts";
import { formatHostPort } from "../../../../api/text/addresses.ts";

const DEFAULT_PORT = 6379;
const SENTINEL_PORT = 26_379;

/**
 * Parses one of these, each with `rediss` in place of `redis` for TLS:
 *
 * - `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`
 * - `redis+sentinel://[[USER]:PASSWORD@]HOST[:PORT],…/NAME[/DATABASE]`
 * - `redis+cluster://[[USER]:PASSWORD@]HOST[:PORT],…[/DATABASE]`, although a Cluster has only database 0
 *
 * @returns undefined if the URL is invalid
 */
export function parseRedisUrl(text: string): RedisAddress | undefined {
  const parts = /^(rediss?)\+(sentinel|cluster):\/\/([^/]*@)?([^/@]+)(\/.*)?$/.exec(text);
  if (parts === null) return parseServer(text, DEFAULT_PORT);
  const [, scheme = "", type = "", user = "", hosts = "", path = ""] = parts;
  const [, name = "", database = ""] = type === "cluster" ? ["", "", path] : (/^\/([^/?#]+)(.*)$/.exec(path) ?? []);
  const port = type === "cluster" ? DEFAULT_PORT : SENTINEL_PORT;
  const servers = hosts.split(",").map((host) => parseServer(`${scheme}://${user}${host}${database}`, port)?.options);
  const [options] = servers;
  const masterName = decoded(name);
  if (options === undefined || servers.includes(undefined) || masterName === undefined) return undefined;
  if (type === "sentinel" && masterName === "") return undefined;
  const seeds = servers.flatMap((server) => (server === undefined ? [] : [{ host: server.host, port: server.port }]));
  // Sort the hosts, because the nodes compare this text to check that they use the same Redis.
  const listed = seeds.map(formatHostPort).toSorted().join(",");
  return {
    options,
    shown: `${scheme}+${type}://${listed}${name && `/${name}`}${options.db === 0 ? "" : `/${options.db}`}`,
    topology: type === "cluster" ? { type, seeds } : { type: "sentinel", seeds, masterName },
  };
}

function parseServer(text: string, defaultPort: number): RedisAddress | undefined {
  const url = URL.parse(text);
  if (url === null || (url.protocol !== "redis:" && url.protocol !== "rediss:") || url.hostname === "")
    return undefined;
  const database = /^\/?(\d{0,4})$/.exec(url.pathname)?.[1];
  if (database === undefined || url.search !== "" || url.hash !== "") return undefined;
  const isSecure = url.protocol === "rediss:";
  // Strip the brackets of an IPv6 address.
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  const port = url.port === "" ? defaultPort : Number(url.port);
  const db = Number(database);
  const secret = decoded(url.password);
  const username = decoded(url.username);
  if (secret === undefined || username === undefined) return undefined;
  return {
    options: {
      host,
      port,
      db,
      ...(username !== "" && { username }),
      ...(secret !== "" && { password: secret }),
      ...(isSecure && { tls: serverName(host) }),
    },
    shown: `${url.protocol}//${url.hostname}:${port}${db === 0 ? "" : `/${db}`}`,
  };
}

/** Percent-decodes, but treats a `%` that starts no escape as a literal. */
function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text.replaceAll(/%(?![0-9a-f]{2})/gi, "%25"));
  } catch {
    return undefined;
  }
}
