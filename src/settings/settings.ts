import { StartError } from "../kernel/start-error.ts";
import { kebabCase, type SettingDefinitions, variableName } from "./definitions.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** The raw text of a setting and its source. */
export interface Setting {
  readonly text: string;
  /** For errors: `--listen`, `MUFAKAT_LISTEN`, or `listen in mufakat.toml:3`. */
  readonly source: string;
}

/** The flag values for a table of settings. All are optional, since other sources may supply them. */
export type SettingFlags<Definitions extends SettingDefinitions> = {
  readonly [Name in keyof Definitions]?: Definitions[Name]["type"] extends "switch" ? boolean : string;
};

type NameOf<Definitions extends SettingDefinitions, Type extends string> = {
  [Name in keyof Definitions]: Definitions[Name]["type"] extends Type ? Name : never;
}[keyof Definitions] &
  string;

type ChoiceOf<Definition> = Definition extends { readonly choices: readonly (infer Choice extends string)[] }
  ? Choice
  : never;

/** The settings in a configuration file, by definition name. */
export type ConfigurationFile = ReadonlyMap<string, Setting>;

interface Sources<Definitions extends SettingDefinitions> {
  readonly flags: SettingFlags<Definitions>;
  readonly environment: Environment;
  readonly file: ConfigurationFile;
}

/**
 * Looks up settings in order of precedence: flag, `MUFAKAT_…` variable, configuration file, legacy variable. An empty
 * variable counts as unset.
 */
export class Settings<Definitions extends SettingDefinitions> {
  constructor(
    private readonly definitions: Definitions,
    private readonly sources: Sources<Definitions>,
  ) {}

  find(name: keyof Definitions & string): Setting | undefined {
    const { flags, environment, file } = this.sources;
    const given = flags[name];
    if (given !== undefined) return settingOf(String(given), flagOf(name));
    const definition = this.definitions[name];
    const alias = definition !== undefined && "alias" in definition ? definition.alias : undefined;
    return (
      findVariable(environment, variableName(name)) ??
      file.get(name) ??
      (alias === undefined ? undefined : findVariable(environment, alias))
    );
  }

  /** Names the setting's source for an error message, or its flag if it is unset. */
  source(name: keyof Definitions & string): string {
    return this.find(name)?.source ?? flagOf(name);
  }

  /** @throws {StartError} */
  integer(name: NameOf<Definitions, "integer">): number {
    const definition = this.definitions[name];
    if (definition?.type !== "integer") throw new TypeError(`${name} is not an integer setting`);
    const setting = this.find(name);
    if (setting === undefined) return definition.default;
    const value = /^\d+$/.test(setting.text) ? Number(setting.text) : Number.NaN;
    if (value >= definition.minimum && value <= definition.maximum) return value;
    const range = `a whole number from ${definition.minimum} to ${definition.maximum}`;
    throw new StartError(`${setting.source} must be ${range}, not "${setting.text}".`);
  }

  /** @throws {StartError} */
  choice<Name extends NameOf<Definitions, "choice">>(name: Name): ChoiceOf<Definitions[Name]> | undefined {
    const definition = this.definitions[name];
    if (definition?.type !== "choice") throw new TypeError(`${name} is not a choice setting`);
    const setting = this.find(name);
    if (setting === undefined) return undefined;
    const chosen = definition.choices.find((choice) => choice === setting.text.toLowerCase());
    if (chosen !== undefined) return chosen as ChoiceOf<Definitions[Name]>;
    throw new StartError(`${setting.source} must be one of ${definition.choices.join(", ")}, not "${setting.text}".`);
  }

  /** @throws {StartError} */
  switch(name: NameOf<Definitions, "switch">): boolean {
    const setting = this.find(name);
    if (setting === undefined) return false;
    const text = setting.text.toLowerCase();
    if (["true", "1", "yes", "on"].includes(text)) return true;
    if (["false", "0", "no", "off"].includes(text)) return false;
    throw new StartError(`${setting.source} must be true or false, not "${setting.text}".`);
  }
}

function flagOf(name: string): string {
  return `--${kebabCase(name)}`;
}

/**
 * Strips surrounding whitespace and quotes. Environment files written on Windows add carriage returns and a byte order
 * mark, and `docker run --env-file` keeps quotes.
 *
 * @throws {StartError} for control characters, which no setting allows
 */
export function settingOf(text: string, source: string): Setting {
  const outer = text.trim();
  const meant = /^(["'])(.*)\1$/s.exec(outer)?.[2]?.trim() ?? outer;
  if (!/\p{Cc}/u.test(meant)) return { text: meant, source };
  throw new StartError(`${source} has a control character, such as a line break: write it on one line.`);
}

/** Returns a variable if it is set and not empty. @throws {StartError} */
export function findVariable(environment: Environment, name: string): Setting | undefined {
  const text = environment[name] ?? environment[`${MARK}${name}`];
  const setting = text === undefined ? undefined : settingOf(text, name);
  // Ignore the NAME_PORT variables that Kubernetes and Docker inject for linked services.
  const isLink = setting !== undefined && name.startsWith("MUFAKAT_") && /^(?:tcp|udp):\/\//.test(setting.text);
  return setting?.text === "" || isLink ? undefined : setting;
}

/** The byte order mark of an environment file becomes part of its first variable's name. */
const MARK = "\ufeff";
