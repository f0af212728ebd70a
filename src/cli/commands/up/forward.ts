/** Hands the settings of `up` to its nodes, which validate them. */
import { clusterSettings, forwardedSettings } from "../../../settings/definitions.ts";
import { nodeVariables } from "../../../settings/node-configuration.ts";
import { kebabCase, variableName } from "../../../settings/setting.ts";
import type { ClusterSettings, Environment } from "../../../settings/settings.ts";
import { redisUrl } from "../../../settings/stores.ts";
import { jitSettings } from "./jit-settings.ts";

const NAMES = Object.keys(forwardedSettings) as (keyof typeof forwardedSettings)[];
const OWN_VARIABLES = [...nodeVariables, ...[...Object.keys(clusterSettings), "config"].map(variableName)];

/** @throws {StartError} */
export function forwardedFlags(settings: ClusterSettings): string[] {
  // Validate the log level here, so that a misspelt one is reported once instead of by every node.
  settings.value("logLevel");
  return NAMES.filter((name) => forwardedSettings[name].up === "flag").flatMap((name) => {
    const flag = `--${kebabCase(name)}`;
    if (forwardedSettings[name].type === "switch") return settings.value(name) ? [flag] : [];
    const setting = settings.find(name);
    return setting === undefined ? [] : [flag, setting.text];
  });
}

/**
 * Builds a node's environment. It drops the variables that could contradict the node's flags, and adds the settings
 * that `up` forwards as variables.
 */
export function nodeEnvironment(settings: ClusterSettings, environment: Environment): Environment {
  const kept = Object.entries(environment).filter(([name]) => !OWN_VARIABLES.includes(name));
  const usesRedis = settings.value("queueStore") === "redis" || settings.value("cacheStore") === "redis";
  // A node would warn of a Redis that it does not use.
  const redis = usesRedis ? redisUrl(settings, environment) : undefined;
  const forwarded = NAMES.filter((name) => forwardedSettings[name].up === "variable").flatMap((name) => {
    const setting = name === "redis" ? redis : settings.find(name);
    return setting === undefined ? [] : [[variableName(name), setting.text] as const];
  });
  return { ...Object.fromEntries([...kept, ...forwarded]), ...jitSettings(environment) };
}
