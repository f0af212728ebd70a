import { StartError } from "../../core/kernel/start-error.ts";
import { decodeText, TextError } from "../../api/text/decode.ts";
import { readFileWithin } from "../../api/text/read-file.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { nodeLimits } from "../limits.ts";
import { kebabCase, type SettingDefinition, type SettingDefinitions } from "./setting.ts";
import { didYouMean } from "../../api/text/spelling.ts";
import { type ConfigurationFile, type Setting, settingOf } from "./settings.ts";

export interface FileReader {
  /** The command that reads the file, for error messages. */
  readonly command: string;
  readonly definitions: SettingDefinitions;
  /** Settings of other commands, so that their keys are not reported as typos. */
  readonly elsewhere: Readonly<Record<string, SettingDefinitions>>;
}

/**
 * Reads a TOML file whose keys are flag names: `peer-listen = "127.0.0.1:9001"`. Peers are a table of id to address.
 *
 * @throws {StartError} at the first error
 */
export function readConfigurationFile({ text: path, source }: Setting, reader: FileReader): ConfigurationFile {
  const text = readText(path, source);
  const settings = new Map<string, Setting>();
  const names = new Map(Object.keys(reader.definitions).map((name) => [kebabCase(name), name]));
  for (const [key, value] of Object.entries(parse(text, path))) {
    const place = `${key} in ${path}${lineOfKey(text, key)}`;
    const name = names.get(key);
    const definition = name === undefined ? undefined : reader.definitions[name];
    if (name === undefined || definition === undefined) throw unknownKey(key, place, reader);
    if (definition.type === "members") refuseSettingsBelow({ text, path, table: key, members: value }, reader);
    settings.set(name, settingOf(asText(value, place, definition), place));
  }
  return settings;
}

function readText(path: string, source: string): string {
  try {
    return decodeText(readFileWithin(path, nodeLimits.maxSettingsFileBytes));
  } catch (error) {
    if (error instanceof TextError) throw new StartError(`${source} names ${path}, which ${error.message}.`);
    throw error;
  }
}

function parse(text: string, path: string): Readonly<Record<string, unknown>> {
  try {
    return Bun.TOML.parse(text) as Record<string, unknown>;
  } catch (error) {
    throw new StartError(`${path} is not TOML: ${messageOf(error).replace(/^TOML Parse error: /, "")}.`);
  }
}

/** Returns the line of a key, as `:3`, if the key starts a line or names a table. */
function lineOfKey(text: string, key: string): string {
  const number = lineNumber(text.split("\n"), formsOf(key));
  return number === 0 ? "" : `:${number}`;
}

function formsOf(key: string): string[] {
  return [key, `"${key}"`, `'${key}'`];
}

/** @returns 0 if no line starts with one of the key's forms */
function lineNumber(lines: readonly string[], forms: readonly string[]): number {
  const isKey = (line: string): boolean => {
    const begin = line.trimStart().replace(/^\[+\s*/, "");
    return forms.some((form) => begin.startsWith(form) && /^\s*[=.\]]/.test(begin.slice(form.length)));
  };
  return lines.findIndex(isKey) + 1;
}

/**
 * Refuses a setting that is written below `[peers]`. In TOML every line below `[peers]` belongs to that table, so
 * `listen = "127.0.0.1:8001"` at the end of the file would add a voter.
 */
function refuseSettingsBelow(
  { text, path, table, members }: { text: string; path: string; table: string; members: unknown },
  { definitions, elsewhere }: FileReader,
): void {
  if (describeTomlValue(members) !== "a table") return;
  const names = new Set([definitions, ...Object.values(elsewhere)].flatMap(Object.keys).map(kebabCase));
  const lines = text.split("\n");
  const head = lineNumber(lines, formsOf(table));
  for (const key of Object.keys(members as object)) {
    const name = key.toLowerCase().replaceAll("_", "-");
    if (!names.has(name.replace(/^mufakat-/, ""))) continue;
    const line = head + lineNumber(lines.slice(head), formsOf(key));
    throw new StartError(
      `${key} in ${path}:${line} is below [${table}], where every line names a node: move it above line ${head}. ` +
        "If a node has that name, list the nodes in MUFAKAT_PEERS.",
    );
  }
}

function unknownKey(key: string, place: string, { command, definitions, elsewhere }: FileReader): StartError {
  const owner = Object.entries(elsewhere).find(([, others]) => Object.keys(others).map(kebabCase).includes(key));
  if (owner !== undefined) return new StartError(`${place} is a setting of "${owner[0]}", not of "${command}".`);
  const known = Object.keys(definitions).map(kebabCase);
  const meant = didYouMean(key, known);
  return new StartError(`${place} is not a setting${meant === "" ? `: valid keys are ${known.join(", ")}` : meant}.`);
}

/**
 * Converts a TOML value to flag text, so that both are validated by the same code. Numbers and booleans may be quoted.
 */
function asText(value: unknown, place: string, definition: SettingDefinition): string {
  const wanted = (form: string) => new StartError(`${place} must be ${form}, not ${describeTomlValue(value)}.`);
  const isText = typeof value === "string";
  switch (definition.type) {
    case "text":
      if (isText) return value;
      throw wanted("a quoted string");
    case "choice":
      if (isText || typeof value === "number") return String(value);
      throw wanted(`one of ${definition.choices.join(", ")}`);
    case "integer":
      if (isText || typeof value === "number") return String(value);
      throw wanted("a number");
    case "switch":
      if (isText || typeof value === "boolean" || typeof value === "number") return String(value);
      throw wanted("true or false");
    case "members":
      if (isMembersTable(value))
        return Object.entries(value)
          .map((entry) => entry.join("="))
          .join(",");
      throw new StartError(`${place} must be a table of ids with one address each, such as node1 = "127.0.0.1:9001".`);
  }
}

/** Rejects commas, which would split one member in two when the table is converted to the flag's list. */
function isMembersTable(value: unknown): value is Readonly<Record<string, string>> {
  if (describeTomlValue(value) !== "a table") return false;
  return Object.entries(value as object).every(
    ([id, address]) => typeof address === "string" && !`${id}${address}`.includes(","),
  );
}

function describeTomlValue(value: unknown): string {
  if (Array.isArray(value)) return "a list";
  if (typeof value === "string") return "text";
  if (typeof value === "number") return "a number";
  if (typeof value === "boolean") return String(value);
  return Object.getPrototypeOf(value) === Object.prototype ? "a table" : "a date";
}
