/** Finds the command that a command line names, and suggests a name for a mistyped one. */
import type { Command, RouteMap } from "@stricli/core";
import { mistypedName } from "../../../api/text/spelling.ts";
import { flagOf } from "../../../node/settings/setting.ts";
import type { CliContext } from "../../context.ts";

export type Target = Command<CliContext> | RouteMap<CliContext>;

export interface CommandLine {
  /** The last group or command that the leading words name. */
  readonly target: Target;
  /** The leading words that name `target`, such as `["queue", "publish"]`. */
  readonly path: readonly string[];
  /** The arguments for the parser, with the word `help` turned into `--help`, the only form that the parser knows. */
  readonly inputs: readonly string[];
}

const MIN_ABBREVIATION = 3;

/**
 * Finds the command that the leading words name. The word `help` requests help wherever it cannot be an argument, so
 * `queue stats help` still means the queue of that name.
 */
export function readCommandLine(root: RouteMap<CliContext>, inputs: readonly string[]): CommandLine {
  let target: Target = root;
  let path: string[] = [];
  let wantsHelp = false;
  let consumed = 0;
  for (const word of inputs) {
    const next: Target | undefined = subcommandsOf(target).get(word);
    if (next !== undefined) [target, path] = [next, [...path, word]];
    else if (word === "help" && !takesArguments(target)) wantsHelp = true;
    else if (path.join(" ") === "cluster" && (word === "ls" || word === "list")) {
      // `cluster ls` is an alias of `status`. It is resolved here, because the parser has aliases only within a group.
      [target, path] = [subcommandsOf(root).get("status") ?? target, ["status"]];
    } else break;
    consumed += 1;
  }
  const rest = inputs.slice(consumed);
  if (!wantsHelp) return { target, path, inputs: [...path, ...rest] };
  const unknownCommand = isGroup(target) ? rest.slice(0, 1).filter((word) => !word.startsWith("-")) : [];
  return { target, path, inputs: [...path, ...unknownCommand, "--help"] };
}

export function isGroup(target: Target): target is RouteMap<CliContext> {
  return "getAllEntries" in target;
}

/** A group's subcommands, by name and by alias. Empty if the target is a command. */
export function subcommandsOf(target: Target): ReadonlyMap<string, Target> {
  const entries = isGroup(target) ? target.getAllEntries() : [];
  return new Map(
    entries.flatMap((entry) => [entry.name.original, ...entry.aliases].map((name) => [name, entry.target])),
  );
}

/** The flags that the target's help lists, such as `--dedupe-id`. */
export function visibleFlags(target: Target): string[] {
  const flags = isGroup(target) ? [] : Object.entries(target.parameters.flags ?? {});
  const visible = flags.filter(([, flag]) => !("hidden" in flag && flag.hidden));
  return [...visible.map(([name]) => flagOf(name)), "--help"];
}

function takesArguments(target: Target): boolean {
  const positional = isGroup(target) ? undefined : target.parameters.positional;
  return positional !== undefined && (positional.kind === "array" || positional.parameters.length > 0);
}

/**
 * Returns ` (did you mean x?)` if the input is a name with a typo, its abbreviation, or its long form. Otherwise it
 * returns an empty string.
 */
export function suggestion(input: string, names: readonly string[]): string {
  const bare = (text: string): string => text.replace(/^-+/, "");
  const abbreviates = (short: string, long: string): boolean =>
    bare(short).length >= MIN_ABBREVIATION && bare(long).startsWith(bare(short));
  const mistyped = mistypedName(input, names);
  const meant =
    mistyped === undefined ? names.filter((name) => abbreviates(input, name) || abbreviates(name, input)) : [mistyped];
  return meant.length === 0 ? "" : ` (did you mean ${meant.join(" or ")}?)`;
}
