/** Generates the shell completion from the command tree. */
import { buildRouteMap, type RouteMap } from "@stricli/core";
import type { CliContext } from "../context.ts";
import { command } from "../support/definition/command.ts";
import { isGroup, subcommandsOf, type Target, visibleFlags } from "../support/definition/command-line.ts";

/** @param root loads the whole command tree, which includes the routes built here */
export function completionRoutes(root: () => Promise<RouteMap<CliContext>>): RouteMap<CliContext> {
  const bash = command({
    brief: "Print the completion script for bash",
    details: [
      'To complete commands and flags with Tab, add this line to ~/.bashrc: `eval "$(mufakat completion bash)"`',
      "It also completes the names of stores, from the cluster that MUFAKAT_URL names, or else the local one.",
    ],
    json: "{text}",
    exitCodes: "0 success",
    async run(context) {
      const text = bashScript(await root());
      context.print({ text }, text);
    },
  });
  return buildRouteMap({ routes: { bash }, docs: { brief: "Print a script for shell completion" } });
}

/**
 * The script lists every command and flag, so that a Tab starts a process only for the name of a store. It only
 * compares what the user has typed, and never expands it. It avoids the associative arrays of bash 4, because macOS has bash 3.2.
 */
function bashScript(root: RouteMap<CliContext>): string {
  return `# Sets the caller's commands, flags and first argument to those that may follow the command in $1. Fails for an unknown one.
_mufakat_words() {
  case $1 in
${caseLines(root, "mufakat").join("\n")}
    *) return 1 ;;
  esac
}

# Completes the name of a store that begins with $1. With --url on the line, the default cluster would be the wrong one.
_mufakat_stores() {
  local name
  if [[ $COMP_LINE == *--url* || \${COMP_WORDS[COMP_CWORD]} == [\\"\\']* ]]; then return 0; fi
  while IFS= read -r name; do
    printf -v name %q "$name"
    COMPREPLY+=("$name")
  done < <("\${COMP_WORDS[0]}" store ls --names \${1:+"--prefix=\${1//\\\\/}"} </dev/null 2>/dev/null)
}

_mufakat() {
  local IFS=$' \\t\\n' path=mufakat commands flags argument word at
  COMPREPLY=()
  _mufakat_words "$path"
  for ((at = 1; at < COMP_CWORD; at++)); do
    word=\${COMP_WORDS[at]}
    if [[ $word == -- ]]; then return 0; fi
    if [[ -z $commands || $word == help ]]; then continue; fi
    path="$path $word"
    _mufakat_words "$path" || return 0
  done
  if [[ $2 == -* ]]; then
    commands=$flags
  elif [[ $argument == STORE && $path == *" $3" ]]; then
    _mufakat_stores "$2"
  fi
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
    `    '${path}') commands='${names.join(" ")}' flags='${visibleFlags(target).join(" ")}' argument='${firstArgument(target)}' ;;`,
    ...subcommands.flatMap(([name, subcommand]) => caseLines(subcommand, `${path} ${name}`)),
  ];
}

/** The placeholder of the command's first argument, or an empty string. */
function firstArgument(target: Target): string {
  const positional = isGroup(target) ? undefined : target.parameters.positional;
  return positional?.kind === "tuple" ? (positional.parameters[0]?.placeholder ?? "") : "";
}
