import type { NodeConfiguration } from "../server/assembly/configuration.ts";

/** What can be declared about a setting, and the names and help that follow from it. */

/**
 * Defines one setting. Its camelCase name (`peerListen`) yields a flag (`--peer-listen`), an environment variable
 * (`MUFAKAT_PEER_LISTEN`) and a configuration file key (`peer-listen`).
 */
export type SettingDefinition = Common &
  (
    | (Valued<string> & { readonly type: "text" })
    /** `ID=HOST:PEERPORT,…` in a flag or variable; a table in a file. */
    | (Valued<string> & { readonly type: "members" })
    | (Valued<string> & { readonly type: "choice"; readonly choices: readonly string[] })
    | (Valued<number> & {
        readonly type: "integer";
        readonly range: readonly [minimum: number, maximum: number];
        /** Follows the refusal of a value below the range. */
        readonly tooLow?: string;
        readonly default: number;
      })
    | { readonly type: "switch" }
  );

export type SettingDefinitions = Readonly<Record<string, SettingDefinition>>;

interface Common {
  /** The line in `--help`, to which {@link helpOf} adds the accepted values and the default. */
  readonly brief: string;
  /** Further sentences for the reference and the example file. */
  readonly note?: string;
  /**
   * The field of `NodeConfiguration` that gets the parsed value unchanged. Without one, `nodeConfiguration` must read
   * the setting itself.
   */
  readonly field?: keyof NodeConfiguration;
  /**
   * Set if `mufakat up` has the setting too. It says how `up` forwards the value to its nodes: as a flag, or as an
   * environment variable, which keeps a password out of the process list.
   */
  readonly up?: "flag" | "variable";
  /** A legacy environment variable that is also accepted. */
  readonly alias?: string;
}

interface Valued<Value> {
  readonly placeholder: string;
  readonly default?: Value;
  /** Describes a default that depends on other settings or on the cluster. */
  readonly unset?: string;
  /** The value in the example files, if it is not the default. */
  readonly example?: Value;
}

/** The setting's line in `--help`, such as `Heartbeat interval in ms: 5 to 10000 (default 50)`. */
export function helpOf(definition: SettingDefinition): string {
  if (definition.type === "switch") return definition.brief;
  const { brief, unset, default: value } = definition;
  const fallback = unset === undefined ? value !== undefined && `default ${value}` : `default: ${unset}`;
  const accepted = acceptedValues(definition);
  return `${brief}${accepted === undefined ? "" : `: ${accepted}`}${fallback === false ? "" : ` (${fallback})`}`;
}

function acceptedValues(definition: SettingDefinition): string | undefined {
  if (definition.type === "integer") return definition.range.join(" to ");
  if (definition.type !== "choice") return undefined;
  return `${definition.choices.slice(0, -1).join(", ")} or ${definition.choices.at(-1)}`;
}

/** `peerListen` → `peer-listen`. */
export function kebabCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `peerListen` → `MUFAKAT_PEER_LISTEN`. */
export function variableName(setting: string): string {
  return `MUFAKAT_${kebabCase(setting).replaceAll("-", "_").toUpperCase()}`;
}

export function flagOf(name: string): string {
  return `--${kebabCase(name)}`;
}
