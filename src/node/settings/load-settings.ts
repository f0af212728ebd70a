import { readConfigurationFile } from "./configuration-file.ts";
import { clusterSettings, nodeSettings } from "./definitions.ts";
import { type Environment, findVariable, type Setting, type SettingFlags, settingOf, Settings } from "./settings.ts";

/** The commands that have settings. Each rejects the other's keys with an error that names the right command. */
const commands = { serve: nodeSettings, up: clusterSettings } as const;

/**
 * Loads a command's settings, including the file named by `--config` or MUFAKAT_CONFIG. There is no default file: a
 * stray file in the working directory must not change how a node behaves.
 *
 * @throws {StartError} if the file cannot be read or has an unknown key
 */
export function loadSettings<Command extends keyof typeof commands>(
  command: Command,
  flags: SettingFlags<(typeof commands)[Command]> & { readonly config?: string | undefined },
  environment: Environment,
): { readonly settings: Settings<(typeof commands)[Command]>; readonly configurationFile: string | undefined } {
  const named = flags.config === undefined ? namedBy(environment) : settingOf(flags.config, "--config");
  const { [command]: definitions, ...elsewhere } = commands;
  const file = named === undefined ? new Map() : readConfigurationFile(named, { command, definitions, elsewhere });
  return { settings: new Settings(definitions, { flags, environment, file }), configurationFile: named?.text };
}

/** A local node may have been started by either `serve` or `up`. */
const localSettings = { ...clusterSettings, ...nodeSettings } as const;

/**
 * Loads the settings of a local node from the environment, so that client commands can find it.
 *
 * @throws {StartError} like {@link loadSettings}
 */
export function loadLocalSettings(environment: Environment): Settings<typeof localSettings> {
  const named = namedBy(environment);
  const reader = { command: "serve", definitions: localSettings, elsewhere: {} };
  const file = named === undefined ? new Map() : readConfigurationFile(named, reader);
  return new Settings(localSettings, { flags: {}, environment, file });
}

function namedBy(environment: Environment): Setting | undefined {
  return findVariable(environment, "MUFAKAT_CONFIG");
}
