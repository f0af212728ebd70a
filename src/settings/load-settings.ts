import type { Environment } from "../cli/context.ts";
import { textFlag } from "../cli/support/flags.ts";
import { readConfigurationFile } from "./configuration-file.ts";
import { clusterSettings, nodeSettings, type SettingDefinitions } from "./definitions.ts";
import { findVariable, type Setting, type SettingFlags, settingOf, Settings } from "./settings.ts";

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
  flags: SettingFlags<(typeof commands)[Command]> & { readonly config?: string },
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

type SwitchFlag = ReturnType<typeof optionalSwitch>;
type TextFlag = ReturnType<typeof textFlag>;

type FlagParameters<Definitions extends SettingDefinitions> = {
  readonly [Name in keyof Definitions]: Definitions[Name]["type"] extends "switch" ? SwitchFlag : TextFlag;
};

/** `--config` is not a setting, because the file cannot name itself. */
export const configFlag = textFlag("TOML configuration file (or MUFAKAT_CONFIG)", "FILE");

/** Builds the flags for a table of settings. Values are validated later, together with the other sources. */
export function flagsOf<Definitions extends SettingDefinitions>(definitions: Definitions): FlagParameters<Definitions> {
  const flags = Object.entries(definitions).map(([name, definition]) => {
    const flag =
      definition.type === "switch"
        ? optionalSwitch(definition.brief)
        : textFlag(definition.brief, definition.placeholder);
    return [name, flag];
  });
  return Object.fromEntries(flags) as FlagParameters<Definitions>;
}

function optionalSwitch(brief: string) {
  return { kind: "boolean", optional: true, withNegated: false, brief } as const;
}

export const SETTINGS_HELP =
  "A flag such as --log-level overrides the variable MUFAKAT_LOG_LEVEL, which overrides the key log-level " +
  "in the --config file. See docs/configuration.md.";
