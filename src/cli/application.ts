import {
  AliasNotFoundError,
  ArgumentParseError,
  buildApplication,
  ExitCode,
  FlagNotFoundError,
  type RouteMap,
  run,
  text_en,
  UnexpectedFlagError,
  UnexpectedPositionalError,
  UnsatisfiedFlagError,
  UnsatisfiedPositionalError,
} from "@stricli/core";
import { StartError } from "../core/kernel/start-error.ts";
import { messageOf } from "../core/kernel/thrown.ts";
import { version } from "../node/server/plumbing/base/version.ts";
import { asCliError, CliError, errorText } from "./support/cli-error.ts";
import {
  type CommandLine,
  readCommandLine,
  subcommandsOf,
  suggestion,
  visibleFlags,
} from "./support/definition/command-line.ts";
import { flagOf } from "../node/settings/setting.ts";
import type { CliContext, CliProcess } from "./context.ts";
import { exitCode } from "./support/exit-code.ts";
import { loadCommandsFor } from "./command-tree.ts";
import { splitAtSeparator } from "./commands/lock-run/separator.ts";
import { guarded } from "./support/streams/output.ts";

function applicationFor(routes: RouteMap<CliContext>, line: CommandLine, asJson: boolean) {
  const shown = (error: CliError): string => errorText(error, asJson);
  return buildApplication<CliContext>(routes, {
    name: "mufakat",
    versionInfo: { currentVersion: version },
    scanner: { caseStyle: "allow-kebab-for-camel", allowArgumentEscapeSequence: true },
    documentation: { onlyRequiredInUsageLine: true, disableAnsiColor: asJson },
    determineExitCode: (error) => asCliError(error).exitCode,
    localization: {
      text: {
        ...text_en,
        noCommandRegisteredForInput: ({ input }) => shown(new CliError("usage", unknownCommandText(input, line))),
        exceptionWhileParsingArguments: (error) => shown(new CliError("usage", argumentErrorText(error, line))),
        exceptionWhileRunningCommand: (error) => shown(asCliError(error)),
        commandErrorResult: (error) => shown(asCliError(error)),
      },
    },
  });
}

/**
 * Runs one command line.
 *
 * @param inputs the arguments, without the program name
 * @returns the exit code
 */
export async function runCli(
  inputs: readonly string[],
  context: CliContext,
  tree?: RouteMap<CliContext>,
): Promise<number> {
  const routes = tree ?? (await loadCommandsFor(inputs));
  // Detect --json before parsing, so that parse errors are also printed as JSON.
  const asJson = inputs.slice(0, [...inputs, "--"].indexOf("--")).includes("--json");
  const { stdout, stderr, ...rest } = context.process;
  const guardedProcess: CliProcess = {
    ...rest,
    stdout: guarded(stdout, context.environment),
    stderr: guarded(stderr, context.environment),
  };
  const line = readCommandLine(routes, inputs);
  const split = splitAtSeparator(line.inputs);
  if (split instanceof CliError) {
    guardedProcess.stderr.write(`${errorText(split, asJson)}\n`);
    return split.exitCode;
  }
  const { own, command } = split;
  await run(applicationFor(routes, line, asJson), own, {
    ...context,
    process: guardedProcess,
    ...(command !== undefined && { childCommand: command }),
  });
  const code = guardedProcess.exitCode ?? exitCode.ok;
  if (code === ExitCode.UnknownCommand || code === ExitCode.InvalidArgument) return exitCode.usage;
  return code < 0 ? exitCode.defect : code;
}

function unknownCommandText(input: string, { target, path }: CommandLine): string {
  const meant = suggestion(input, [...subcommandsOf(target).keys(), "help"]);
  return `unknown command "${input}"${meant}; see "${["mufakat", ...path].join(" ")} --help".`;
}

/**
 * Describes a command-line error in one sentence.
 *
 * Uses `instanceof` because the library's formatter dispatches on class names, which minification can change.
 */
function argumentErrorText(error: unknown, { target }: CommandLine): string {
  if (error instanceof FlagNotFoundError) {
    return withHelp(`unknown flag --${error.input}${suggestion(error.input, visibleFlags(target))}`);
  }
  if (error instanceof AliasNotFoundError) return withHelp(`unknown flag -${error.input}`);
  if (error instanceof UnsatisfiedFlagError) return withHelp(`${flagOf(error.externalFlagName)} needs a value`);
  if (error instanceof UnexpectedFlagError) {
    return withHelp(`${flagOf(error.externalFlagName)} is given more than once`);
  }
  if (error instanceof UnexpectedPositionalError) return withHelp(`unexpected argument "${error.input}"`);
  if (error instanceof UnsatisfiedPositionalError) return withHelp(`${error.placeholder} is missing`);
  if (error instanceof ArgumentParseError) {
    // Our parsers throw a complete message. The library only parses boolean flags.
    if (error.exception instanceof StartError) return error.exception.message;
    const flag = flagOf(error.externalFlagNameOrPlaceholder);
    return withHelp(`${flag} does not take a value, but got "${error.input}"`);
  }
  return withHelp(messageOf(error));
}

function withHelp(text: string): string {
  return `${text}; see --help.`;
}
