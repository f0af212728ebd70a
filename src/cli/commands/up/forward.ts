/** Hands the settings of `up` to its nodes, which validate them. */
import { StartError } from "../../../core/kernel/start-error.ts";
import { clusterSettings, forwardedSettings } from "../../../node/settings/definitions.ts";
import { nodeVariables } from "../../../node/settings/node-configuration.ts";
import { kebabCase, variableName } from "../../../node/settings/setting.ts";
import { type ClusterSettings, type Environment, findVariable } from "../../../node/settings/settings.ts";
import { redisUrl } from "../../../node/settings/stores.ts";
import { jitSettings } from "./jit-settings.ts";
import { describeUnused, unusedForStores } from "../../../node/settings/unused-settings.ts";
import { misplacedVariables } from "../../../node/settings/variables.ts";

const NAMES = Object.keys(forwardedSettings) as (keyof typeof forwardedSettings)[];
const OWN_VARIABLES = [...nodeVariables, ...[...Object.keys(clusterSettings), "config"].map(variableName)];

/** @throws {StartError} */
export function forwardedFlags(settings: ClusterSettings): string[] {
  // Validate the log level here, so that a misspelt one is reported once instead of by every node.
  settings.value("logLevel");
  return usedNames(settings)
    .filter((name) => forwardedSettings[name].up === "flag")
    .flatMap((name) => {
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
  const forwarded = usedNames(settings)
    .filter((name) => forwardedSettings[name].up === "variable")
    .flatMap((name) => {
      const setting = name === "redis" ? redisUrl(settings, environment) : settings.find(name);
      return setting === undefined ? [] : [[variableName(name), setting.text] as const];
    });
  return { ...Object.fromEntries([...kept, ...forwarded]), ...jitSettings(environment) };
}

/** Refuses a variable that asks for TLS, tokens or a held level, which the nodes of `up` would run without. */
export function refuseProtection(environment: Environment): void {
  for (const name of ["peerTls", "clientTls", "tokens", "holdLevel"]) {
    const variable = findVariable(environment, variableName(name));
    if (variable === undefined || variable.text.toLowerCase() === "off") continue;
    throw new StartError(`"up" would ignore ${variable.source}: start each node with "serve", or remove the variable.`);
  }
}

/**
 * Warnings about settings that `up` does not forward. The nodes report unknown variables themselves. @throws
 * {StartError}
 */
export function forwardWarnings(settings: ClusterSettings, environment: Environment): string[] {
  const warnings = [...misplacedVariables("up", environment), ...describeUnused(settings, unusedForStores(settings))];
  const budget = settings.find("memoryMib");
  if (budget?.text === "0" && settings.value("nodes") > 1) {
    warnings.push(`${budget.source} is 0, so each node may take all the memory: omit it to let them share.`);
  }
  return warnings;
}

/** The settings to forward. Unused ones are left out, because every node would repeat the warning that `up` prints. */
function usedNames(settings: ClusterSettings): typeof NAMES {
  const unused = unusedForStores(settings).flatMap(({ names }) => names);
  return NAMES.filter((name) => !unused.includes(name));
}
