/** Checks each command's uses of `-`, which means standard input or output wherever the placeholder is FILE. */
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import { CliError } from "../cli-error.ts";
import { kebabCase, variableName } from "../../../node/settings/setting.ts";
import { findVariable } from "../../../node/settings/settings.ts";
import type { CliContext } from "../../context.ts";
import type { Argument, FlagDefinitions } from "./flags.ts";

/**
 * Refuses `-` as a directory, and two inputs that both need standard input.
 *
 * @returns the context's `input`, which also counts the command's own use
 */
export function checkDashes(
  context: CliContext,
  { flags, args }: { readonly flags: FlagDefinitions; readonly args: readonly Argument[] },
  given: Readonly<Record<string, unknown>>,
  values: readonly unknown[],
): CliContext["input"] {
  /**
   * Names each flag with this placeholder whose value is `-`. If the value came from a variable, it names the variable.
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
