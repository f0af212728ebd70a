import { helpOf, type SettingDefinitions } from "../../../node/settings/setting.ts";
import { textFlag } from "./flags.ts";

type SwitchFlag = ReturnType<typeof optionalSwitch>;
type TextFlag = ReturnType<typeof textFlag>;

type FlagParameters<Definitions extends SettingDefinitions> = {
  readonly [Name in keyof Definitions]: Definitions[Name]["type"] extends "switch" ? SwitchFlag : TextFlag;
};

/** `--config` is not a setting, because the file cannot name itself. */
export const configFlag = textFlag("TOML configuration file (or MUFAKAT_CONFIG)", "FILE");

/**
 * Builds the flags for a table of settings. Their values are validated later, together with those from the environment
 * and the configuration file.
 */
export function flagsOf<Definitions extends SettingDefinitions>(definitions: Definitions): FlagParameters<Definitions> {
  const flags = Object.entries(definitions).map(([name, definition]) => {
    const flag =
      definition.type === "switch"
        ? optionalSwitch(helpOf(definition))
        : textFlag(helpOf(definition), definition.placeholder);
    return [name, flag];
  });
  return Object.fromEntries(flags) as FlagParameters<Definitions>;
}

function optionalSwitch(brief: string) {
  return { kind: "boolean", optional: true, withNegated: false, brief } as const;
}

export const SETTINGS_HELP =
  "A flag such as --log-level overrides the variable MUFAKAT_LOG_LEVEL, which overrides the key log-level " +
  "in the --config file. See docs/reference/settings.md.";
