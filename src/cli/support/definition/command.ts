/** Defines a command. The types of its flags and arguments follow from their parsers. */
import { buildCommand, type Command } from "@stricli/core";
import { UNITS_HINT } from "../../../api/text/duration.ts";
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import { findVariable } from "../../../node/settings/settings.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../cli-error.ts";
import type { Argument, FlagDefinitions } from "./flags.ts";
import { type CommandHelp, help } from "./help.ts";
import { jsonText, plain } from "../streams/output.ts";
import { kebabCase, variableName } from "../../../node/settings/setting.ts";
import { misspelledVariables } from "../../../node/settings/variables.ts";

/** `runCli` also looks for `--json`, to format errors. */
export const jsonFlag = {
  kind: "boolean",
  default: false,
  withNegated: false,
  brief: "Print results and errors as JSON",
} as const;

type Parsed<Definition> = Definition extends { readonly parse: (input: string) => infer Value } ? Value : string;

type ValueOf<Definition> =
  | (Definition extends { readonly kind: "boolean" }
      ? boolean
      : Definition extends { readonly variadic: true }
        ? Parsed<Definition>[]
        : Parsed<Definition>)
  | (Definition extends { readonly optional: true } ? undefined : never);

type OptionalName<Flags> = {
  [Name in keyof Flags]: Flags[Name] extends { readonly optional: true } ? Name : never;
}[keyof Flags];

export type FlagValues<Flags> = {
  readonly [Name in Exclude<keyof Flags, OptionalName<Flags>>]: ValueOf<Flags[Name]>;
} & {
  readonly [Name in OptionalName<Flags>]?: ValueOf<Flags[Name]>;
};

type ArgumentValues<Args extends readonly Argument[]> = Args extends readonly [{ readonly atLeast: number }]
  ? string[]
  : { -readonly [At in keyof Args]: ValueOf<Args[At]> };

export interface CommandContext<Flags = unknown> extends CliContext {
  /** The command's own flags. */
  readonly flags: Flags;
  /** Whether `--json` was given. */
  readonly json: boolean;
  /**
   * Prints `result` as JSON with `--json`, and otherwise `text`. If `text` is a function, it is called only when
   * needed.
   */
  print(result: unknown, text: string | (() => string)): void;
  /**
   * Prints a warning, at most once per text. Prints nothing with `--json`, because scripts then parse standard error.
   */
  readonly warn: (sentence: string) => void;
}

export interface CommandDefinition<Flags, Args extends readonly Argument[], Context> extends CommandHelp {
  readonly args?: Args;
  readonly flags?: Flags;
  /** Omits `--json`, for a command whose output is another program's. */
  readonly withoutJson?: boolean;
  /** The command itself warns about ignored environment variables, so the generic check is skipped. */
  readonly checksVariables?: boolean;
  run(context: Context, ...values: ArgumentValues<Args>): void | Promise<void>;
}

export function command<const Flags extends FlagDefinitions, const Args extends readonly Argument[] = []>(
  definition: CommandDefinition<Flags, Args, CommandContext<FlagValues<Flags>>>,
): Command<CliContext> {
  const { args = [], flags: own, withoutJson = false } = definition;
  const flags = { ...own, ...(!withoutJson && { json: jsonFlag }) };
  function func(this: CliContext, { json = false, ...given }: { json?: boolean }, ...values: unknown[]): unknown {
    const warned = new Set<string>();
    const context: CommandContext<FlagValues<Flags>> = {
      ...this,
      flags: given as FlagValues<Flags>,
      json,
      input: checkDashes(this, { flags, args }, given, values),
      print: (result, text) =>
        this.process.stdout.write(json ? jsonText(result) : typeof text === "string" ? text : text()),
      warn: (sentence) => {
        if (!json && !warned.has(sentence)) this.process.stderr.write(warningLine(sentence));
        warned.add(sentence);
      },
    };
    if (definition.checksVariables !== true) misspelledVariables(this.environment).forEach(context.warn);
    return definition.run(context, ...(values as ArgumentValues<Args>));
  }
  const hasDurations = Object.values<FlagDefinitions[string]>(flags).some((flag) => flag.placeholder === "SECONDS");
  const docs = help({ ...definition, details: [...(definition.details ?? []), ...(hasDurations ? [UNITS_HINT] : [])] });
  // The cast is needed because Stricli checks definitions against declared types, whereas these types are derived from
  // the definitions.
  return buildCommand({ docs, parameters: { flags, positional: positionalOf(args) }, func } as never);
}

/** Formats a warning. It must not begin with `mufakat:`, because scripts around `lock run` treat that as a failure. */
export function warningLine(sentence: string): string {
  return plain`warning: ${sentence}\n`;
}

/** Warns that the named flags have no effect, if any was given. @param condition such as `without --pbft` */
export function warnOfUnused<Flags>(
  { flags, warn }: CommandContext<Flags>,
  names: readonly (keyof Flags & string)[],
  condition: string,
): void {
  const given = names.filter((name) => (flags[name] ?? false) !== false).map((name) => `--${kebabCase(name)}`);
  if (given.length > 0) warn(`${given.join(", ")} ${given.length === 1 ? "has" : "have"} no effect ${condition}.`);
}

function positionalOf(args: readonly Argument[]): object {
  const parameters = args.map((each) => ({ parse: String, ...each }));
  const [first] = parameters;
  if (first?.atLeast === undefined) return { kind: "tuple", parameters };
  return { kind: "array", parameter: first, ...(first.atLeast > 0 && { minimum: first.atLeast }) };
}

/**
 * `-` means standard input or output wherever the placeholder is FILE. This refuses `-` as a directory, and two inputs
 * that both need standard input.
 *
 * @returns a replacement for the context's `input`, which throws if a flag already uses standard input
 */
function checkDashes(
  context: CliContext,
  { flags, args }: { readonly flags: FlagDefinitions; readonly args: readonly Argument[] },
  given: Readonly<Record<string, unknown>>,
  values: readonly unknown[],
): CliContext["input"] {
  /**
   * Names each flag that has this placeholder and the value `-`, or the environment variable that supplied the value.
   */
  const dashFlags = (placeholder: string): string[] =>
    Object.entries(flags).flatMap(([name, flag]) => {
      if (flag.placeholder !== placeholder) return [];
      const source = given[name] === undefined ? variableName(name) : `--${kebabCase(name)}`;
      return (given[name] ?? findVariable(context.environment, source)?.text) === STANDARD_STREAM ? [source] : [];
    });
  const isArgument = args.some(({ placeholder }, at) => placeholder === "DIR" && values[at] === STANDARD_STREAM);
  const directory = dashFlags("DIR")[0] ?? (isArgument ? "DIR" : undefined);
  if (directory !== undefined) {
    throw new CliError("usage", `${directory} needs a directory, and - is a standard stream: write ./- for that name.`);
  }
  const readers = dashFlags("FILE");
  requireOne(readers);
  return (flag = "the command's own input") => {
    requireOne([...new Set([...readers, flag])]);
    return context.input();
  };
}

function requireOne(readers: readonly string[]): void {
  if (readers.length < 2) return;
  throw new CliError(
    "usage",
    `${readers.join(" and ")} cannot share standard input: use - for one, and a file for the rest.`,
  );
}
