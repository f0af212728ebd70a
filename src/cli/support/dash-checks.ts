/** Checks each command's uses of `-`, which means standard input or output wherever the placeholder is FILE. */
import type { Command, RouteMap } from "@stricli/core";
import { STANDARD_STREAM } from "../../text/read-file.ts";
import { CliError } from "./cli-error.ts";
import { kebabCase, variableName } from "../../settings/setting.ts";
import { findVariable } from "../../settings/settings.ts";
import type { CliContext } from "../context.ts";

type Flags = Readonly<Record<string, unknown>>;
type Run = (this: CliContext, flags: Flags, ...values: unknown[]) => void | Promise<void>;

/** Makes every command refuse `-` as a directory, and two inputs that both need standard input. */
export function withDashChecks(routes: RouteMap<CliContext>): RouteMap<CliContext> {
  return {
    ...routes,
    getRoutingTargetForInput(input) {
      const target = routes.getRoutingTargetForInput(input);
      return target && ("getAllEntries" in target ? withDashChecks(target) : checked(target));
    },
  };
}

function checked(command: Command<CliContext>): Command<CliContext> {
  const run: Run = async function (flags, ...values) {
    const [directory] = [...dashFlags(command, "DIR", flags, this), ...dashDirectories(command, values)];
    if (directory !== undefined) {
      throw new CliError(
        "usage",
        `${directory} needs a directory, and - is a standard stream: write ./- for that name.`,
      );
    }
    const readers = dashFlags(command, "FILE", flags, this);
    requireOne(readers);
    const input = (flag: string = "the command's own input"): AsyncIterable<Uint8Array> => {
      requireOne([...new Set([...readers, flag])]);
      return this.input();
    };
    // The prototype keeps the context's getters lazy.
    const context = Object.assign(Object.create(this) as CliContext, { input });
    return ((await command.loader()) as Run).call(context, flags, ...values);
  };
  return { ...command, loader: async () => run };
}

/** Names the flags with this placeholder whose value is `-`, or else their variables. */
function dashFlags(command: Command<CliContext>, placeholder: string, flags: Flags, context: CliContext): string[] {
  return Object.entries(command.parameters.flags ?? {}).flatMap(([name, flag]) => {
    if (!("placeholder" in flag) || flag.placeholder !== placeholder) return [];
    const given = flags[name];
    const source = given === undefined ? variableName(name) : `--${kebabCase(name)}`;
    return (given ?? findVariable(context.environment, source)?.text) === STANDARD_STREAM ? [source] : [];
  });
}

function dashDirectories({ parameters: { positional } }: Command<CliContext>, values: readonly unknown[]): string[] {
  const parameters = positional?.kind === "tuple" ? positional.parameters : [];
  return parameters.flatMap(({ placeholder }, at) =>
    placeholder === "DIR" && values[at] === STANDARD_STREAM ? ["DIR"] : [],
  );
}

function requireOne(readers: readonly string[]): void {
  if (readers.length < 2) return;
  throw new CliError(
    "usage",
    `${readers.join(" and ")} cannot share standard input: use - for one, and a file for the rest.`,
  );
}
