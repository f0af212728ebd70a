/** Finds the settings that have no effect without another one. */
import type { NodeConfiguration } from "../server/assembly/configuration.ts";
import { NO_SECURITY } from "../server/plumbing/base/configuration.ts";
import { type forwardedSettings, nodeSettings } from "./definitions.ts";
import type { NodeSettings, Setting } from "./settings.ts";
import type { StoreSettings } from "./stores.ts";
import { CLIENT_VARIABLES } from "./variables.ts";

type SettingName = keyof typeof nodeSettings;

/** Settings that a node would not read, whether or not they are set. */
interface Unused<Name extends SettingName> {
  readonly names: readonly Name[];
  readonly remedy: string;
}

export function unusedForStores(settings: StoreSettings): Unused<keyof typeof forwardedSettings>[] {
  const unused: Unused<keyof typeof forwardedSettings>[] = [];
  const forSentinels = ["redisSentinelUser", "redisSentinelPassword"] as const;
  if (settings.value("queueStore") !== "redis" && settings.value("cacheStore") !== "redis") {
    unused.push({
      names: ["redis", "redisWait", "redisAllowLoss", "redisTlsName", "redisCert", "redisKey", ...forSentinels],
      remedy: "add --queue-store redis or --cache-store redis",
    });
  } else if (!/^rediss?\+sentinel:/i.test(settings.value("redis"))) {
    unused.push({ names: forSentinels, remedy: "give --redis a redis+sentinel:// URL" });
  }
  if (!/^https?:/i.test(settings.value("cacheOrigin") ?? "")) {
    unused.push({ names: ["cacheStaleIfError", "cacheAbsentTtl"], remedy: "give --cache-origin an HTTP URL" });
  }
  return unused;
}

function unusedForSecurity({ security = NO_SECURITY, insecure, join }: NodeConfiguration): Unused<SettingName>[] {
  const unused: Unused<SettingName>[] = [];
  if (join === undefined) {
    unused.push({ names: ["tokenFile"], remedy: "only --join reads it, and --tokens require turns on tokens" });
  }
  const dialsTls = security.clientTls !== "off" || join?.startsWith("https:") === true;
  if (!dialsTls && security.peerTls === "off" && security.tokens === "off") {
    const remedy = insecure
      ? "--insecure turns off TLS and tokens, and docs/operating/secure.md has the steps to turn them on"
      : "on loopback, add --peer-tls require --client-tls require --tokens require";
    return [...unused, { names: ["tls", "ca", "access", "sqsKey"], remedy }];
  }
  // With `--insecure`, the cluster may be turning on TLS and tokens step by step, so some unused files are expected.
  if (insecure) return unused;
  if (security.tokens === "off") unused.push({ names: ["access", "sqsKey"], remedy: "add --tokens require" });
  if (!dialsTls) unused.push({ names: ["ca"], remedy: "add --client-tls require" });
  return unused;
}

export function unusedNodeSettings(settings: NodeSettings, configuration: NodeConfiguration): string[] {
  return describeUnused<SettingName>(settings, [...unusedForStores(settings), ...unusedForSecurity(configuration)]);
}

/**
 * Returns the warnings about unused settings, one for all settings that share a remedy. A warning shows no value,
 * because a value may be a password.
 */
export function describeUnused<Name extends SettingName>(
  settings: { find(name: NoInfer<Name>): Setting | undefined },
  unused: readonly Unused<Name>[],
): string[] {
  return unused.flatMap(({ names, remedy }) => {
    const sources = names.flatMap((name) => {
      const setting = settings.find(name);
      if (setting === undefined || CLIENT_VARIABLES.includes(setting.source)) return [];
      const isOff = nodeSettings[name].type === "integer" ? /^0[a-z]*$/.test(setting.text) : setting.text === "";
      return isOff ? [] : [setting.source];
    });
    if (sources.length === 0) return [];
    return [`${sources.join(", ")} ${sources.length === 1 ? "is" : "are"} set but unused: ${remedy}.`];
  });
}
