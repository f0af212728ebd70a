import { wholeUnitsOf } from "../../api/text/duration.ts";
import { truthOfWord } from "../../api/text/truth.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { flagOf, type SettingDefinition, type SettingDefinitions, variableName } from "./setting.ts";
import type { clusterSettings, nodeSettings } from "./definitions.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** The raw text of a setting and its source. */
export interface Setting {
  readonly text: string;
  /** For errors: `--listen`, `MUFAKAT_LISTEN`, or `listen in mufakat.toml:3`. */
  readonly source: string;
}

/** The flag values for a table of settings. All are optional, since other sources may supply them. */
export type SettingFlags<Definitions extends SettingDefinitions> = {
  readonly [Name in keyof Definitions]?: Definitions[Name]["type"] extends "switch"
    ? boolean | undefined
    : string | undefined;
};

/** The parsed value of a setting. It is undefined only if the setting is unset and has no default. */
type ValueOf<Definition> =
  | (Definition extends { readonly choices: readonly (infer Choice)[] }
      ? Choice
      : Definition extends { readonly type: "integer" }
        ? number
        : Definition extends { readonly type: "switch" }
          ? boolean
          : string)
  | (Definition extends { readonly default: unknown } | { readonly type: "switch" } ? never : undefined);

/** The values of the settings whose definition has a `field`, keyed by that field's name. */
type FieldsOf<Definitions> = {
  [
    Name in keyof Definitions as Definitions[Name] extends { readonly field: infer Field extends string }
      ? Field
      : never
  ]: ValueOf<Definitions[Name]>;
};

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
    const alias = this.definitions[name]?.alias;
    return (
      findVariable(environment, variableName(name)) ??
      file.get(name) ??
      (alias === undefined ? undefined : findVariable(environment, alias))
    );
  }

  /** Like {@link find}, but an empty value counts as unset, because deployment templates often leave one blank. */
  findNonEmpty(name: keyof Definitions & string): Setting | undefined {
    const setting = this.find(name);
    return setting?.text === "" ? undefined : setting;
  }

  /** Names the setting's source for an error message, or its flag if it is unset. */
  source(name: keyof Definitions & string): string {
    return this.find(name)?.source ?? flagOf(name);
  }

  /** Parses a setting, or returns its default. @throws {StartError} */
  value<Name extends keyof Definitions & string>(name: Name): ValueOf<Definitions[Name]> {
    return parse(this.definitions[name] as SettingDefinition, this.find(name)) as ValueOf<Definitions[Name]>;
  }

  /** @throws {StartError} */
  fields(): FieldsOf<Definitions> {
    const entries = Object.entries(this.definitions).flatMap(([name, { field }]) =>
      field === undefined ? [] : [[field, this.value(name)]],
    );
    return Object.fromEntries(entries) as FieldsOf<Definitions>;
  }
}

export type NodeSettings = Settings<typeof nodeSettings>;
export type ClusterSettings = Settings<typeof clusterSettings>;

/** An integer setting with one of these placeholders is a duration, and may be written with units. */
const UNIT_MS: Readonly<Record<string, number>> = { SECONDS: 1_000, MS: 1 };

function parse(definition: SettingDefinition, setting: Setting | undefined): string | number | boolean | undefined {
  if (setting === undefined) return definition.type === "switch" ? false : definition.default;
  const text = setting.text.toLowerCase();
  const invalid = (wanted: string, advice?: string) =>
    new StartError(
      `${setting.source} must be ${wanted}, not "${setting.text}".${advice === undefined ? "" : ` ${advice}`}`,
    );
  switch (definition.type) {
    case "text":
    case "members":
      return setting.text;
    case "integer": {
      const [minimum, maximum] = definition.range;
      const unitMs = UNIT_MS[definition.placeholder];
      const value = unitMs === undefined ? Number(/^\d+$/.exec(text)?.[0]) : wholeUnitsOf(setting.text, unitMs);
      if (value >= minimum && value <= maximum) return value;
      throw invalid(`a whole number from ${minimum} to ${maximum}`, value < minimum ? definition.tooLow : undefined);
    }
    case "choice":
      if (definition.choices.includes(text)) return text;
      throw invalid(`one of ${definition.choices.join(", ")}`);
    case "switch": {
      const truth = truthOfWord(text);
      if (truth === undefined) throw invalid("true or false");
      return truth;
    }
  }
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
  const isLink = setting !== undefined && name.startsWith("MUFAKAT_") && isLinkAddress(setting.text);
  return setting?.text === "" || isLink ? undefined : setting;
}

export function isLinkAddress(text: string): boolean {
  return /^(?:tcp|udp):\/\//.test(text);
}

/** The byte order mark of an environment file becomes part of its first variable's name. */
const MARK = "\ufeff";
