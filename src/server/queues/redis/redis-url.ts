import { isIP } from "node:net";
import type { RedisAddress } from "../../../io/redis/connection.ts";

const DEFAULT_PORT = 6379;

/**
 * Parses `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, or `rediss://…` for TLS.
 *
 * @returns undefined if the URL is invalid
 */
export function parseRedisUrl(text: string): RedisAddress | undefined {
  const url = URL.parse(text);
  if (url === null || (url.protocol !== "redis:" && url.protocol !== "rediss:") || url.hostname === "")
    return undefined;
  const database = /^\/?(\d{0,4})$/.exec(url.pathname)?.[1];
  if (database === undefined || url.search !== "" || url.hash !== "") return undefined;
  const isSecure = url.protocol === "rediss:";
  // Strip the brackets of an IPv6 address.
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  const port = url.port === "" ? DEFAULT_PORT : Number(url.port);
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
      // SNI does not allow IP addresses. They are only checked against the certificate.
      ...(isSecure && { tls: isIP(host) === 0 ? { servername: host } : {} }),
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
