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
  // A misspelt level is reported once, not by every node.
  settings.value("logLevel");
  return NAMES.filter((name) => forwardedSettings[name].up === "flag").flatMap((name) => {
    const flag = `--${kebabCase(name)}`;
    if (forwardedSettings[name].type === "switch") return settings.value(name) ? [flag] : [];
    const setting = settings.find(name);
    return setting === undefined ? [] : [flag, setting.text];
  });
}

/** Replaces the variables that could contradict a node's flags with the forwarded ones. */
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
