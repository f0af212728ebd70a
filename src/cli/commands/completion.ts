/** Generates the shell completion from the command tree. */
import { buildRouteMap, type RouteMap } from "@stricli/core";
import type { CliContext } from "../context.ts";
import { command } from "../support/definition/command.ts";
import { isGroup, subcommandsOf, type Target, visibleFlags } from "../support/definition/command-line.ts";

/** @param root returns the whole command tree, which includes the routes built here */
export function completionRoutes(root: () => RouteMap<CliContext>): RouteMap<CliContext> {
  const bash = command({
    brief: "Print the completion script for bash",
    details: [
      'To complete commands and flags with Tab, add this line to ~/.bashrc: `eval "$(mufakat completion bash)"`',
    ],
    json: "{text}",
    exitCodes: "0 success",
    run(context) {
      const text = bashScript(root());
      context.print({ text }, text);
    },
  });
  return buildRouteMap({ routes: { bash }, docs: { brief: "Print a script for shell completion" } });
}

/**
 * The script lists every word, so that a Tab starts no process. It only compares what the user has typed, and never
 * expands it. It avoids the associative arrays of bash 4, because macOS has bash 3.2.
 */
function bashScript(root: RouteMap<CliContext>): string {
  return `# Sets the caller's commands and flags to those that may follow the command in $1. Fails for an unknown one.
_mufakat_words() {
  case $1 in
${caseLines(root, "mufakat").join("\n")}
    *) return 1 ;;
  esac
}

_mufakat() {
  local IFS=$' \\t\\n' path=mufakat commands flags word at
  COMPREPLY=()
  _mufakat_words "$path"
  for ((at = 1; at < COMP_CWORD; at++)); do
    word=\${COMP_WORDS[at]}
    if [[ $word == -- ]]; then return 0; fi
    if [[ -z $commands || $word == help ]]; then continue; fi
    path="$path $word"
    _mufakat_words "$path" || return 0
  done
  if [[ $2 == -* ]]; then commands=$flags; fi
  for word in $commands; do
    if [[ $word == "$2"* ]]; then COMPREPLY+=("$word"); fi
  done
}

# Without a match, bash completes file names.
complete -o default -F _mufakat mufakat
`;
}

function caseLines(target: Target, path: string): string[] {
  const subcommands = [...subcommandsOf(target)];
  const names = isGroup(target) ? [...subcommands.map(([name]) => name), "help"] : [];
  return [
    `    '${path}') commands='${names.join(" ")}' flags='${visibleFlags(target).join(" ")}' ;;`,
    ...subcommands.flatMap(([name, subcommand]) => caseLines(subcommand, `${path} ${name}`)),
  ];
}
