/** Reads the settings for Redis and the cache backend. */
import { StartError } from "../../core/kernel/start-error.ts";
import type { NodeConfiguration } from "../server/assembly/configuration.ts";
import type { CacheConfiguration } from "../server/plumbing/base/configuration.ts";
import { parseRedisUrl } from "../server/plumbing/redis/redis-url.ts";
import type { forwardedSettings } from "./definitions.ts";
import { type Environment, findVariable, type Setting, type Settings } from "./settings.ts";

/** The settings of `serve` or of `up`. */
export type StoreSettings = Pick<Settings<typeof forwardedSettings>, "find" | "findNonEmpty" | "source" | "value">;

/** Returns undefined if queues are not stored in Redis. @throws {StartError} */
export function readQueueRedis(settings: StoreSettings, environment: Environment): NodeConfiguration["redis"] {
  return settings.value("queueStore") === "redis" ? readRedis(settings, environment) : undefined;
}

/** Returns the Redis URL that queues and the cache share. */
export function redisUrl(settings: StoreSettings, environment: Environment): Setting {
  return (
    settings.find("redis") ?? fromLegacyVariables(environment) ?? { text: settings.value("redis"), source: "--redis" }
  );
}

/** Parses the Redis URL. Error messages do not quote the URL, which may contain a password. @throws {StartError} */
function readRedis(settings: StoreSettings, environment: Environment): NonNullable<NodeConfiguration["redis"]> {
  const { text, source } = redisUrl(settings, environment);
  const address = parseRedisUrl(/^[\w.-]+(:\d+)?$/.test(text) ? `redis://${text}` : text);
  if (address === undefined) {
    throw new StartError(
      `${source} must be redis://[USER:PASSWORD@]HOST[:PORT][/DB], redis+sentinel://[USER:PASSWORD@]HOST[:PORT],…/NAME[/DB] ` +
        "or redis+cluster://[USER:PASSWORD@]HOST[:PORT],…, with rediss for TLS; percent-encode special characters in the password.",
    );
  }
  const { options, topology } = address;
  if (topology?.type === "cluster" && options.db !== 0) {
    throw new StartError(`${source} names database ${options.db}, but a Redis Cluster has only database 0: omit it.`);
  }
  const tlsName = settings.find("redisTlsName");
  const cert = settings.findNonEmpty("redisCert");
  const key = settings.findNonEmpty("redisKey");
  const forTls = tlsName ?? cert ?? key;
  if (forTls !== undefined && options.tls === undefined) {
    throw new StartError(`${forTls.source} needs TLS: begin ${source} with rediss.`);
  }
  if (key !== undefined && cert === undefined)
    throw new StartError(`${key.source} needs its certificate: set --redis-cert.`);
  const username = settings.find("redisSentinelUser")?.text;
  const password = settings.find("redisSentinelPassword")?.text;
  const credentials = { ...(username && { username }), ...(password && { password }) };
  return {
    ...address,
    ...(topology?.type === "sentinel" && { topology: { ...topology, credentials } }),
    ...(tlsName && { tlsName: tlsName.text }),
    ...(cert && { certificateFiles: { cert: cert.text, key: (key ?? cert).text } }),
    ...(settings.find("redisWait") && { wait: settings.value("redisWait") }),
    ...(settings.value("redisAllowLoss") && { allowsLoss: true }),
  };
}

/** Builds the URL from the legacy variables REDIS_HOST and REDIS_PORT. */
function fromLegacyVariables(environment: Environment): Setting | undefined {
  const host = findVariable(environment, "REDIS_HOST");
  const port = findVariable(environment, "REDIS_PORT");
  if (host === undefined && port === undefined) return undefined;
  // Next to a service named `redis`, Kubernetes and Docker set REDIS_PORT=tcp://10.0.0.7:6379.
  const link = URL.parse(port?.text.replace(/^tcp:/, "http:") ?? "");
  if (link !== null && port !== undefined) {
    const place = host === undefined ? link.hostname : bracketed(host.text);
    return { text: `redis://${place}:${link.port === "" ? 80 : link.port}`, source: port.source };
  }
  const source = [host?.source, port?.source].filter((each) => each !== undefined).join(" and ");
  return { text: `redis://${bracketed(host?.text ?? "127.0.0.1")}:${port?.text ?? 6379}`, source };
}

function bracketed(host: string): string {
  return host.includes(":") ? `[${host}]` : host;
}

/** @throws {StartError} */
export function readCache(settings: StoreSettings, environment: Environment): CacheConfiguration {
  return {
    maxEntries: settings.value("cacheEntries"),
    maxBytes: settings.value("cacheMib") * 2 ** 20,
    behind: readBackend(settings, environment),
  };
}

function readBackend(settings: StoreSettings, environment: Environment): CacheConfiguration["behind"] {
  const origin = settings.find("cacheOrigin");
  if (settings.value("cacheStore") === "redis") {
    if (origin !== undefined) {
      throw new StartError(
        `${origin.source} and ${settings.source("cacheStore")} conflict: the cache can have only one backend.`,
      );
    }
    return { type: "redis", address: readRedis(settings, environment) };
  }
  if (origin === undefined) return undefined;
  if (/^file:/i.test(origin.text)) return { type: "file", path: origin.text.slice("file:".length) };
  const url = URL.parse(origin.text);
  if (url?.protocol === "http:" || url?.protocol === "https:") {
    const staleMs = settings.value("cacheStaleIfError") * 1000;
    const absentMs = settings.value("cacheAbsentTtl") * 1000;
    return { type: "url", url: origin.text, ...(staleMs > 0 && { staleMs }), ...(absentMs > 0 && { absentMs }) };
  }
  // Do not echo the URL: it may contain an API key.
  throw new StartError(
    `${origin.source} must be http://… or https://…, with {key} as the key's placeholder, or file:PATH.`,
  );
}
