/** Reads the settings for Redis and the cache backend. */
import { StartError } from "../kernel/start-error.ts";
import type { CacheConfiguration, NodeConfiguration } from "../server/configuration.ts";
import { parseRedisUrl } from "../server/queues/redis/redis-url.ts";
import type { forwardedSettings } from "./definitions.ts";
import { type Environment, findVariable, type Setting, type Settings } from "./settings.ts";

/** The settings of `serve` or of `up`. */
export type StoreSettings = Pick<Settings<typeof forwardedSettings>, "find" | "source" | "value">;

/** Returns the Redis URL, including any password, or undefined if queues are not stored in Redis. */
export function redisSetting(settings: StoreSettings, environment: Environment): Setting | undefined {
  return settings.value("queueStore") === "redis" ? redisUrl(settings, environment) : undefined;
}

/** Returns the Redis URL that queues and the cache share. */
export function redisUrl(settings: StoreSettings, environment: Environment): Setting {
  return (
    settings.find("redis") ?? fromLegacyVariables(environment) ?? { text: settings.value("redis"), source: "--redis" }
  );
}

/** @throws {StartError} */
export function readRedis(setting: Setting | undefined): NodeConfiguration["redis"] {
  if (setting === undefined) return undefined;
  const address = parseRedisUrl(/^[\w.-]+(:\d+)?$/.test(setting.text) ? `redis://${setting.text}` : setting.text);
  if (address !== undefined) return address;
  // Do not echo the URL: it may contain a password.
  throw new StartError(
    `${setting.source} must be redis://[USER:PASSWORD@]HOST[:PORT][/DB], or rediss:// for TLS; percent-encode special characters in the password.`,
  );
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
    const address = readRedis(redisUrl(settings, environment));
    return address && { type: "redis", address };
  }
  if (origin === undefined) return undefined;
  if (/^file:/i.test(origin.text)) return { type: "file", path: origin.text.slice("file:".length) };
  const url = URL.parse(origin.text);
  if (url?.protocol === "http:" || url?.protocol === "https:") {
    const [staleMs, absentMs] = [settings.value("cacheStaleIfError") * 1000, settings.value("cacheAbsentTtl") * 1000];
    return { type: "url", url: origin.text, ...(staleMs > 0 && { staleMs }), ...(absentMs > 0 && { absentMs }) };
  }
  // Do not echo the URL: it may contain an API key.
  throw new StartError(
    `${origin.source} must be http://… or https://…, with {key} as the key's placeholder, or file:PATH.`,
  );
}
