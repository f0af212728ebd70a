import { CliError } from "../../support/cli-error.ts";

const HELP = ["--help", "-h"];

interface SplitInputs {
  /** The arguments for mufakat. */
  readonly own: readonly string[];
  /** The command and its arguments, after the first `--`. */
  readonly command: readonly string[] | undefined;
}

/**
 * Splits `lock run NAME -- COMMAND` at the `--`. Other command lines are returned whole.
 *
 * The parser library would merge both sides: `lock run -- rm x` would run `x` under a lock named `rm`, and `lock run
 * job backup --ttl 9` would consume the command's flag.
 *
 * @returns an error if `lock run` has no command
 */
export function splitAtSeparator(inputs: readonly string[]): SplitInputs | CliError {
  if (inputs[0] !== "lock" || inputs[1] !== "run") return { own: inputs, command: undefined };
  const at = inputs.indexOf("--");
  const split =
    at < 0 ? { own: inputs, command: undefined } : { own: inputs.slice(0, at), command: inputs.slice(at + 1) };
  if ((split.command ?? []).length > 0 || split.own.some((input) => HELP.includes(input))) return split;
  return new CliError(
    "usage",
    'lock run needs a command after "--", such as: mufakat lock run nightly -- ./report.sh --full',
  );
}
